/** Tests ElastiCache IAM tokens against botocore's, and the lookup of AWS credentials. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  createIamToken,
  type IamLogin,
} from '../../../../src/counters/redis/connection/iam-token.ts';
import { RedisCounterStore } from '../../../../src/counters/redis/redis-counter-store.ts';
import type { RedisEvent } from '../../../../src/counters/redis/redis-options.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { BUSY_TIMEOUTS } from '../rig.ts';

interface Recorded {
  readonly now: string;
  readonly keys: { readonly accessKeyId: string; readonly secretAccessKey: string };
  readonly cases: readonly (Pick<IamLogin, 'cacheName' | 'userId' | 'isServerless' | 'region'> & {
    readonly sessionToken: string;
    readonly token: string;
  })[];
}

const path = new URL('../recordings/iam-tokens.json', import.meta.url);
const { now, keys, cases } = JSON.parse(readFileSync(path, 'utf8')) as Recorded;
const NOW = Date.parse(now);
const HOUR_MS = 3_600_000;
const home = mkdtempSync(join(tmpdir(), 'weir-iam-'));
afterAll(() => rmSync(home, { recursive: true, force: true }));
const credentials = join(home, 'credentials');
const config = join(home, 'config');

function createLogin(overrides: Partial<IamLogin> = {}): IamLogin {
  return {
    cacheName: 'orders',
    userId: 'weir',
    isServerless: false,
    region: 'eu-central-1',
    keys: null,
    files: [credentials, config],
    profile: 'default',
    ...overrides,
  };
}

function secret(text: string) {
  return { reveal: () => text };
}

/** A token contains the time. With a frozen clock, a real Redis can check it as a password. */
function freezeDate(): void {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
}

test.each(cases)("matches botocore's token for $cacheName, $userId, $region", (recorded) => {
  const { token, sessionToken, ...overrides } = recorded;
  const secretAccessKey = secret(keys.secretAccessKey);
  const login = createLogin({ ...overrides, keys: { ...keys, secretAccessKey, sessionToken } });
  expect(createIamToken(login, NOW)).toBe(token);
});

describe('a token', () => {
  test('is signed with credentials that are reread from the file', () => {
    writeFileSync(
      credentials,
      '[other]\naws_access_key_id=X\naws_secret_access_key=Y\n\n[default]\naws_access_key_id = ONE\naws_secret_access_key = s\n',
    );
    const login = createLogin();
    expect(createIamToken(login, NOW)).toContain(
      'Credential=ONE%2F20261223%2Feu-central-1%2Felasticache',
    );
    writeFileSync(
      credentials,
      '[default]\naws_access_key_id=TWO\naws_secret_access_key=s\naws_session_token=t+\n',
    );
    const next = createIamToken(login, NOW + 1);
    expect(next).toContain('Credential=TWO%2F');
    expect(next).toContain('Security-Token=t%2B&X-Amz-Signature=');
  });

  test('takes the profile and region from the config file', () => {
    rmSync(credentials, { force: true });
    writeFileSync(
      config,
      '[profile prod]\nregion = us-west-2\naws_access_key_id = P\naws_secret_access_key = s\n',
    );
    const token = createIamToken(createLogin({ region: '', profile: 'prod' }), NOW);
    expect(token).toContain('Credential=P%2F20261223%2Fus-west-2%2F');
  });

  test('fails with the searched locations if credentials or the region are missing', () => {
    rmSync(config, { force: true });
    expect(() => createIamToken(createLogin(), NOW)).toThrow(
      `no AWS credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add them to profile default in ${credentials} and ${config}`,
    );
    const overrides = {
      keys: { ...keys, secretAccessKey: secret('s'), sessionToken: '' },
      region: '',
    };
    expect(() => createIamToken(createLogin(overrides), NOW)).toThrow('no AWS region');
  });
});

test('reconnects with credentials that were rotated a moment ago', async () => {
  freezeDate();
  const rotate = (session: string): string => {
    const section = `aws_access_key_id=K\naws_secret_access_key=s\naws_session_token=${session}`;
    writeFileSync(credentials, `[default]\n${section}\n`);
    return `>${createIamToken(createLogin(), Date.now())}`;
  };
  await using server = await startRedis({
    args: ['--user', 'weir', 'on', rotate('A'), '~*', '+@all'],
  });
  const address = { host: '127.0.0.1', port: server.port };
  const options = { keyFormat: 'exact', iam: createLogin(), ...BUSY_TIMEOUTS } as const;
  const store = new RedisCounterStore({ address, ...options });
  onTestFinished(() => store.close());
  await store.start();
  const admin = new Redis(address);
  onTestFinished(() => admin.disconnect());
  await admin.acl('SETUSER', 'weir', 'resetpass', rotate('B'));
  await admin.call('CLIENT', 'KILL', 'USER', 'weir');
  await expect.poll(() => store.reconnects).toBe(1);
  for (let index = 1; index <= 10; index++)
    expect(await sendCharge(store, { key: `address=${index}` })).toBe('0>1');
  expect(await admin.keys('*address=*')).toHaveLength(10);
});

test('logs in with the token as the password, and renews the login within 6 hours', async () => {
  const login = createLogin({ keys: { ...keys, secretAccessKey: secret('s'), sessionToken: '' } });
  freezeDate();
  const token = createIamToken(login, Date.now());
  const args = ['--user', 'default', 'off', '--user', 'admin', 'on', '>a', '~*', '+@all'];
  const user = ['--user', 'weir', 'on', `>${token}`, '~*', '+@all'];
  await using server = await startRedis({ args: [...args, ...user], password: 'admin:a' });
  const address = { host: '127.0.0.1', port: server.port };
  const events: RedisEvent[] = [];
  const onEvent = (event: RedisEvent) => events.push(event);
  const options = { keyFormat: 'exact', iam: login, ...BUSY_TIMEOUTS, onEvent } as const;
  const store = new RedisCounterStore({ address, ...options });
  // Fake timers would also drive the store's call deadlines, which follow the real clock, through millions of rounds.
  const timers = vi.spyOn(globalThis, 'setTimeout');
  onTestFinished(() => timers.mockRestore());
  const fireRenewalTimers = (): void => {
    const renewals = timers.mock.calls.filter(([, delayMs = 0]) => delayMs >= HOUR_MS);
    timers.mockClear();
    for (const [renew, delayMs] of renewals) {
      expect(delayMs).toBeLessThanOrEqual(6 * HOUR_MS);
      renew();
    }
  };
  await store.start();
  expect(await sendCharge(store, { key: 'k' })).toBe('0>1');
  const admin = new Redis(server.port, { username: 'admin', password: 'a' });
  onTestFinished(() => admin.disconnect());
  const countLogins = async (): Promise<number> => {
    const log = await admin.info('commandstats');
    return Number(/^cmdstat_auth:calls=(\d+)/m.exec(log)?.[1]);
  };
  const before = await countLogins();
  fireRenewalTimers();
  await expect.poll(countLogins).toBe(before + 1);
  // The login was renewed on the same connection.
  expect(store.reconnects).toBe(0);
  // If renewal fails, the existing login stays valid and the error is reported.
  await admin.acl('SETUSER', 'weir', 'resetpass', '>other');
  fireRenewalTimers();
  await expect.poll(() => events.filter(({ kind }) => kind === 'error')).toHaveLength(1);
  expect(await sendCharge(store, { key: 'k' })).toBe('1>2');
  await store.close();
});
