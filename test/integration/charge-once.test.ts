/**
 * Checks that a rejected `charge: all_or_nothing` request charges nothing, and that a retry with the same
 * `idempotency-key` is not charged again.
 */
import { beforeAll, describe, expect, test } from 'vitest';
import { RlsClient } from '../support/clients/rls-client.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { formatRequest } from '../support/replica-pair.ts';
import { startService } from '../support/service.ts';

const RULES = `descriptors:
  - { key: path, rate_limit: { unit: year, requests_per_unit: 2 } }
  - { key: user, rate_limit: { unit: year, requests_per_unit: 100 } }
`;
const FILES = {
  'shop.yaml': `domain: shop\ncharge: all_or_nothing\n${RULES}`,
  'plain.yaml': `domain: plain\n${RULES}`,
};
const ID_BYTES_MAX = 128;

/** `check` returns a summary such as `OK 1 99`. */
async function startFixture(env: Readonly<Record<string, string>>, onRedis: boolean) {
  await using resources = new AsyncDisposableStack();
  const redis = onRedis ? resources.use(await startRedis()) : null;
  const options = { files: FILES, env, redisPort: redis?.port };
  const service = resources.use(await startService(options));
  const client = resources.use(new RlsClient(service.ports.grpc));
  const check = async (domain: string, text: string, id?: string): Promise<string> => {
    const request = JSON.parse(formatRequest(domain, text));
    const { overallCode, statuses } = await client.decide(request, id);
    return [overallCode, ...statuses.map(({ limitRemaining = 0 }) => limitRemaining)].join(' ');
  };
  return { service, check, parts: resources.move() };
}

const VARIANTS: readonly (readonly [listener: string, onRedis: boolean])[] = [
  ['native', false],
  ['native', true],
  ['grpc-js', false],
  ['grpc-js', true],
];

describe.each(VARIANTS)('over %s, on Redis: %s', (listener, onRedis) => {
  let fixture: Awaited<ReturnType<typeof startFixture>>;
  beforeAll(async () => {
    fixture = await startFixture({ GRPC_LISTENER: listener }, onRedis);
    return () => fixture.parts.disposeAsync();
  });

  test('charges nothing for a rejected request in an all_or_nothing domain', async () => {
    const { service, check } = fixture;
    for (const domain of ['shop', 'plain']) {
      await check(domain, 'path=/ + user=ann');
      await check(domain, 'path=/ + user=ann');
    }
    for (let sent = 0; sent < 3; sent += 1) {
      expect(await check('shop', 'path=/ + user=ann')).toBe('OVER_LIMIT 0 98');
      expect(await check('plain', 'path=/ + user=ann')).toBe(`OVER_LIMIT 0 ${97 - sent}`);
    }
    expect(await check('shop', 'user=ann')).toBe('OK 97');
    const stats = (await service.get('debug', '/stats')).split('\n');
    const readShopStat = (name: string): string | undefined =>
      stats.find((line) => line.includes(`shop.${name}:`))?.split(': ')[1];
    const readStats = (rule: string) =>
      ['total_hits', 'over_limit', 'within_limit'].map((name) => readShopStat(`${rule}.${name}`));
    expect(readStats('path')).toEqual(['5', '3', '2']);
    expect(readStats('user')).toEqual(['6', undefined, '3']);
  });

  test('repeats the first response for a retry without charging again', async () => {
    const { check } = fixture;
    const id = 'order 7, line 2; first';
    expect(await check('plain', 'path=/b + user=bob', id)).toBe('OK 1 99');
    expect(await check('plain', 'path=/b + user=bob')).toBe('OK 0 98');
    expect(await check('plain', 'path=/b + user=bob', id)).toBe('OK 1 99');
    expect(await check('plain', 'path=/b + user=bob', `${id}2`)).toBe('OVER_LIMIT 0 97');
    expect(await check('plain', 'path=/b + user=bob', `${id}2`)).toBe('OVER_LIMIT 0 97');
    expect(await check('plain', 'user=bob')).toBe('OK 96');
    expect(await check('plain', 'user=bob', id)).toBe('OK 95');
  });

  test('ignores an idempotency key that is too long', async () => {
    const { check } = fixture;
    const id = 'x'.repeat(ID_BYTES_MAX);
    expect(await check('shop', 'user=eve', id)).toBe('OK 99');
    expect(await check('shop', 'user=eve', `${id}x`)).toBe('OK 98');
    expect(await check('shop', 'user=eve', `${id}x`)).toBe('OK 97');
    expect(await check('shop', 'user=eve', id)).toBe('OK 99');
  });
});
