/** Every command that accepts `--json` prints JSON, and no output shows an unknown count as 0. */
import { join } from 'node:path';
import { create } from '@bufbuild/protobuf';
import { expect, test, vi } from 'vitest';
import type { Context } from '../../../src/cli/command.ts';
import { COMMANDS } from '../../../src/cli/command-table.ts';
import { hasUnreadCounter, hasUnreadLimit } from '../../../src/cli/explain/unread-counts.ts';
import { GetCountersResponseSchema } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { RaftStorage } from '../../../src/quota/peers/storage/raft-storage.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { EVENT_MS_MAX, until } from '../../support/child.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import { type CliResult, weirAsync } from '../run-weir.ts';

const limits = (requests: number) => ({
  'shop.yaml': `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: ${requests} } }
`,
});
const REASON = '--reason test';

type Runner = (line: string, context?: Partial<Context>) => Promise<CliResult>;

const withEnv =
  (env: Record<string, string>): Runner =>
  (line, context) =>
    weirAsync(line.split(' '), { env, ...context });
const noEnv = withEnv({});

async function capture(runner: Runner, line: string) {
  const { code, printed, errors } = await runner(line);
  return { code, stdout: printed.join('\n'), stderr: errors.join('\n') };
}

async function startFixture(env: Record<string, string> = {}) {
  const redis = await startOwnRedis();
  const replica = await startAdminReplica({ files: limits(5), redisPort: redis.port, env });
  const server = new URL(replica.url).host;
  return { redis, replica, server, admin: withEnv({ WEIR_SERVER: server }) };
}

/** Sends requests until `work` settles. */
async function withTraffic<T>(send: () => Promise<unknown>, work: Promise<T>): Promise<T> {
  const timer = setInterval(() => void send(), 50);
  return work.finally(() => clearInterval(timer));
}

test('every command that accepts --json prints JSON', { tags: 'slow' }, async () => {
  const events = { EVENTS_STREAM: 'weir:events' };
  const { redis, replica, server, admin } = await startFixture(events);
  const next = createLimitsDirectory(limits(6));
  const csv = join(createLimitsDirectory({ 'plans.csv': 'user=cy,8\n' }), 'plans.csv');
  const voter = createLimitsDirectory({});
  const identity = { clusterId: 'c', nodeId: 'a', voters: ['a'] };
  await (await RaftStorage.open(voter, identity)).storage.close();
  const firstLine: Runner = async (line) => {
    const end = new AbortController();
    const [printed, errors]: [string[], string[]] = [[], []];
    const print = (text: string): void => {
      printed.push(text);
      end.abort();
    };
    const output = { print, printError: (text: string) => errors.push(text) };
    const { code } = await admin(line, {
      output,
      terminal: { ...NO_TERMINAL, signal: end.signal },
    });
    return { code, printed: printed.slice(0, 1), errors };
  };
  const readEvents = withEnv({ ...events, REDIS_URL: `127.0.0.1:${redis.port}` });
  const some = expect.anything();
  const unused = { counters: [{ used: 0 }] };
  type Row = readonly [Runner, command: string, expected: object];
  const watching: readonly Row[] = [
    [admin, 'status', { replicas: [some] }],
    [admin, 'top', { limitsTotal: 1 }],
    [firstLine, 'tail', { answer: some }],
    [admin, `diff ${next} --for 1s`, { changes: [some], prediction: some }],
  ];
  const inOrder: readonly Row[] = [
    [noEnv, `diff ${replica.directory} ${next}`, { changes: [some] }],
    [noEnv, `explain --config ${next} shop user=ann`, {}],
    [noEnv, `check ${next}`, { files: 1, rules: 1, errors: 0, problems: [] }],
    [
      noEnv,
      'plan --requests 1000 --keys 10',
      { replicas: 2, plans: [{ leased: 0 }, { leased: 1 }] },
    ],
    [withEnv({ PORT: replica.httpPort }), 'health', { healthy: true }],
    [admin, 'domains', { domains: ['shop'] }],
    [noEnv, `raft inspect ${voter}`, {}],
    [admin, 'explain shop user=ann', unused],
    [noEnv, `explain --server ${server} shop user=ann`, unused],
    [noEnv, `explain --server ${replica.debugAddress} shop user=ann`, {}],
    [admin, 'counter get shop user=ann', unused],
    [admin, `counter reset shop user=ann ${REASON}`, unused],
    [admin, `counter credit shop user=ann --hits 1 ${REASON}`, unused],
    [admin, `override set shop user=ann --limit 0 ${REASON}`, { until: some }],
    [admin, 'lockout list shop', { lockouts: [] }],
    [admin, `lockout lift shop --all ${REASON}`, { lifted: [], kept: [] }],
    [admin, 'override list', { overrides: [some] }],
    [admin, `override clear shop user=ann ${REASON}`, { cleared: [some] }],
    [admin, `customer set shop user=eve --limit 5 ${REASON}`, { after: { summary: '5' } }],
    [admin, `customer block shop user=eve ${REASON}`, { after: { blocked: true } }],
    [admin, `customer unblock shop user=eve ${REASON}`, { after: { blocked: false } }],
    [admin, 'customer get shop user=eve', { hasRecord: true }],
    [admin, 'customer list shop --search eve', { customers: [some], isTruncated: false }],
    [admin, `customer delete shop user=eve ${REASON}`, { before: some }],
    [admin, `customer import shop ${csv} ${REASON}`, { counts: { added: 1 }, notices: [] }],
    [admin, 'customer export shop', { customers: [some] }],
    [admin, 'usage shop --limit user', {}],
    [admin, 'history shop --max 1', { entries: [some], isTruncated: true }],
    [readEvents, 'events --kind audit --count 1', { id: some }],
  ];
  const check = async ([runner, command, expected]: Row): Promise<void> => {
    const { code, stdout, stderr } = await capture(runner, `${command} --json`);
    expect(code, `${command}: ${stderr}`).toBe(0);
    expect(JSON.parse(stdout), command).toMatchObject(expected);
  };
  // These commands only read, and a stall can leave one response without the replica's report.
  const watch = (row: Row) => vi.waitFor(() => check(row), { timeout: EVENT_MS_MAX });
  await withTraffic(() => replica.check('user', 'eve'), Promise.all(watching.map(watch)));
  for (const row of inOrder) await check(row);

  const { stdout } = await capture(admin, 'history shop');
  const undoId = [...stdout.matchAll(/customers-imported (\w{8})/g)][0]?.[1];
  const undo: Row = [
    admin,
    `customer undo shop ${undoId} ${REASON}`,
    { result: { counts: { removed: 1 } } },
  ];
  await check(undo);

  const tested = [...watching, ...inOrder, undo].map(([, command]) => command);
  const untested = COMMANDS.filter(
    ({ name, options = {} }) =>
      'json' in options && !tested.some((command) => command.startsWith(name)),
  );
  expect(untested).toEqual([]);
  const textOnly = COMMANDS.filter(({ options = {} }) => !('json' in options));
  expect(textOnly.map(({ name }) => name)).toEqual(['serve', 'completion']);
});

