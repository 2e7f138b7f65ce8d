/** Lockouts hit only clients that exceeded a limit, and operators can always find and lift them. */

import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { connectRedis, startOwnCluster } from '../../support/redis/redis-access.ts';
import { startReplica, startReplicaPair } from '../../support/replica-pair.ts';
import { callMethod } from './call-method.ts';
import { awaitRereads } from './rereads.ts';

type Replica = Awaited<ReturnType<typeof startReplica>>;

const formatFile = (...rules: string[]): string =>
  `domain: shop\ndescriptors:\n${rules.map((rule) => `  - ${rule}\n`).join('')}`;
const formatUserFile = (limit: string, keys = ''): string =>
  formatFile(`{ key: user, rate_limit: { unit: day, ${limit} }, ${keys} }`);
const LIMITS = formatUserFile('requests_per_unit: 3, plans: { pro: 100 }, block_for: 2d');

/** Returns the exit code and the output, one per line. */
async function run(replica: Replica, command: string): Promise<string> {
  const reason = /^\w+ (?:list|get)\b|^history/.test(command) ? [] : ['--reason', 'test'];
  return (await replica.weir(...command.split(' '), ...reason)).join('\n');
}

async function listLockouts(replica: Replica, ...args: string[]): Promise<string[]> {
  const [, ...lines] = await replica.weir('lockout', 'list', 'shop', '--json', ...args);
  const { lockouts } = JSON.parse(lines.join('\n')) as { lockouts: Record<string, string>[] };
  return lockouts.map(({ descriptor, rule }) => `${descriptor} ${rule}`).toSorted();
}

async function reload(replica: Replica, text: string, expected: string): Promise<void> {
  writeFileSync(join(replica.directory, '.draft'), text);
  renameSync(join(replica.directory, '.draft'), join(replica.directory, 'limits.yaml'));
  await expect.poll(() => replica.explain('user=nobody')).toContain(expected);
}

async function startClusterPair(file: string) {
  const { cluster, env } = await startOwnCluster();
  const start = () => startReplica(file, { env });
  return { a: await start(), b: await start(), redis: cluster };
}

describe('a burst that another limit rejects starts no lockout', () => {
  const DAILY = '{ name: daily, unit: day, requests_per_unit: 40, block_for: 1h }';
  const BURST = 'unit: second, unit_multiplier: 3600, requests_per_unit: 5';
  const FILE = `charge: all_or_nothing\n${formatFile(
    `{ key: both, rate_limits: [{ name: burst, ${BURST} }, ${DAILY}] }`,
    `{ key: slots, concurrent: { requests: 5, expires: 1h }, rate_limit: ${DAILY} }`,
    `{ key: user, rate_limit: ${DAILY} }`,
    `{ key: path, rate_limit: { ${BURST} } }`,
    '{ key: leased, rate_limit: { unit: day, requests_per_unit: 5, quota: leased } }',
  )}`;

  async function expectNoLockouts(replicas: readonly Replica[], requests: readonly string[]) {
    const [first] = replicas as [Replica];
    for (const request of requests) {
      const responses = await Promise.all(
        Array.from({ length: 100 }, (_, index) =>
          (replicas[index % replicas.length] as Replica).send(request),
        ),
      );
      const allowed = responses.filter(({ status }) => status === 200).length;
      expect(allowed, request).toBeLessThanOrEqual(5);
      expect(await first.counts(request.split(' + ')[0] as string), request).toContain(allowed);
    }
    expect(await listLockouts(first)).toEqual([]);
    expect(await first.allowed('user=guilty', 41)).toBe(40);
    expect(await listLockouts(first)).toEqual(['user=guilty user']);
  }

  test('on a cluster', { tags: 'slow' }, async () => {
    const { a, b } = await startClusterPair(FILE);
    await expectNoLockouts([a, b], ['both=ann', 'slots=ann', 'user=ann + path=a']);
  });

  test('with a per-second Redis', { tags: 'slow' }, async () => {
    const { port } = await startOwnRedis();
    const env = {
      REDIS_PERSECOND: 'true',
      REDIS_PERSECOND_URL: `127.0.0.1:${port}`,
      REDIS_PERSECOND_TIMEOUT: '1m',
    };
    const { a, b } = await startReplicaPair(FILE, env);
    await expectNoLockouts([a, b], ['both=ann', 'user=ann + path=a']);
  });

  test('beside a leased limit', { tags: 'slow' }, async () => {
    const { port } = await startOwnRedis();
    await expectNoLockouts(
      [
        await startReplica(FILE, {
          redisPort: port,
          env: { QUOTA_DATA_DIR: createLimitsDirectory() },
        }),
      ],
      ['user=ann + leased=a'],
    );
  });
});

