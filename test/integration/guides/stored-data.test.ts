/**
 * Follows the procedures of the Redis and operating guides on one deployment that has data, and compares what survives
 * with what the pages say.
 */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { USAGE_NOTES } from '../../../src/core/usage-notes.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { type RedisNode, startRedisNode } from '../../support/redis/redis-node.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const LIMITS = `${readCodeBlock('guides/usage.md', 'keep_periods').replace('1000,', '1000, plans: { pro: 100000 },')}\
  - { key: login, rate_limit: { unit: month, requests_per_unit: 1, block_for: 1h } }
`;
const REDIS_CONF = readCodeBlock('guides/redis.md', 'maxmemory-policy');
const OVERRIDE = 'weir override set shop customer=initech --limit 5000/month --reason sale';
const CHANGES = [
  'weir customer set shop customer=acme --plan pro --billing-day 15 --reason signed',
  'weir customer block shop customer=globex --reason unpaid',
  OVERRIDE,
];
const READS = {
  lockouts: 'weir lockout list shop',
  history: 'weir history shop',
  counter: 'weir counter get shop customer=acme',
  usage: 'weir usage shop --limit monthly --format csv',
};

/** What `readState` returns without any stored data, and with all of it. */
const EMPTY = {
  plan: 1000,
  block: 200,
  override: 1000,
  lockouts: 0,
  history: false,
  used: 0,
  billed: 0,
};
const KEPT = {
  plan: 100_000,
  block: 429,
  override: 5000,
  lockouts: 1,
  history: true,
  used: 3002,
  billed: 3002,
};

type Replica = Awaited<ReturnType<typeof startReplica>>;
type Server = Awaited<ReturnType<typeof startServer>>;
type Pair = readonly [Replica, Replica];

interface PairOptions {
  readonly env?: Record<string, string>;
  /** Each replica's SNAPSHOT_DIR. */
  readonly snapshots?: readonly string[];
}

