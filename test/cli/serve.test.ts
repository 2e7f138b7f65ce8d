/** `weir serve`: the service, started through the CLI. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Child } from '../support/child.ts';
import { freePort } from '../support/free-ports.ts';
import { weir } from './run-weir.ts';

const WEIR = fileURLToPath(new URL('../../src/cli/weir.ts', import.meta.url));
const MAIN = fileURLToPath(new URL('../../src/main.ts', import.meta.url));

/** Startup takes about 1 s, but much longer on a busy machine. */
const START_MS_MAX = 90_000;

test('serves in the original process with the V8 options, and exits with 0 on SIGTERM', {
  tags: 'slow',
}, async () => {
  const port = await freePort();
  const env = { ...process.env, PORT: String(port), GRPC_PORT: '0', DEBUG_PORT: '0' };
  const child = new Child({ command: [process.execPath, WEIR, 'serve'], env });
  const isHealthy = async () => (await fetch(`http://127.0.0.1:${port}/healthcheck`)).ok;
  await child.ready(isHealthy, START_MS_MAX);
  const args = execFileSync('ps', ['-o', 'args=', '-p', String(child.pid)], {
    encoding: 'utf8',
  });
  expect(args).toContain('--v8-pool-size=1 --max-semi-space-size=8');
  expect(await child.stop()).toEqual({ code: 0, signal: null });
});

/** Sends SIGTERM while a composition module is loading. */
const EARLY = `
import { registerHooks } from 'node:module';
registerHooks({
  load(url, context, next) {
    if (/\\/compose(-supervisor)?\\.ts$/.test(url)) process.kill(process.pid, 'SIGTERM');
    return next(url, context);
  },
});`;

test.each([
  ['one process', {}],
  ['several processes', { WORKERS: '2', REDIS_URL: '127.0.0.1:1' }],
])('a signal during loading exits with 0: %s', { tags: 'slow' }, async (_name, own) => {
  // PID 1 in a container has no default signal action, so without a handler it would keep serving until it is killed.
  const hook = `data:text/javascript,${encodeURIComponent(EARLY)}`;
  const env = { ...process.env, ...own, PORT: '0', GRPC_PORT: '0', DEBUG_PORT: '0' };
  const child = new Child({ command: [process.execPath, '--import', hook, MAIN], env });
  expect(await child.exited).toEqual({ code: 0, signal: null });
});

test('rejects arguments instead of ignoring a directory', () => {
  expect(weir(['serve', 'limits'])).toEqual({
    code: 2,
    printed: [],
    errors: [
      "weir: too many arguments for 'serve'. Expected 0 arguments but got 1: limits.",
      "Try 'weir serve --help'.",
    ],
  });
});

test.each([
  [['serve', '--help'], 'Usage: weir serve [options]\n'],
  [['check', '--help'], 'Usage: weir check [options] [paths...]'],
  [['check', 'DIR', '-h'], 'Usage: weir check [options] [paths...]'],
  [['explain', '--help'], 'Usage: weir explain [options] <domain> <descriptor>'],
  [['events', '--help'], 'Usage: weir events ['],
  [['raft', 'inspect', '--help'], 'Usage: weir raft inspect [options] <directory>'],
  [['help', 'raft'], 'Usage: weir raft [options] [command]'],
  [['help', 'none'], 'Usage: weir [options] [command]'],
])('%j prints the matching help', (args, start) => {
  const { code, printed, errors } = weir(args);
  expect({ code, errors }).toEqual({ code: 0, errors: [] });
  expect(printed.join('\n').slice(0, start.length)).toBe(start);
});

test.each(['serve', 'health'])(
  'weir %s does not load commander',
  { tags: 'slow' },
  async (command) => {
    const hook = `import { registerHooks } from 'node:module';
registerHooks({ resolve: (name, context, next) => name === 'commander' ? process.exit(9) : next(name, context) });`;
    const node = [process.execPath, '--import', `data:text/javascript,${encodeURIComponent(hook)}`];
    // The invalid port ends both commands right after they have loaded.
    const child = new Child({ command: [...node, WEIR, command], env: { PORT: 'x' } });
    expect(await child.exited).toEqual({ code: 2, signal: null });
  },
);