test('a hot counter with block_for holds no prepaid hits', { tags: 'slow' }, async () => {
  const limit = 'unit: day, requests_per_unit: 1000000';
  const file = formatFile(
    `{ key: user, rate_limit: { ${limit}, block_for: 2d } }`,
    `{ key: plain, rate_limit: { ${limit} } }`,
  );
  const { a, b } = await startReplicaPair(file, { QUOTA_PROMOTE_RATE: '10' });
  let sent = 0;
  // Both counters are equally hot, so the plain one shows when the other would be prepaid too.
  do {
    sent += await a.allowed('user=ann', 50);
    await a.allowed('plain=ann', 50);
  } while ((await b.counts('plain=ann'))[0] === sent);
  expect(await b.counts('user=ann')).toEqual([sent]);
});

test.each([
  ['removes block_for', '', '', 'counter reset shop user=ann'],
  ['lowers block_for', ', block_for: 1s', '', 'counter reset shop user=ann'],
  ['enables shadow mode', ', block_for: 2d', 'shadow_mode: true', 'counter reset shop user=ann'],
  ['removes block_for', '', '', 'lockout lift shop --all'],
])(
  'a lockout does not return after a reload that %s%s %s and %s',
  { tags: 'slow' },
  async (_, blockFor, keys, command) => {
    const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
    await replica.allowed('user=ann', 4);
    await reload(replica, formatUserFile(`requests_per_unit: 101${blockFor}`, keys), '101');
    expect(await run(replica, command)).toMatch(/^0\n/);
    await reload(replica, formatUserFile('requests_per_unit: 102, block_for: 2d'), '102');
    expect(await replica.allowed('user=ann', 1)).toBe(1);
  },
);

test("another replica's outdated count does not lock a client out again after a reset", {
  tags: 'slow',
}, async () => {
  const { a, b, redis } = await startReplicaPair(LIMITS, { LOCAL_LIMITER_REPLICAS: '1' });
  const control = connectRedis(redis.port);
  await b.allowed('user=ann', 3);
  await a.allowed('user=ann', 1);
  // Without the announcement, b keeps its count.
  await control.set('weir:overrides', 'text');
  expect(await run(a, 'counter reset shop user=ann')).toContain('lockout lifted');
  await control.config('SET', 'maxmemory', '1');
  expect(await b.allowed('user=ann', 1)).toBe(0);
  await control.config('SET', 'maxmemory', '0');
  expect([await b.allowed('user=ann', 1), await a.allowed('user=ann', 1)]).toEqual([1, 1]);
});

test.each([
  ['counter reset shop user=ann', 'fixed_window', 'one Redis', startReplicaPair],
  ['lockout lift shop user=ann --reset', 'token_bucket', 'one Redis', startReplicaPair],
  ['lockout lift shop --all --limit user --reset', 'sliding_window', 'a cluster', startClusterPair],
])(
  'after %s, a %s lockout does not return when %s fails',
  { tags: 'slow' },
  async (command, algorithm, _, start) => {
    const limit = `rate_limit: { unit: day, requests_per_unit: 3, block_for: 2d, algorithm: ${algorithm} }`;
    const { a, b, redis } = await start(
      formatFile(`{ key: user, ${limit} }`, `{ key: ip, on_store_failure: open, ${limit} }`),
    );
    const sendToBoth = async (text: string, times: number): Promise<number[]> => [
      await a.allowed(text, times),
      await b.allowed(text, times),
    ];
    for (const text of ['user=ann', 'ip=guilty']) expect(await sendToBoth(text, 4)).toEqual([3, 0]);
    expect(await awaitRereads(() => run(a, command))).toMatch(/^0\n/);
    await redis[Symbol.asyncDispose]();
    expect(await sendToBoth('user=ann', 1)).toEqual([1, 1]);
    expect(await sendToBoth('ip=guilty', 1)).toEqual([0, 0]);
  },
);

