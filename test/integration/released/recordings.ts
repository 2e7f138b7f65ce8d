/**
 * Tests that this version opens what a stopped release has stored. The previous release writes its data during the test.
 * The data of older releases comes from `recordings/RELEASE/NAME.jsonl`, and the clocks are set back to the time of the
 * recording. With RECORD=true, the previous release's data is saved there too.
 */
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Redis } from 'ioredis';
import { onTestFinished, test, vi } from 'vitest';
import {
  describeWithMovedClock,
  describeWithReleased,
  PREVIOUS_RELEASE,
} from '../../support/programs.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { createFakeClockEnv } from '../../support/redis/fake-clock-redis.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { ensureTimeInWindow } from '../../support/window.ts';

const RECORDINGS = join(import.meta.dirname, 'recordings');
/** Stands for the server's `run_id`, because another ID would tell the usage journal that Redis has restarted. */
const RUN_ID = '<run_id>';
/** These keys belong to one process, and say nothing about a format. */
const TRANSIENT_KEY = /weir-rehearsal|weir:(health|sequence|ready)/;
/** A test may take this long before an hour's window ends. */
const TEST_SECONDS_MAX = 120;

type Environment = Readonly<Record<string, string>>;

export interface Storage {
  readonly redisPort: number;
  /** One client for each primary. */
  readonly servers: readonly Redis[];
  /** The settings that select this Redis. */
  readonly env: Environment;
  /** Gives a service process the test's clock. */
  readonly clockEnv: Environment;
  /** The place for snapshots and data directories. */
  readonly directory: string;
}

export interface StoredData {
  /** The file name of the recordings. */
  readonly name: string;
  readonly isCluster?: boolean;
  /** Runs the release at `main`, and stops it. It is absent if the previous release no longer writes this format. */
  readonly write?: (storage: Storage, main: string) => Promise<void>;
  readonly open: (storage: Storage, release: string) => Promise<void>;
}

/**
 * A line of a recording: `TIME` and the time, `FILE` with a path and the content, or a Redis command. Commands work on
 * every server, unlike an RDB file. Each character is one byte.
 */
type Line = readonly [command: string, ...args: string[]];

export function testStoredData(title: string, { name, isCluster, write, open }: StoredData): void {
  if (write !== undefined)
    describeWithReleased(PREVIOUS_RELEASE, 'a stopped release', (main) => {
      test(title, async () => {
        await ensureTimeInWindow(3600, TEST_SECONDS_MAX);
        const storage = await startStorage(isCluster === true, {}, {});
        await write(storage, main);
        if (process.env['RECORD'] === 'true') await save(storage, name);
        await open(storage, PREVIOUS_RELEASE);
      });
    });
  describeWithMovedClock('a recording', (faketime) => {
    const releases = globSync(`*/${name}.jsonl`, { cwd: RECORDINGS }).map(dirname).sort();
    test.each(releases)(`of %s: ${title}`, async (release) => {
      const text = readFileSync(join(RECORDINGS, release, `${name}.jsonl`), 'utf8');
      const [time, ...lines] = text
        .split('\n')
        .flatMap((line) => (line ? [JSON.parse(line) as Line] : []));
      const { redisEnv, clockEnv } = setClocks(faketime, Date.parse(time?.[1] ?? ''));
      const storage = await startStorage(isCluster === true, redisEnv, clockEnv);
      await load(storage, lines);
      await open(storage, release);
    });
  });
}

/** Restarts this process's clock at `time`, and returns the variables that do so for Redis and for Weir. */
function setClocks(faketime: string, time: number) {
  const { now } = Date;
  const seconds = Math.ceil((time - now()) / 1000);
  const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + 1000 * seconds);
  onTestFinished(() => spy.mockRestore());
  const hook = `const { now } = Date; Date.now = () => now() + ${1000 * seconds};`;
  return {
    redisEnv: createFakeClockEnv(faketime, { FAKETIME: `${seconds < 0 ? '' : '+'}${seconds}` }),
    clockEnv: { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(hook)}` },
  };
}

async function startStorage(
  isCluster: boolean,
  redisEnv: Environment,
  clockEnv: Environment,
): Promise<Storage> {
  const directory = mkdtempSync(join(tmpdir(), 'weir-stored-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  const redis = isCluster
    ? await startClusterFixture({ primaries: 2, hasReplicas: false, env: redisEnv })
    : await startRedis({ env: redisEnv });
  onTestFinished(() => redis[Symbol.asyncDispose]());
  const ports = 'nodes' in redis ? redis.nodes().map(({ port }) => port) : [redis.port];
  const REDIS_URL = ports.map((port) => `127.0.0.1:${port}`).join();
  const env = { REDIS_TYPE: isCluster ? 'CLUSTER' : 'SINGLE', REDIS_URL };
  return { redisPort: ports[0]!, servers: ports.map(connectRedis), env, clockEnv, directory };
}

async function load({ servers, directory }: Storage, lines: readonly Line[]): Promise<void> {
  const runIds = await Promise.all(servers.map(readRunId));
  for (const [command, ...args] of lines) {
    if (command === 'FILE') {
      const path = join(directory, args[0]!);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, args[1]!, 'latin1');
      continue;
    }
    const encode = (runId: string): Buffer[] =>
      args.map((arg) => Buffer.from(arg.replaceAll(RUN_ID, runId), 'latin1'));
    // In a cluster, only the key's owner accepts the command.
    await Promise.any(servers.map((server, at) => server.call(command, encode(runIds[at]!))));
  }
}

async function save({ servers, directory }: Storage, name: string): Promise<void> {
  const lines: Line[] = [['TIME', new Date().toISOString()]];
  for (const server of servers) {
    const runId = await readRunId(server);
    for (const key of (await server.keys('*')).sort()) {
      if (TRANSIENT_KEY.test(key)) continue;
      const rawKey = Buffer.from(key).toString('latin1');
      for (const [command, ...args] of await listWrites(server, key))
        lines.push([command, rawKey, ...args.map((arg) => arg.replaceAll(runId, RUN_ID))]);
    }
  }
  for (const entry of globSync('**/*', { cwd: directory, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile())
      lines.push(['FILE', path.slice(directory.length + 1), readFileSync(path, 'latin1')]);
  }
  const file = join(RECORDINGS, PREVIOUS_RELEASE, `${name}.jsonl`);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
}

/** Returns the commands that restore a key, without the key itself. */
async function listWrites(server: Redis, key: string): Promise<Line[]> {
  const decode = (value: unknown): string[] =>
    [value].flat(3).map((bytes) => (bytes as Buffer).toString('latin1'));
  const [type, ttlMs] = [await server.type(key), await server.pttl(key)];
  const expiry: Line[] = ttlMs < 0 ? [] : [['PEXPIREAT', String(Date.now() + ttlMs)]];
  switch (type) {
    case 'none':
      return [];
    case 'string':
      return [['SET', ...decode(await server.getBuffer(key))], ...expiry];
    case 'hash': {
      const fields = await server.hkeysBuffer(key);
      const values = await server.hmgetBuffer(key, ...fields);
      return [['HSET', ...decode(fields.map((field, at) => [field, values[at]]))], ...expiry];
    }
    case 'stream': {
      const entries = await server.xrangeBuffer(key, '-', '+');
      return [...entries.map((entry): Line => ['XADD', ...decode(entry)]), ...expiry];
    }
    default:
      throw new Error(`cannot record ${key}: add the type ${type} to listWrites`);
  }
}

async function readRunId(server: Redis): Promise<string> {
  return /^run_id:(\w+)/m.exec(await server.info('server'))![1]!;
}
