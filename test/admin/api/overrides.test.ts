/** Overrides on in-process replicas, through the CLI, the API and Redis. */
import { createServer } from 'node:http';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runAdminCli, startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { formatHead, sendRaw } from '../../support/clients/raw-http.ts';
import { freePort } from '../../support/free-ports.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { callMethod } from './call-method.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }
  - { key: job, concurrent: { requests: 2, expires: 5m } }
  - { key: free, rate_limit: { unlimited: true } }
  - { key: member, rate_limit: { unit: month, starts_on: since, requests_per_unit: 1 } }
  - key: two
    rate_limits:
      - { unit: minute, requests_per_unit: 5, name: quick }
      - { unit: day, requests_per_unit: 50, name: slow }
`;
const AUTHOR_ARGS = ['--by', 'ann', '--reason', 'ticket 4711'];
const UNTIL_LINE = expect.stringMatching(/^until 20.+Z$/);
const KEY = 'weir:overrides';

/** Returns the exit code and output lines of `weir override`. */
const weirOverride = (env: Record<string, string>, args: readonly string[]) =>
  runAdminCli(env, ['override', ...args]);

async function startReplica(redisPort?: number) {
  const replica = await startAdminReplica({ files: { 'shop.yaml': LIMITS }, redisPort });
  return { ...replica, override: (...args: string[]) => replica.weir('override', ...args) };
}

test('restores overrides that Redis lost, and reports invalid stored data', {
  tags: 'slow',
}, async () => {
  const log: string[] = [];
  const write = (line: unknown): boolean => log.push(String(line)) > 0;
  const stderr = vi.spyOn(process.stderr, 'write').mockImplementation(write);
  onTestFinished(() => stderr.mockRestore());
  const { port } = await startOwnRedis();
  const replica = await startReplica(port);
  await replica.override('set', 'shop', '--mode', 'closed', ...AUTHOR_ARGS);
  const redis = connectRedis(port);
  await redis.del(KEY);
  await expect.poll(async () => (await redis.get(KEY)) ?? '').toContain('closed');
  await redis.set(KEY, 'nonsense');
  await expect
    .poll(() => log.join(''))
    .toContain(`${KEY} does not contain valid overrides: delete this Redis key`);
  expect(await replica.override('set', 'shop', '--mode', 'open', ...AUTHOR_ARGS)).toEqual([
    1,
    `weir: nothing was changed: ${KEY} does not contain valid overrides: delete this Redis key`,
  ]);
  expect(await replica.check('user', 'ann')).toBe(429);
  expect(await replica.explain('user=ann')).toContain('override: the domain is closed');
  await redis.del(KEY);
  await expect.poll(() => log.join('')).toContain('override sync with Redis has recovered');
});

test('describes each effect in the unit of its limit', { tags: 'slow' }, async () => {
  const { override, check, explain } = await startReplica();
  const localOnly = 'the override applies only to this replica, because Redis is not configured';
  const set = async (...args: string[]) =>
    (await override('set', 'shop', ...args, ...AUTHOR_ARGS)).slice(1, -1);
  expect(await set('job.concurrent', '--limit', '0')).toEqual([
    'job (concurrent): 0 at once instead of 2 at once',
    localOnly,
  ]);
  expect(await explain('job=1')).toContain('override: 0 at once');
  expect(await set('two=1', '--scale', '0.5')).toEqual([
    'quick: 2/minute instead of 5/minute',
    'slow: 25/day instead of 50/day',
    localOnly,
  ]);
  expect(await set('two=2', '--limit', '0')).toEqual([
    'quick: 0/minute instead of 5/minute',
    'slow: 0/day instead of 50/day',
    localOnly,
  ]);
  expect([await check('two', '2'), await check('two', '1')]).toEqual([429, 200]);
  expect(await override('clear', 'shop', 'two=2', ...AUTHOR_ARGS)).toEqual([
    0,
    expect.stringMatching(/^cleared: shop two=2: .+, until .+ \(ann: ticket 4711\)$/),
  ]);
  expect(await set('--mode', 'open')).toEqual([
    'all requests are allowed and none are counted',
    localOnly,
  ]);
  expect([await check('user', 'ann'), await check('user', 'ann')]).toEqual([200, 200]);
  const [, ...lines] = await override('list', 'shop');
  expect(lines.map((line) => line.split(', until')[0])).toEqual([
    'shop job (concurrent): 0 at once',
    'shop two=1: 0.5 times the limit',
    'shop: open',
  ]);
  const [code, ...json] = await override('list', '--json');
  expect([code, JSON.parse(json.join('\n')).overrides]).toMatchObject([
    0,
    [{ limit: '0 at once' }, { scale: 0.5 }, { mode: 'open', by: 'ann' }],
  ]);
  expect(await override('clear', 'shop', ...AUTHOR_ARGS)).toEqual([
    0,
    expect.stringMatching(/^cleared: shop: open, until /),
  ]);
  expect(await override('clear', 'shop', ...AUTHOR_ARGS)).toEqual([
    1,
    "weir: domain: 'shop' has no mode override. Use --all to clear its limit overrides (2)",
  ]);
  expect(await override('clear', 'shop', '--all', ...AUTHOR_ARGS)).toHaveLength(3);
  expect(await override('list')).toEqual([0, 'no overrides: the limits files apply']);
});

test('targets the same customer regardless of the start day', async () => {
  const { override } = await startReplica();
  const set = (descriptor: string, limit: string) =>
    override('set', 'shop', descriptor, '--limit', limit, ...AUTHOR_ARGS);
  await set('member=m,since=3', '2');
  await set('member=m', '3');
  expect(await override('list', 'shop')).toEqual([
    0,
    expect.stringMatching(/^shop member=m: 3\/month, /),
  ]);
  expect(await override('clear', 'shop', 'member=m,since=4', ...AUTHOR_ARGS)).toEqual([
    0,
    expect.stringMatching(/^cleared: shop member=m: 3\/month, /),
  ]);
});

test('rejects an invalid override with its cause and changes nothing', {
  tags: 'slow',
}, async () => {
  const { override, url } = await startReplica();
  const set = (...args: string[]) => override('set', ...args, ...AUTHOR_ARGS);
  const failures = [
    await set('shopp', '--mode', 'open'),
    await set('shop', 'usr=ann', '--limit', '5'),
    await set('shop', 'user=ann', '--limit', '5/hour'),
    await set('shop', 'user=ann', '--limit', 'many'),
    await set('shop', 'user=ann', '--limit', '2000000000000000'),
    await set('shop', 'two=1', '--limit', '5'),
    await set('shop', 'two=1', '--limit', 'fast=5'),
    await set('shop', 'free', '--limit', '5'),
    await set('shop', 'user', '--mode', 'open'),
    await set('shop', '--limit', '5'),
    await set('shop', '--mode', 'opne'),
    await set('shop', '--mode', 'open', '--for', '25h'),
    await override('clear', 'shop', ...AUTHOR_ARGS),
    await override('clear', 'shop', 'user=ann', ...AUTHOR_ARGS),
  ];
  expect(failures).toEqual(
    [
      "domain: no active limits file defines 'shopp'",
      "descriptor: 'usr=ann' has no limit in the domain 'shop': use all keys of a rule in order, such as 'user=ann' or 'job=ann'",
      'limit: the unit does not match the rule, use 5/day; to change the unit, edit the limits file',
      "limit: invalid value 'many'; expected 5000 or 5000/hour",
      'limit: must be a whole number from 0 to 1000000000000000, not 2000000000000000',
      "descriptor: 'two=1' has several limits; specify one of: quick, slow",
      "rule: 'two=1' has no limit named 'fast'; available: quick, slow",
      "rule: 'free' is unlimited and cannot be overridden",
      'mode: applies only to a whole domain; for a rule or descriptor, set a limit',
      'limit: requires a rule or descriptor as its target',
      "mode: must be open, closed, local, not 'opne'",
      'until: must be at most 24 hours ahead',
      "domain: 'shop' has no override",
      "descriptor: 'user=ann' has no override of its own in the domain 'shop'",
    ].map((message) => [1, `weir: ${message}`]),
  );
  const dryRun = await set('shop', 'two=1', '--limit', 'slow=5/day', '--dry-run');
  expect(dryRun).toEqual([0, 'slow: 5/day instead of 50/day', 'nothing was changed', UNTIL_LINE]);
  expect(await override('list')).toEqual([0, 'no overrides: the limits files apply']);
  const postRaw = async (request: object) =>
    (await callMethod(url, 'SetOverride', request)).body.message;
  expect([
    await postRaw({}),
    await postRaw({ override: { target: { domain: 'shop' } } }),
    await postRaw({ override: { target: { domain: 'shop' } }, lasts: '5s' }),
  ]).toEqual([
    'override.target: is required',
    'lasts: is required; give a duration of at most 24 hours',
    'effect is missing: set limit, scale or mode',
  ]);
});

test('rejects cross-site and DNS rebinding requests', async () => {
  const { url } = await startReplica();
  const call = (method: string, init: RequestInit): Promise<Response> =>
    fetch(`${url}${method}`, { method: 'POST', body: '{}', ...init });
  const headers = { 'content-type': 'application/json' };
  expect((await call('ListOverrides', { headers })).status).toBe(200);
  const form = await call('ClearOverrides', { headers: { 'content-type': 'text/plain' } });
  expect(form.status).toBe(415);
  const preflight = await call('SetOverride', { method: 'OPTIONS', body: null });
  expect([preflight.status, preflight.headers.get('access-control-allow-origin')]).toEqual([
    405,
    null,
  ]);
  // DNS rebinding.
  const { port, pathname } = new URL(`${url}ListOverrides`);
  const head = formatHead(`POST ${pathname}`, {
    ...headers,
    host: 'evil.example',
    'content-length': 2,
  });
  const forged = await sendRaw(Number(port), `${head}{}`);
  expect(forged).toMatch(/^HTTP\/1\.1 403 [\s\S]*Host header is not 127\.0\.0\.1 or localhost/);
});

test('names an unreachable server and what to check', async () => {
  const other = createServer((_request, response) => response.end('hello'));
  const port = await new Promise<number>((resolve) => {
    other.listen(0, '127.0.0.1', () => resolve((other.address() as { port: number }).port));
  });
  onTestFinished(() => void other.close());
  const closed = await freePort();
  const advice = 'Check that this is the ADMIN_PORT of a running replica';
  const list = (...args: string[]) => weirOverride({}, ['list', ...args]);
  expect(await list()).toEqual([2, expect.stringContaining('ADMIN_PORT is not set')]);
  expect(await weirOverride({ ADMIN_PORT: String(closed), PORT: 'x' }, ['list'])).toEqual([
    2,
    expect.stringContaining('cannot determine the local admin port: PORT="x" must be'),
  ]);
  expect(await list('--server', 'nowhere')).toEqual([
    2,
    "weir: invalid address 'nowhere': expected HOST:PORT, such as localhost:6071",
  ]);
  expect(await list('--server', `127.0.0.1:${closed}`)).toEqual([
    1,
    `weir: no response from the admin API at 127.0.0.1:${closed} (ECONNREFUSED). ${advice}`,
  ]);
  expect(await list('--server', `127.0.0.1:${port}`)).toEqual([
    1,
    `weir: no response from the admin API at 127.0.0.1:${port} (status 200, no JSON). ${advice}`,
  ]);
  expect(await list('--servr', 'x')).toEqual([
    2,
    expect.stringContaining("unknown option '--servr' (Did you mean --server?)"),
    "Try 'weir override list --help'.",
  ]);
});