test('lifts share one announcement, and warn if it cannot be written', {
  tags: 'slow',
}, async () => {
  const { a, redis } = await startReplicaPair(LIMITS);
  const control = connectRedis(redis.port);
  const lockOutAndLift = async (): Promise<string> => {
    expect(await a.allowed('user=ann', 4)).toBe(3);
    return await run(a, 'lockout lift shop user=ann --reset');
  };
  for (let lifts = 0; lifts < 2; lifts += 1)
    expect(await lockOutAndLift()).not.toContain('warning');
  const counter = { key: expect.stringContaining('ann') };
  const { givenBack } = JSON.parse((await control.get('weir:overrides')) ?? '');
  expect(givenBack).toMatchObject([counter, counter, { key: 'weir:lockouts-lifted' }]);
  await control.set('weir:overrides', 'text');
  expect(await lockOutAndLift()).toMatch(/^0\n.*cannot notify the replicas/s);
});

describe('while an override sets the mode to local', () => {
  test('commands that cannot reach the counters fail', { tags: 'slow' }, async () => {
    const { a } = await startReplicaPair(LIMITS);
    await run(a, 'override set shop --mode local --for 1h');
    for (const command of [
      'counter reset shop user=ann',
      'counter credit shop user=ann --hits 1',
      'lockout lift shop user=ann',
      'lockout list shop',
    ])
      expect(await run(a, command)).toMatch(
        /^1\n.*cannot reach the local counters.*Clear the override/s,
      );
  });

  test('a reset works without Redis, where all counters are local', { tags: 'slow' }, async () => {
    const replica = await startReplica(LIMITS);
    await run(replica, 'override set shop --mode local --for 1h');
    expect(await replica.allowed('user=ann', 4)).toBe(3);
    expect(await run(replica, 'counter reset shop user=ann')).toContain('lockout lifted');
    expect(await replica.allowed('user=ann', 1)).toBe(1);
  });
});

test('changes that leave a client locked out say so, and a lift then keeps its count', {
  tags: 'slow',
}, async () => {
  const { a, b } = await startReplicaPair(LIMITS);
  await a.allowed('user=ann', 4);
  expect(await run(a, 'customer list shop --blocked')).toContain('weir lockout list');
  expect(await run(b, 'lockout list shop')).toMatch(
    /^0\nDESCRIPTOR +LIMIT +USED +ENDS IN\nuser=ann +user +3 of 3 +\d+ \w+$/,
  );
  expect(await run(a, 'lockout lift shop user=ann')).toMatch(/^1\n.*lockout kept.* add --reset$/);
  for (const [command, flag] of [
    ['customer unblock shop user=ann', '--reset'],
    ['override set shop user=ann --limit 5000/day --for 1h', '--reason'],
    ['customer set shop user=ann --plan pro', '--reason'],
  ] as const)
    expect(await run(a, command)).toMatch(
      new RegExp(
        `^0\\n.*user=ann is still locked out for .* by the limit user .*weir lockout lift shop user=ann ${flag}`,
        's',
      ),
    );
  expect(await run(a, 'lockout lift shop user=ann --dry-run')).toMatch(
    /would be lifted.*nothing was changed/s,
  );
  expect(await a.allowed('user=ann', 1)).toBe(0);
  expect(await run(a, 'lockout lift shop user=ann')).toBe(
    '0\nuser=ann: user: lockout lifted, 3 of 5000 used',
  );
  expect([await a.allowed('user=ann', 1), await a.counts('user=ann')]).toEqual([1, [4]]);
  expect(await run(b, 'lockout lift shop user=ann')).toBe('0\nno lockouts');
  expect(await run(b, 'history shop user=ann')).toMatch(/bob +lockout-lifted .*3 used, locked out/);
});

test('a lift with --reset warns about the counts that can still reject the client', {
  tags: 'slow',
}, async () => {
  const replica = await startReplica(
    formatUserFile('requests_per_unit: 5, algorithm: token_bucket, block_for: 1h'),
  );
  const lift = (user: string) => run(replica, `lockout lift shop user=${user} --reset`);
  expect(await replica.allowed('user=ann@3', 2)).toBe(1);
  expect(await lift('ann')).toContain('A cost above 2 starts a new lockout');
  expect(await lift('ann')).toBe('0\nno lockouts');
  expect(await replica.allowed('user=bob', 6)).toBe(5);
  await reload(
    replica,
    formatUserFile('requests_per_unit: 5, algorithm: token_bucket, name: edited'),
    'edited',
  );
  expect(await lift('bob')).toMatch(/user=bob is still rejected .* with 5 used/);
});

