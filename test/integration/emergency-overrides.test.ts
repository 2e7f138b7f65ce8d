/** Tests emergency overrides in an in-process service, with gRPC, Redis, logs and metrics. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { RlsClient } from '../support/clients/rls-client.ts';
import { Operator } from '../support/operator.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { prepareService } from '../support/service.ts';
import { startWeir } from '../support/start-weir.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 2, name: daily } }
  - { key: free, rate_limit: { unlimited: true } }
`;

/** `check` returns the code, the remaining quota and the degradation reason. */
async function startFixture(redisPort?: number) {
  const { ports, home, env } = await prepareService({
    files: { 'shop.yaml': LIMITS },
    redisPort,
    env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true', LOG_LEVEL: 'error' },
  });
  const log: string[] = [];
  const stderr = vi.spyOn(process.stderr, 'write').mockImplementation((line) => {
    log.push(String(line));
    return true;
  });
  onTestFinished(() => stderr.mockRestore());
  const { service, overrideController } = await startWeir({ ADMIN_PORT: '', ...env });
  const overrides = new Operator(overrideController);
  const client = new RlsClient(ports.grpc);
  onTestFinished(async () => {
    client[Symbol.dispose]();
    await service.stop();
    home.remove();
  });
  const check = async (user: string): Promise<string> => {
    const descriptors = [{ entries: [{ key: 'user', value: user }] }];
    const response = await client.decide({ domain: 'shop', descriptors });
    const degraded = response.responseHeadersToAdd?.find(({ key }) => key.endsWith('-degraded'));
    const remaining = response.statuses[0]?.limitRemaining ?? 0;
    return `${response.overallCode} ${remaining} ${degraded?.value ?? '-'}`;
  };
  const degradedCharges = async (mode: string): Promise<string | undefined> => {
    const page = await (await fetch(`http://127.0.0.1:${ports.metrics}/metrics`)).text();
    const name = `weir_degraded_charges_total{mode="${mode}",reason="override"} `;
    const line = page.split('\n').find((sample) => sample.startsWith(name));
    return line?.slice(name.length);
  };
  const audit = (): string[] => log.filter((line) => line.includes('emergency override'));
  const terms = (ms = 60_000) => ({
    untilMs: Date.now() + ms,
    by: 'ann',
    reason: 'redis\nis on fire',
  });
  return { overrides, check, degradedCharges, audit, terms };
}

test('applies open, closed, local and scale overrides with Redis', async () => {
  await using redis = await startRedis();
  const { overrides, check, degradedCharges, audit, terms } = await startFixture(redis.port);
  expect(await check('ann')).toBe('OK 1 -');
  overrides.force('shop', 'closed', terms());
  expect(await check('ann')).toBe('OVER_LIMIT 0 override');
  overrides.force('shop', 'open', terms());
  expect(await check('ann')).toBe('OK 2 override');
  overrides.force('shop', 'local', terms());
  // Local counting continues from the last count in Redis.
  expect([await check('ann'), await check('ann'), await check('ann')]).toEqual([
    'OK 0 override',
    'OVER_LIMIT 0 override',
    'OVER_LIMIT 0 override',
  ]);
  overrides.clear('shop', terms());
  expect(await check('ann')).toBe('OK 0 -');
  overrides.scale('shop', 'daily', 1.5, terms());
  expect(await check('ann')).toBe('OK 0 -');
  expect(await check('ann')).toBe('OVER_LIMIT 0 -');
  const counted = ['open', 'closed', 'local'].map((mode) => degradedCharges(mode));
  expect(await Promise.all(counted)).toEqual(['1', '1', '3']);
  const lines = audit();
  expect(lines).toHaveLength(5);
  expect(lines[3]).toContain('msg="emergency override cleared" domain=shop mode=local until=');
  expect(lines[3]).toContain('by=ann reason="redis\\nis on fire"');
  expect(lines[4]).toContain('rule=daily factor=1.5');
});

test('expires an in-memory override and logs it without traffic', async () => {
  const { overrides, check, degradedCharges, audit, terms } = await startFixture();
  overrides.force('shop', 'closed', terms());
  expect(await check('ann')).toBe('OVER_LIMIT 0 override');
  // The override is shortened only now, so that it cannot expire before the first check.
  expect(overrides.force('shop', 'closed', terms(300))).toBeNull();
  await expect.poll(() => audit().at(-1)).toContain('emergency override expired');
  expect(await check('ann')).toBe('OK 1 -');
  expect(await degradedCharges('closed')).toBe('1');
});