test('a store failure makes an explanation incomplete, but a leased limit does not', () => {
  expect(hasUnreadLimit({ limits: [], requestLimitsFailure: 'timeout' })).toBe(true);
  expect(hasUnreadLimit({ limits: [] })).toBe(false);
  expect(hasUnreadLimit({ limits: [{ leased: false, countFailure: 'any text' }] })).toBe(true);
  expect(hasUnreadLimit({ limits: [{ leased: true, countFailure: 'any text' }] })).toBe(false);
  const isUnread = (unknown: string, isLeased = false) =>
    hasUnreadCounter(create(GetCountersResponseSchema, { counters: [{ unknown, isLeased }] }));
  expect([isUnread('see /leases'), isUnread(''), isUnread('any text', true)]).toEqual([
    true,
    false,
    false,
  ]);
});

test('during a Redis outage, counts are reported as unknown and the exit code is not 0', {
  tags: 'slow',
}, async () => {
  const { redis, replica, server, admin } = await startFixture();
  await redis.stop();
  await until(async () => (await replica.explain('user=ann')).includes('not known'), Boolean);
  const rows: readonly (readonly [Runner, string])[] = [
    [admin, 'counter get shop user=ann'],
    [admin, 'explain shop user=ann'],
    [noEnv, `explain --server ${server} shop user=ann`],
    [noEnv, `explain --server ${replica.debugAddress} shop user=ann`],
  ];
  for (const [runner, command] of rows) {
    const text = await capture(runner, command);
    const json = await capture(runner, `${command} --json`);
    expect([text.code, json.code], command).toEqual([1, 1]);
    expect(text.stdout, command).toMatch(/unknown|not known/);
    expect(JSON.stringify(JSON.parse(json.stdout)), command).not.toMatch(/"(?:used|count)":0/);
  }
  // The overrides need no count.
  expect(await capture(admin, 'override list')).toMatchObject({ code: 0 });
  const next = createLimitsDirectory(limits(6));
  const [diff, top] = await withTraffic(
    () => replica.check('user', 'eve'),
    Promise.all([
      // A stall can leave a sample without clients.
      until(
        () => capture(admin, `diff ${next} --for 2s`),
        ({ stdout }) => stdout.includes('user=eve'),
      ),
      capture(admin, 'top'),
    ]),
  );
  expect([diff.code, top.code]).toEqual([2, 1]);
  expect(diff.stdout).toContain('shop user=eve was not compared: its count is unknown');
});