describe.each(['Redis', 'memory'])('in %s', (store) => {
  const LIMIT = 'unit: day, requests_per_unit: 1, block_for: 1h';
  const start = async (file: string) =>
    startReplica(file, {
      redisPort: store === 'Redis' ? (await startOwnRedis()).port : undefined,
      env: { CACHE_KEY_PREFIX: 'weir*1:' },
    });

  test('the lockouts of every kind of limit are listed and lifted', async () => {
    const replica = await start(
      formatFile(
        `{ key: org, descriptors: [{ key: user, rate_limit: { ${LIMIT}, algorithm: token_bucket } }] }`,
        `{ key: named, rate_limits: [{ unit: day, requests_per_unit: 0, shadow_mode: true }, { name: a1, ${LIMIT}, calendar: true }] }`,
        `{ key: tagged, rate_limits: [{ name: a, unit: day, requests_per_unit: 1 }, { name: b, ${LIMIT} }, { ${LIMIT} }] }`,
        `{ key: ip, cidr: [10.0.0.0/8], share_threshold: true, rate_limit: { ${LIMIT} } }`,
        `{ key: trial, shadow_mode: true, rate_limit: { ${LIMIT} } }`,
      ),
    );
    const requests = ['org=1:a,user=2:b', 'named=x', 'tagged=x', 'ip=10.1.2.3', 'trial=x'];
    for (const request of [...requests, `trial=${'x'.repeat(1020)}`])
      await replica.allowed(request, 2);
    const listed = await listLockouts(replica);
    expect(listed.map((line) => line.split(' ')[0])).toEqual([
      'ip=10.0.0.0/8',
      'named=x',
      'org=1:a,user=2:b',
      'tagged=x',
      'tagged=x',
      'trial=x',
    ]);
    expect(await run(replica, 'lockout list shop --limit trial')).toMatch(
      /trial, shadow mode.*\nwarning: skipped 1 lockout/,
    );
    expect(await run(replica, 'lockout lift shop --all --reset')).toMatch(
      /^1\n.*counter reset.*skipped 1 lockout/s,
    );
    expect(await listLockouts(replica)).toEqual([]);
    expect(await replica.allowed('ip=10.9.9.9', 1)).toBe(1);
  });

  test('all lockouts of one limit are lifted, over several pages', { tags: 'slow' }, async () => {
    const replica = await start(
      formatFile(...['user', 'ip'].map((key) => `{ key: ${key}, rate_limit: { ${LIMIT} } }`)),
    );
    const requests = ['ip=a', ...Array.from({ length: 450 }, (_, index) => `user=${index}`)];
    await Promise.all(requests.map((request) => replica.allowed(request, 2)));
    expect(await listLockouts(replica)).toHaveLength(451);
    expect(await run(replica, 'lockout list shop --max 2')).toMatch(/^0(\n.*){3}\n.*raise --max/);
    expect(await run(replica, 'lockout lift shop --all --limit user --reset')).toMatch(/^0\n/);
    expect(await listLockouts(replica)).toEqual(['ip=a ip']);
    expect(await run(replica, 'history shop')).toMatch(/lockout-lifted .*\d+ lockouts/);
  });
});

test('invalid and impossible requests fail with advice', { tags: 'slow' }, async () => {
  const { a, redis } = await startReplicaPair(LIMITS, { KEY_FORMAT: 'reference' });
  await a.allowed('user=ann', 4);
  for (const [command, error] of [
    ['lockout lift shop', /^2\n.*either a descriptor or --all/],
    ['lockout lift shop user=ann --all', /^2\n.*either a descriptor or --all/],
    ['lockout lift shop --all --limit usr', /^1\n.*no limit with the name or path 'usr'/],
    ['lockout lift shop usr=ann', /^1\n.*has no limit/],
    ['lockout list shop', /^1\n.*KEY_FORMAT=reference.*Name one descriptor/],
  ] as const)
    expect(await run(a, command)).toMatch(error);
  const lift = { target: { domain: 'shop' }, by: 'ann', reason: 'test' };
  const { body } = await callMethod(a.url, 'LiftLockouts', lift);
  expect(body.message).toContain('set either target.entries for one client, or all');
  expect(await listLockouts(a, 'user=ann')).toEqual(['user=ann user']);
  const control = connectRedis(redis.port);
  await control.config('SET', 'maxmemory', '1');
  expect(await run(a, 'lockout lift shop user=ann --reset')).toMatch(
    /^1\n.*may not have been lifted/,
  );
});

test('a listing blames a hanging Redis, not the admin API', { tags: 'slow' }, async () => {
  const { a, redis } = await startReplicaPair(LIMITS);
  expect(await listLockouts(a)).toEqual([]);
  redis.freeze();
  const output = await run(a, 'lockout list shop').finally(() => redis.thaw());
  expect(output).toMatch(/^1\n.*Redis did not respond/);
});
