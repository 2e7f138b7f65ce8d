/**
 * Allocates ports for servers that cannot pick their own. The ports are below the ephemeral range. A server binds its port
 * some time after the allocation, so each process takes its ports from a range that no other process uses, even in
 * another test run.
 */
import { randomInt } from 'node:crypto';
import { createServer, type Server } from 'node:net';

const FIRST_PORT = 12_000;
const PORTS_PER_RANGE = 500;
const RANGES = 40;
const ATTEMPTS_MAX = 200;

let rangeStart: Promise<number> | undefined;
let next = randomInt(PORTS_PER_RANGE);

/** Resolves to null if the port is in use. */
function tryListen(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', () => resolve(null));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}

/** Reserves a range by listening on its first port until the process exits. Returns that port. */
async function reserveRange(): Promise<number> {
  const first = randomInt(RANGES);
  for (let offset = 0; offset < RANGES; offset++) {
    const port = FIRST_PORT + ((first + offset) % RANGES) * PORTS_PER_RANGE;
    const server = await tryListen(port);
    if (server === null) continue;
    server.unref();
    return port;
  }
  throw new Error(`all ${RANGES} port ranges are reserved: run fewer tests at once`);
}

/** Returns an unused loopback port. */
export async function freePort(): Promise<number> {
  rangeStart ??= reserveRange();
  const start = await rangeStart;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = start + (next++ % PORTS_PER_RANGE);
    const server = await tryListen(port);
    if (server === null) continue;
    await new Promise((resolve) => server.close(resolve));
    return port;
  }
  throw new Error(`no free port found in ${ATTEMPTS_MAX} attempts`);
}