function readSection(page: string, heading: string): string {
  const text = readFileSync(new URL(`../../../docs/guides/${page}`, import.meta.url), 'utf8');
  const section = text.split(/^## /m).find((part) => part.startsWith(heading));
  if (section === undefined) throw new Error(`${page} has no section '${heading}'`);
  return section;
}

function listBlocks(section: string): { language: string; lines: string[] }[] {
  return Array.from(section.matchAll(/```(\w+)\n(.*?)```/gs), ([, language = '', body = '']) => ({
    language,
    lines: body.trim().split(/\s*\n\s*/),
  }));
}

function listNotes(text: string): string[] {
  return Object.keys(USAGE_NOTES).filter((note) => text.includes(`\`${note}\``));
}

/** Starts a Redis from a configuration file. By default, Redis saves snapshots and has no append-only file. */
async function startServer(settings = '') {
  const directory = createLimitsDirectory({});
  const file = join(directory, 'redis.conf');
  const node = await startRedisNode({
    name: 'redis',
    args: (port) => {
      const common = `port ${port}\nbind 127.0.0.1\ndir ${directory}\nrepl-diskless-sync-delay 0\n`;
      writeFileSync(file, common + settings);
      return [file];
    },
  });
  closeAfterTest({ close: () => node.kill() });
  return { node, file };
}

function callRedis(node: RedisNode, line: string): Promise<string> {
  const [command = '', ...args] = line.split(' ');
  return node.text(command, ...args);
}

async function awaitReply(
  node: RedisNode,
  line: string,
  expected: readonly string[],
): Promise<void> {
  await until(
    () => callRedis(node, line),
    (reply) => expected.every((field) => reply.split('\r\n').includes(field)),
  );
}

function startPair({ port }: RedisNode, { env, snapshots }: PairOptions = {}): Promise<Pair> {
  const start = (index: number) =>
    startReplica(LIMITS, {
      redisPort: port,
      windowSeconds: 86_400,
      env: { ...env, SNAPSHOT_DIR: snapshots?.[index] ?? '' },
    });
  return Promise.all([start(0), start(1)]);
}

const stopPair = (pair: Pair) => Promise.all(pair.map((replica) => replica.stop()));

/** Runs a command that must succeed, with its files in `directory`. */
async function run(replica: Replica, line: string, directory = ''): Promise<string> {
  const { args, target } = parseCommand(line);
  const [code, ...lines] = await replica.weir(
    ...args.map((arg) => (arg.endsWith('.csv') ? join(directory, arg) : arg)),
  );
  const output = lines.join('\n');
  expect(code, `${line}\n${output}`).toBe(0);
  // The fixture mixes stderr into the output, but a shell redirects only stdout.
  if (target !== undefined)
    writeFileSync(join(directory, target), output.replaceAll(/^weir: .*\n?/gm, ''));
  return output;
}

/** Returns Acme's `allowed` hits in an export. */
function parseBilled(csv: string): number {
  const rows = csv.split('\n').map((row) => row.split(','));
  const column = rows.find(([name]) => name === 'customer')?.indexOf('allowed') ?? -1;
  return Number(rows.find(([name]) => name === 'customer=acme')?.[column] ?? 0);
}

const exportUsage = (replica: Replica) => run(replica, READS.usage);

async function readNotes(replica: Replica): Promise<string[]> {
  return [...new Set((await exportUsage(replica)).match(/(?<=^weir: note )\w+/gm))].sort();
}

async function readDecisions(replica: Replica) {
  const readLimit = async (descriptor: string): Promise<number> =>
    (await replica.send(descriptor)).statuses[0].currentLimit.requestsPerUnit;
  return {
    // A request that costs nothing leaves the bill unchanged.
    plan: await readLimit('customer=acme@0'),
    block: (await replica.send('customer=globex')).status,
    override: await readLimit('customer=initech'),
  };
}

async function readState(replica: Replica) {
  return {
    ...(await readDecisions(replica)),
    lockouts: (await run(replica, READS.lockouts)).match(/login=eve/g)?.length ?? 0,
    history: (await run(replica, READS.history)).includes('unpaid'),
    used: (await replica.counts('customer=acme'))[0],
    billed: parseBilled(await exportUsage(replica)),
  };
}

async function expectState(pair: Pair, expected: typeof KEPT, when: string): Promise<void> {
  for (const replica of pair) expect(await readState(replica), when).toEqual(expected);
}

/** Waits until both replicas apply the plan, the block and the override. */
async function awaitChanges(pair: Pair): Promise<void> {
  for (const replica of pair) {
    await until(
      () => readDecisions(replica),
      ({ plan, block, override }) =>
        plan === KEPT.plan && block === KEPT.block && override === KEPT.override,
    );
  }
}

async function addData(pair: Pair): Promise<void> {
  for (const line of CHANGES) await run(pair[0], line);
  await awaitChanges(pair);
  for (const replica of pair) {
    await replica.send(`customer=acme@${KEPT.billed / 2}`);
    await replica.send('login=eve');
  }
  await expectState(pair, KEPT, 'at the start');
}

/** Runs the section's commands in order. A `text` block has the reply to wait for. Returns the lines for redis.conf. */
async function followPersistenceSteps(node: RedisNode): Promise<string[]> {
  const settings: string[] = [];
  let command = '';
  for (const { language, lines } of listBlocks(
    readSection('redis.md', 'Configure eviction and persistence'),
  )) {
    if (language === 'text') await awaitReply(node, command, lines);
    else if (/^[a-z]/.test(lines[0] ?? '')) settings.push(...lines);
    else for (command of lines) await callRedis(node, command);
  }
  return settings;
}

async function enablePersistence(pair: Pair, { node, file }: Server): Promise<void> {
  expect((await pair[0].weir('status')).join('\n')).toMatch(
    /no durable copy.*redis\.md#customer-records/,
  );
  const original = readFileSync(file, 'utf8');
  const settings = await followPersistenceSteps(node);
  // A file that Redis has rewritten loads the modules of its arguments twice.
  expect(readFileSync(file, 'utf8')).toBe(original);
  appendFileSync(file, `\n${settings.join('\n')}\n`);
  await node.restart();
  // Each command fails until the connection that it uses is back.
  for (const replica of pair) {
    for (const line of Object.values(READS)) {
      await until(
        () => replica.weir(...parseCommand(line).args),
        ([code]) => code === 0,
      );
    }
  }

  await expectState(pair, KEPT, 'after enabling persistence and restarting Redis');
  expect(await readNotes(pair[0])).not.toContain('data_loss');
  expect(await node.text('INFO', 'persistence')).toContain('aof_enabled:1');
  expect((await pair[0].weir('status')).join('\n')).not.toContain('no durable copy');
}

/** Returns the replicas on the new server. */
async function migrate(
  oldPair: Pair,
  from: RedisNode,
  to: RedisNode,
  snapshots: readonly string[],
): Promise<Pair> {
  const section = readSection('operating.md', 'Migrate to a new Redis server');
  const [steps = '', warning = ''] = section.split('**From step 3');
  for (const [, line = '', reply] of steps.matchAll(
    /`((?:REPLICAOF|INFO) [^`]+)`(?: shows `([^`]+)`)?/g,
  )) {
    const command = line.replace('old.example 6379', `127.0.0.1 ${from.port}`);
    await (reply === undefined ? callRedis(to, command) : awaitReply(to, command, [reply]));
  }
  expect(await to.role()).toBe('master');

  expect(warning).toContain('whatever the old replicas write stays on the old server');
  expect((await oldPair[1].send('customer=acme@40')).status).toBe(200);
  await run(oldPair[0], 'weir customer unblock shop customer=globex --reason paid');
  const pair = await startPair(to, { snapshots });
  await stopPair(oldPair);

  await awaitChanges(pair);
  await expectState(pair, KEPT, 'after the migration');
  const notes = listNotes(warning);
  expect(notes).not.toEqual([]);
  // Recording began in mid-period, which is a note of its own. The old replicas take a few seconds to count as gone.
  await expect.poll(() => readNotes(pair[0])).toEqual([...notes, 'partial_period'].sort());
  await expect
    .poll(async () => (await pair[0].weir('status')).join('\n'))
    .toContain('has been missing');
  return pair;
}

