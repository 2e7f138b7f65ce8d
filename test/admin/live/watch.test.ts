/** Runs `weir status`, `top` and `tail` against in-process replicas. */
import { expect, onTestFinished, test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { PREFIXED_RULES } from '../../support/docs/redis-user.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';

const HTML_VALUE = '<img src=x onerror=alert(1)>';
const FILES = {
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 2 } }
  - { key: next, rate_limit: { unit: day, requests_per_unit: 1 }, shadow_mode: true }
`,
};

/** Runs `weir tail` until the test ends and collects its lines. */
function startTail(replica: Awaited<ReturnType<typeof startAdminReplica>>, ...args: string[]) {
  const end = new AbortController();
  onTestFinished(() => end.abort());
  const lines: string[] = [];
  const ended = replica.tail({ ...NO_TERMINAL, signal: end.signal }, lines, args);
  return { lines, ended, end: () => end.abort() };
}

/**
 * Polls `weir status` until it lists this many replicas and Redis has replied in time. On a busy machine, a single
 * response may lack a report.
 */
function readFullStatus(replica: Awaited<ReturnType<typeof startAdminReplica>>, count: number) {
  return until(
    () => replica.weir('status'),
    ([, summary = '', ...lines]) =>
      summary.startsWith(`${count} replica`) && !lines.join().includes('Redis timed out'),
  );
}

test('one replica reports the traffic and rejections of both', { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  const start = () => startAdminReplica({ files: FILES, redisPort });
  const [first, second] = await Promise.all([start(), start()]);
  const tailed = startTail(first, 'shop', '--over');
  const sendToBoth = () =>
    Promise.all([
      first.check('user', HTML_VALUE),
      second.check('user', 'ann'),
      second.check('next', '1'),
    ]);
  await until(
    async () => {
      await sendToBoth();
      return tailed.lines.join('\n');
    },
    (text) => text.includes('user=ann') && text.includes(HTML_VALUE),
  );
  // A notice about a silent replica may precede the first decision.
  expect(tailed.lines.find((line) => line.includes('user='))).toMatch(
    /^\d\d:\d\d:\d\d\.\d{3} {2}over_limit {2}shop user=.+ {2}user: \d+ of 2\/day {2}\S+$/,
  );
  expect(tailed.lines.join('\n')).not.toContain('next=');
  // On a busy machine, the second replica may miss the first response.
  const text = await until(
    async () => {
      await sendToBoth();
      return (await first.weir('top')).slice(1).join('\n');
    },
    (output) => ['shop next', 'user=ann', HTML_VALUE].every((part) => output.includes(part)),
  );
  expect(text).toMatch(/^shop user +2\/day +\d+% /m);
  expect(text).toMatch(/^shop next +1\/day, shadow mode +\d+% +[\d.]+ +\([\d.]+\)$/m);
  expect(text).toContain('2 of 2 limits');
  expect(text).toMatch(/^shop user=ann +[\d.]+$/m);

  const [code, summary, , , ...replicas] = await readFullStatus(first, 2);
  expect([code, summary]).toEqual([0, expect.stringMatching(/^2 replicas, 1 rule set, /)]);
  const row = expect.stringMatching(/%$/);
  expect(replicas).toEqual([row, row, '', expect.stringMatching(/^Counters: Redis /)]);
  tailed.end();
  expect(await tailed.ended).toBe(0);
});

test('status reports differing limits and an override whose expiry will cause rejections', {
  tags: 'slow',
}, async () => {
  const { port: redisPort } = await startOwnRedis();
  const others = {
    'shop.yaml': FILES['shop.yaml'].replace('requests_per_unit: 2', 'requests_per_unit: 3'),
  };
  const first = await startAdminReplica({ files: FILES, redisPort });
  await startAdminReplica({ files: others, redisPort });
  await first.check('user', 'ann', 2);
  const reasonArgs = ['--reason', 'ticket'];
  await first.weir(
    'override',
    'set',
    'shop',
    'user=ann',
    '--limit',
    '9',
    '--for',
    '5m',
    ...reasonArgs,
  );
  const [code, summary, ...lines] = await readFullStatus(first, 2);
  expect([code, summary]).toEqual([1, expect.stringContaining('2 rule sets')]);
  expect(lines.filter((line) => line.startsWith('! '))).toEqual([
    expect.stringMatching(/^! replicas have different limits: .+ \| .+runbooks\.md#rules-differ$/),
    expect.stringMatching(
      /^! shop user=ann will be rejected in 5 minutes, when its override expires: 2 used, 2 allowed\. See \S+#leftover-override$/,
    ),
  ]);
});

test('a replica reports its own status without Redis and during a Redis outage', {
  tags: 'slow',
}, async () => {
  const standalone = await startAdminReplica({ files: FILES });
  expect((await readFullStatus(standalone, 1)).slice(5)).toEqual([
    '',
    'Counters: in memory, not shared with other replicas',
    '',
    expect.stringMatching(/^Note: 2 limits had no request/),
  ]);
  const redis = await startOwnRedis();
  const replica = await startAdminReplica({ files: FILES, redisPort: redis.port });
  await redis.stop();
  const [code, , notice] = await until(
    () => replica.weir('status'),
    ([, , line]) => line?.startsWith('! other replicas are unreachable') === true,
  );
  expect([code, notice]).toEqual([
    1,
    expect.stringMatching(/[^.]\. See docs\/runbooks\.md#redis$/),
  ]);
});

test('says which limits are still enforced during a Redis outage', { tags: 'slow' }, async () => {
  const rules = ['local', 'local', 'open', 'closed', 'error'].map(
    (mode, index) =>
      `  - { key: k${index}, on_store_failure: ${mode}, rate_limit: { unit: day, requests_per_unit: 1 } }\n`,
  );
  const unlimited = '  - { key: free, rate_limit: { unlimited: true } }\n';
  const trial = 'shadow_mode: true, rate_limit: { unit: day, requests_per_unit: 1 }';
  rules.push(
    '  - { key: slots, concurrent: { requests: 4, expires: 1m } }\n',
    `  - { key: trial, ${trial} }\n`,
    `  - { key: failing, on_store_failure: error, ${trial} }\n`,
  );
  const files = { 'shop.yaml': `domain: shop\ndescriptors:\n${rules.join('')}${unlimited}` };
  const redis = await startOwnRedis();
  const replica = await startAdminReplica({ files, redisPort: redis.port });
  await redis.stop();
  const notices = await until(
    async () =>
      (await replica.weir('status')).filter((line) => String(line).startsWith('! without')),
    (lines) => lines.length > 0,
  );
  expect(notices.map(String).toSorted()).toEqual([
    '! without Redis, 1 concurrency limit is not enforced, unless Weir runs as a single process (mode local). See docs/runbooks.md#redis',
    '! without Redis, 1 limit is failing closed, so requests are rejected (mode closed). See docs/runbooks.md#redis',
    '! without Redis, 1 limit is not enforced, so requests are allowed (mode open). See docs/runbooks.md#redis',
    '! without Redis, 2 limits are enforced approximately, in the memory of the replicas (mode local). See docs/runbooks.md#redis',
    "! without Redis, 2 limits are returning errors, so Envoy's failure_mode_deny decides (mode error). See docs/runbooks.md#redis",
  ]);
  expect([await replica.check('trial', 'a'), await replica.check('failing', 'a')]).toEqual([
    200, 400,
  ]);
});

test('reports dropped lines, idle periods and usage errors', { tags: 'slow' }, async () => {
  const replica = await startAdminReplica({ files: FILES });
  const idleTail = startTail(replica, 'shopp');
  const throttledTail = startTail(replica, '--rate', '1', '--unmatched');
  await until(
    async () => {
      for (let i = 0; i < 5; i += 1) await replica.check('usr', 'ann');
      return throttledTail.lines.join('\n');
    },
    (text) => text.includes('dropped. Raise --rate'),
  );
  expect(throttledTail.lines.join('\n')).toMatch(/ ok +shop usr=ann {2}no limit /);
  await until(
    () => idleTail.lines,
    ([line]) =>
      line === 'No matching requests in 5 s. Check the filter and the Envoy configuration.',
  );
  const invalidArgs = [
    ['tail', 'shop', 'user=ann', 'x'],
    ['tail', '--over', '--degraded'],
    ['tail', '--rate', '0'],
    ['top', 'shop', 'x'],
    ['status', 'x'],
  ];
  const results = await Promise.all(invalidArgs.map((args) => replica.weir(...args)));
  expect(results.map(([code, text]) => [code, text])).toEqual([
    [2, "weir: too many arguments for 'tail'. Expected 2 arguments but got 3: shop, user=ann, x."],
    [2, 'weir: --over and --degraded cannot be combined'],
    [2, "weir: invalid --rate '0': expected an integer from 1 to 1000"],
    [2, "weir: too many arguments for 'top'. Expected 1 argument but got 2: shop, x."],
    [2, "weir: too many arguments for 'status'. Expected 0 arguments but got 1: x."],
  ]);
});

test('the ACL in docs/guides/redis.md is sufficient', { tags: 'slow' }, async () => {
  const { port: redisPort } = await startOwnRedis();
  await connectRedis(redisPort).call('ACL', 'SETUSER', 'weir', ...PREFIXED_RULES);
  const env = { REDIS_AUTH: 'weir:password', CACHE_KEY_PREFIX: 'weir:' };
  const start = () => startAdminReplica({ files: FILES, redisPort, env });
  const [first, second] = await Promise.all([start(), start()]);
  const reasonArgs = ['--reason', 'rights'];
  const set = await first.weir(
    'customer',
    'set',
    'shop',
    'user=ann',
    '--limit',
    '5',
    ...reasonArgs,
  );
  expect(set).toEqual([0, 'user=ann: no record → 5', 'user: 5/day instead of 2/day']);
  await until(
    () => second.explain('user=ann'),
    (text) => text.includes('own limit: 5/day'),
  );
  // The second replica may register after it has read the customer limit.
  const [code, summary, ...lines] = await readFullStatus(first, 2);
  expect([code, summary], lines.join('\n')).toEqual([0, expect.stringMatching(/^2 replicas, /)]);
});

test('tail explains rejections by a request-supplied limit and by a missing key', async () => {
  const text = `${FILES['shop.yaml']}required_keys: [user]\non_missing_key: closed\n`;
  const replica = await startAdminReplica({ files: { 'shop.yaml': text } });
  const { lines } = startTail(replica, '--over');
  const entries = [{ key: 'user', value: 'ann' }];
  const descriptors = [{ entries, limit: { requestsPerUnit: 0, unit: 'HOUR' } }];
  const output = await until(
    async () => {
      await replica.json(JSON.stringify({ domain: 'shop', descriptors }));
      await replica.check('site', 'all');
      return lines.join('\n');
    },
    (tailed) => tailed.includes('user=ann') && tailed.includes('site=all'),
  );
  expect(output).toMatch(/shop user=ann {2}user: \d+ of 0\/hour from the request /);
  expect(output).toContain('shop site=all  a required key is missing');
});
