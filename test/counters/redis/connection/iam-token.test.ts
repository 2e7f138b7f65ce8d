/** Tests ElastiCache IAM tokens against botocore's, and the lookup of AWS credentials. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  createIamToken,
  type IamLogin,
} from '../../../../src/counters/redis/connection/iam-token.ts';
import { sendCharge } from '../../../contract/charges.ts';
import { connectRedis } from '../../../support/redis/redis-access.ts';
import { startRedis } from '../../../support/redis/redis-server.ts';
import { type AwsMock, startAwsMock } from '../../../support/servers/aws-mock.ts';
import { createStore } from '../fixture.ts';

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
const atNow = (): number => NOW;
const HOUR_MS = 3_600_000;
const home = mkdtempSync(join(tmpdir(), 'weir-iam-'));
afterAll(() => rmSync(home, { recursive: true, force: true }));
const credentials = join(home, 'credentials');
const config = join(home, 'config');

let aws: AwsMock;
beforeEach(async () => {
  aws = await startAwsMock();
  for (const name of Object.keys(process.env))
    if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
  stubEnv(aws.env);
  return () => {
    vi.unstubAllEnvs();
    aws.close();
  };
});

function stubEnv(env: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
}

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
  // `expect.poll` would advance the clock of `vi.useFakeTimers`.
  vi.setSystemTime(Date.now());
  onTestFinished(() => void vi.useRealTimers());
}

test.each(cases)("matches botocore's token for $cacheName, $userId, $region", async (recorded) => {
  const { token, sessionToken, ...overrides } = recorded;
  const secretAccessKey = secret(keys.secretAccessKey);
  const login = createLogin({ ...overrides, keys: { ...keys, secretAccessKey, sessionToken } });
  const sortQuery = (url: string): string[] => url.split(/[?&]/).toSorted();
  expect(sortQuery(await createIamToken(login, atNow))).toEqual(sortQuery(token));
});

describe('a token', () => {
  test('is signed with credentials that are reread from the file', async () => {
    writeFileSync(
      credentials,
      '[other]\naws_access_key_id=X\naws_secret_access_key=Y\n\n[default]\naws_access_key_id = ONE\naws_secret_access_key = s\n',
    );
    const login = createLogin();
    expect(await createIamToken(login, atNow)).toContain(
      'Credential=ONE%2F20261223%2Feu-central-1%2Felasticache',
    );
    writeFileSync(
      credentials,
      '[default]\naws_access_key_id=TWO\naws_secret_access_key=s\naws_session_token=t+\n',
    );
    const next = await createIamToken(login, atNow);
    expect(next).toContain('Credential=TWO%2F');
    expect(next).toContain('Security-Token=t%2B&');
  });

  test('takes the profile and region from the config file', async () => {
    rmSync(credentials, { force: true });
    writeFileSync(
      config,
      '[profile prod]\nregion = us-west-2\naws_access_key_id = P\naws_secret_access_key = s\n',
    );
    const token = await createIamToken(createLogin({ region: '', profile: 'prod' }), atNow);
    expect(token).toContain('Credential=P%2F20261223%2Fus-west-2%2F');
  });

  test('fails with the searched locations if credentials or the region are missing', async () => {
    rmSync(config, { force: true });
    await expect(createIamToken(createLogin(), atNow)).rejects.toThrow(
      `set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add them to profile default in ${credentials} or ${config}`,
    );
    const overrides = {
      keys: { ...keys, secretAccessKey: secret('s'), sessionToken: '' },
      region: '',
    };
    await expect(createIamToken(createLogin(overrides), atNow)).rejects.toThrow('no AWS region');
  });
});

describe("a role's credentials", () => {
  const tokenFile = join(home, 'token');
  const irsa = () => ({
    AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile,
    AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/weir',
  });
  const container = () => ({ AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws.url}/credentials` });
  const podIdentity = () => ({ ...container(), AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile });
  const taskRole = () => ({ ...container(), AWS_CONTAINER_AUTHORIZATION_TOKEN: 'first' });
  beforeEach(() => {
    for (const file of [credentials, config]) rmSync(file, { force: true });
    writeFileSync(tokenFile, 'first');
  });

  test.each([
    ['IRSA', irsa, 'second'],
    ['Pod Identity', podIdentity, 'second'],
    ['a container endpoint', taskRole, 'first'],
  ])('from %s are reused until they expire', async (_name, getEnv, nextIdentity) => {
    freezeDate();
    stubEnv(getEnv());
    const login = createLogin();
    for (let logins = 0; logins < 3; logins++)
      expect(await createIamToken(login, Date.now)).toMatch(
        /Credential=KEY1%2F.*Security-Token=session1&/,
      );
    writeFileSync(tokenFile, 'second');
    vi.setSystemTime(Date.now() + 2 * HOUR_MS);
    expect(await createIamToken(login, Date.now)).toContain('Credential=KEY2%2F');
    expect(aws.identities).toEqual(['first', nextIdentity]);
  });

  test.each([
    ['IRSA', irsa],
    ['Pod Identity', podIdentity],
  ])(
    'from %s are not used after they expire, and are renewed when AWS recovers',
    { tags: 'slow' },
    async (_name, getEnv) => {
      freezeDate();
      stubEnv(getEnv());
      const login = createLogin();
      await createIamToken(login, Date.now);
      vi.setSystemTime(Date.now() + HOUR_MS);
      aws.behavior.state = 'failing';
      await expect(createIamToken(login, Date.now)).rejects.toMatchObject({
        code: 'AWS_CREDENTIALS',
      });
      aws.behavior.state = 'working';
      expect(await createIamToken(login, Date.now)).toContain('Credential=KEY2%2F');
    },
  );

  test('that arrive expired fail the login', async () => {
    stubEnv(irsa());
    aws.behavior.lifetimeMs = -1000;
    await expect(createIamToken(createLogin(), Date.now)).rejects.toThrow('(they expired at 2');
  });

  test('give way to a credentials file that appears later', async () => {
    stubEnv(podIdentity());
    const login = createLogin();
    expect(await createIamToken(login, Date.now)).toContain('Credential=KEY1%2F');
    writeFileSync(credentials, '[default]\naws_access_key_id=FILE\naws_secret_access_key=s\n');
    expect(await createIamToken(login, Date.now)).toContain('Credential=FILE%2F');
  });

  test('that STS denies fail the login with the reason', async () => {
    stubEnv(irsa());
    writeFileSync(tokenFile, 'denied');
    await expect(createIamToken(createLogin(), Date.now)).rejects.toMatchObject({
      code: 'AWS_CREDENTIALS',
      message: expect.stringContaining('no AWS credentials (Not authorized'),
    });
  });
});

test('reconnects with credentials that were rotated a moment ago', async () => {
  freezeDate();
  const rotate = async (session: string): Promise<string> => {
    const section = `aws_access_key_id=K\naws_secret_access_key=s\naws_session_token=${session}`;
    writeFileSync(credentials, `[default]\n${section}\n`);
    return `>${await createIamToken(createLogin(), Date.now)}`;
  };
  await using server = await startRedis({
    args: ['--user', 'weir', 'on', await rotate('A'), '~*', '+@all'],
  });
  const { store } = createStore(server.port, { iam: createLogin() });
  await store.start();
  const admin = connectRedis(server.port);
  for (const [rotation, session] of ['B', 'C'].entries()) {
    await admin.acl('SETUSER', 'weir', 'resetpass', await rotate(session));
    await admin.call('CLIENT', 'KILL', 'USER', 'weir');
    await expect.poll(() => store.reconnects).toBe(rotation + 1);
    for (let index = 1; index <= 10; index++)
      expect(await sendCharge(store, { key: `address=${index}` })).toBe(
        `${rotation}>${rotation + 1}`,
      );
    expect(await admin.keys('*address=*')).toHaveLength(10);
  }
});

test('logs in with the token as the password, and renews the login within 6 hours', async () => {
  const login = createLogin({ keys: { ...keys, secretAccessKey: secret('s'), sessionToken: '' } });
  freezeDate();
  const token = await createIamToken(login, Date.now);
  const args = ['--user', 'default', 'off', '--user', 'admin', 'on', '>a', '~*', '+@all'];
  const user = ['--user', 'weir', 'on', `>${token}`, '~*', '+@all'];
  await using server = await startRedis({ args: [...args, ...user], password: 'admin:a' });
  const { store, events } = createStore(server.port, { iam: login });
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