async function changePrefix(
  oldPair: Pair,
  node: RedisNode,
  snapshots: readonly string[],
): Promise<void> {
  const section = readSection('redis.md', 'Change the Redis or the prefix');
  const [exports = [], imports = []] = listBlocks(section).map(({ lines }) => lines);
  const directory = createLimitsDirectory({});
  const readExport = () => parseBilled(readFileSync(join(directory, 'usage-before.csv'), 'utf8'));
  let printed = '';
  for (const line of exports) printed += await run(oldPair[0], line, directory);
  expect(printed).toContain('customer=initech: 5000/month');
  await oldPair[1].send('customer=acme@40');
  await stopPair(oldPair);

  const env = parseAssignments(readCodeBlock('guides/redis.md', 'CACHE_KEY_PREFIX='));
  const pair = await startPair(node, { env, snapshots });
  await expectState(pair, EMPTY, 'under the new prefix');
  for (const line of imports) await run(pair[0], line, directory);
  expect(await run(pair[0], 'weir override list')).toContain('no overrides');
  await run(pair[0], OVERRIDE);
  await awaitChanges(pair);
  await pair[1].send('customer=acme@7');
  const { plan, block, override } = KEPT;
  await expectState(
    pair,
    { ...EMPTY, plan, block, override, used: 7, billed: 7 },
    'after the import',
  );
  expect(await readNotes(pair[0])).toEqual(listNotes(section));
  expect(section).toContain('`an unreadable snapshot`');
  await expect
    .poll(async () => (await pair[0].weir('status')).join('\n'))
    .toContain('an unreadable snapshot');

  expect(readExport()).toBe(KEPT.billed);
  const [withOldPrefix] = await startPair(node);
  for (const line of exports) await run(withOldPrefix, line, directory);
  expect(readExport()).toBe(KEPT.billed + 40);
}

test('enabling persistence, migrating and changing the prefix keep what the guides say', async () => {
  await ensureTimeInWindow(86_400, 120);
  const first = await startServer();
  const pair = await startPair(first.node);
  await addData(pair);

  await enablePersistence(pair, first);

  const { node } = await startServer(REDIS_CONF);
  // Only the last replicas have snapshots, which could otherwise hide a loss of records.
  const snapshots = [createLimitsDirectory({}), createLimitsDirectory({})];
  const migrated = await migrate(pair, first.node, node, snapshots);

  await changePrefix(migrated, node, snapshots);
});
