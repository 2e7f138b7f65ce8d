/** `npm run demo`: runs Weir and a Redis on free loopback ports, with example data and simulated traffic, until Ctrl-C. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Child, pause } from '../../test/support/child.ts';
import { freePort } from '../../test/support/free-ports.ts';
import { isListening, startService } from '../../test/support/service.ts';
import { FILES, SOURCES, seed, sendRequest } from './scenario.ts';

const PROGRAM_PATHS_FILE = new URL('../../.cache/programs.json', import.meta.url);
const TICK_MS = 100;

/** Returns undefined if fetch-programs.mjs found no Redis. */
async function startRedis(): Promise<number | undefined> {
  const program: unknown =
    existsSync(PROGRAM_PATHS_FILE) && JSON.parse(readFileSync(PROGRAM_PATHS_FILE, 'utf8')).redis;
  if (typeof program !== 'string') return undefined;
  const port = await freePort();
  const command = [program, '--port', String(port), '--bind', '127.0.0.1', '--save', ''];
  // Redis starts in an empty directory, so that it cannot load an existing dump.rdb.
  const cwd = mkdtempSync(join(tmpdir(), 'weir-demo-'));
  process.once('exit', () => rmSync(cwd, { recursive: true, force: true }));
  await new Child({ command, env: process.env, cwd }).ready(() => isListening(port));
  return port;
}

/** Sends TICK_MS of traffic, at rates that rise and fall. Waits for the responses, so requests cannot pile up. */
async function sendTick(httpUrl: string): Promise<void> {
  const requests = SOURCES.flatMap(([domain, key, value, rate], index) => {
    const wave = 1 + 0.4 * Math.sin(Date.now() / (6000 + 1700 * index));
    const length = Math.floor((rate * wave * TICK_MS) / 1000 + Math.random());
    return Array.from({ length }, () =>
      sendRequest(httpUrl, domain, { entries: [{ key, value }] }),
    );
  });
  await Promise.allSettled([...requests, pause(TICK_MS)]);
}

// Exiting stops the child processes.
process.once('SIGINT', () => process.exit());
const redisPort = await startRedis();
const adminPort = await freePort();
const env = { ADMIN_PORT: String(adminPort), EXTRA_TAGS: 'fleet:demo' };
const weir = await startService({ files: FILES, redisPort, env });
process.once('exit', () => weir.removeDirectory());
const [adminUrl, httpUrl] = [
  `http://127.0.0.1:${adminPort}`,
  `http://127.0.0.1:${weir.ports.http}`,
];
await weir.child.ready(() => isListening(adminPort));
await seed(adminUrl, httpUrl, redisPort);
if (redisPort === undefined)
  console.log('Redis was not found, so the demo has no customer records.');
console.log(`The console is at ${adminUrl}
To use the CLI: npm run -s weir -- top --server 127.0.0.1:${adminPort}
Press Ctrl-C to stop. Nothing is saved.`);
void weir.child.exited.then(({ code }) => {
  if (code !== 0) console.error(`weir: the demo's replica stopped:\n${weir.child.output}`);
  process.exit(code ?? 1);
});
for (;;) await sendTick(httpUrl);
