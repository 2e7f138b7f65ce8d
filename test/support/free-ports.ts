/**
 * Allocates ports for servers that cannot pick their own. The ports are below the ephemeral range. Each test worker
 * counts up from a random start in its own range, so allocations do not collide.
 */
import { createServer } from 'node:net';

const FIRST_PORT = 12_000;
const PORTS_PER_WORKER = 2_000;
const WORKERS = 10;
const ATTEMPTS_MAX = 200;

/** `.ci/run` runs the shipped suite beside the unit suite, and each numbers its workers from 1. */
const workerOffset = process.env['TEST_SUITE'] === 'shipped' ? WORKERS / 2 : 0;
const worker = (workerOffset + Number(process.env['VITEST_POOL_ID'] ?? 0)) % WORKERS;
let next = Math.floor(Math.random() * PORTS_PER_WORKER);

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** Returns an unused loopback port. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = FIRST_PORT + worker * PORTS_PER_WORKER + (next++ % PORTS_PER_WORKER);
    if (await isFree(port)) return port;
  }
  throw new Error(`no free port found in ${ATTEMPTS_MAX} attempts`);
}
