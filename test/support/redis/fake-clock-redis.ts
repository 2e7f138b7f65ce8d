/**
 * A real Redis whose wall clock is frozen at a time that the test sets, using libfaketime.
 *
 * This affects TIME in scripts and both lazy and active key expiry. The monotonic clock is not faked, so the Redis
 * timers keep running, and active expiry still runs ten times per real second.
 */
import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WallMs } from '../../../src/core/time.ts';
import { type ClusterFixture, startClusterFixture } from './cluster-fixture.ts';
import { type RedisServer, startRedis } from './redis-server.ts';

/** Prefers a RAM disk, because renaming over an existing file waits for the disk. */
const TEMP_ROOT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

export class FakeClockRedis<Server extends AsyncDisposable = RedisServer> {
  readonly server: Server;
  readonly #folder: string;

  constructor(server: Server, folder: string) {
    this.server = server;
    this.#folder = folder;
  }

  moveTo(time: WallMs): void {
    writeTime(this.#folder, time);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server[Symbol.asyncDispose]();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

/** `faketime` is the path of the program, which is used to locate its library. */
export function startFakeClockRedis(faketime: string, time: WallMs): Promise<FakeClockRedis> {
  return startWithFakeClock(faketime, time, (env) => startRedis({ env }));
}

/** Starts two primaries that share the clock. */
export function startFakeClockCluster(
  faketime: string,
  time: WallMs,
): Promise<FakeClockRedis<ClusterFixture>> {
  return startWithFakeClock(faketime, time, async (env, folder) => {
    // A new cluster serves only after some seconds, so the clock runs during the start and is then set back.
    let now = time;
    const ticker = setInterval(() => {
      now += 250;
      writeTime(folder, now);
    }, 25);
    try {
      return await startClusterFixture({ primaries: 2, hasReplicas: false, env });
    } finally {
      clearInterval(ticker);
      writeTime(folder, time);
    }
  });
}

async function startWithFakeClock<Server extends AsyncDisposable>(
  faketime: string,
  time: WallMs,
  start: (env: Record<string, string>, folder: string) => Promise<Server>,
): Promise<FakeClockRedis<Server>> {
  const folder = mkdtempSync(join(TEMP_ROOT, 'weir-clock-'));
  writeTime(folder, time);
  const file = { FAKETIME_TIMESTAMP_FILE: join(folder, 'time'), FAKETIME_NO_CACHE: '1' };
  try {
    return new FakeClockRedis(await start(createFakeClockEnv(faketime, file), folder), folder);
  } catch (error) {
    rmSync(folder, { recursive: true, force: true });
    throw error;
  }
}

/**
 * Starts a Redis whose clock runs `speed` times as fast as real time. This has no overhead, whereas a frozen clock
 * makes Redis read a file about five times per script command.
 */
export function startFastRedis(
  faketime: string,
  time: WallMs,
  speed: number,
): Promise<RedisServer> {
  const FAKETIME = `@${formatTime(time).slice(0, 19)} x${speed}`;
  return startRedis({ env: createFakeClockEnv(faketime, { FAKETIME }) });
}

export function createFakeClockEnv(
  faketime: string,
  clockEnv: Record<string, string>,
): Record<string, string> {
  // The faketime wrapper is only read for its library's path. It does not forward signals, and it fails to start if a
  // killed process with the same PID has left its semaphore behind.
  const [library] =
    /\/[\w$./-]+\/libfaketimeMT\.so\.1/.exec(readFileSync(faketime, 'latin1')) ?? [];
  if (library === undefined) throw new Error(`${faketime} does not name its library`);
  return {
    // Uses the libc malloc, because the Redis allocator reads the clock during initialization and would deadlock.
    LD_PRELOAD: `${library}:libc.so.6`,
    FAKETIME_DONT_FAKE_MONOTONIC: '1',
    TZ: 'UTC',
    ...clockEnv,
  };
}

function writeTime(folder: string, time: WallMs): void {
  // The rename ensures that the server never reads a partial timestamp.
  writeFileSync(join(folder, 'next'), formatTime(time));
  renameSync(join(folder, 'next'), join(folder, 'time'));
}

/** Adds 0.5 ms, as in `2028-02-29 23:59:59.9995`, because libfaketime truncates the value. */
function formatTime(time: WallMs): string {
  return new Date(time).toISOString().replace('T', ' ').replace('Z', '5');
}
