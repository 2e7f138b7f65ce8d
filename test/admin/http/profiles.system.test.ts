/** These are not unit tests, because recording a profile stops V8's coverage collection in the process. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import {
  createDebugServer,
  type DebugServerOptions,
} from '../../../src/admin/http/debug-server.ts';
import type { HttpListener } from '../../../src/admin/http/http-listener.ts';
import { recordProfile } from '../../../src/admin/http/profile.ts';

let listener: HttpListener;
let base: string;
const logged: string[] = [];
const taken: string[] = [];

const createOptions = (): DebugServerOptions => ({
  address: { name: 'debug', host: '127.0.0.1', port: 0, setting: 'DEBUG_PORT' },
  listRuleLines: () => [],
  listStatLines: () => [],
  explain: () => Promise.resolve({ status: 200, lines: [] }),
  quotaLines: null,
  profile: recordProfile,
  hasProfiles: true,
  metrics: { contentType: 'text/plain', chunks: async function* () {} },
  log: (message, error) => logged.push(`${message}: ${String(error)}`),
  onProfile: (...args) => taken.push(args.join(' ')),
});

beforeEach(async () => {
  logged.length = 0;
  taken.length = 0;
  listener = createDebugServer(createOptions());
  base = `http://127.0.0.1:${await listener.listen()}`;
});
afterEach(() => listener.close(0));

const getText = async (path: string): Promise<string> => (await fetch(base + path)).text();

describe('a profile', () => {
  it.each([
    ['/debug/pprof/profile?seconds=1', 'cpuprofile', 'nodes'],
    ['/debug/pprof/heap?seconds=1', 'heapprofile', 'head'],
  ])('from %s is JSON for DevTools', async (path, extension, field) => {
    const response = await fetch(base + path);
    expect(response.status).toBe(200);
    expect(response.headers.get('content-disposition')).toContain(extension);
    expect(await response.json()).toHaveProperty(field);
    expect(taken).toEqual([`${extension.replace('profile', '')} 1 127.0.0.1`]);
  });

  it('stays valid JSON if it samples a regular expression with a backslash', async () => {
    const response = fetch(`${base}/debug/pprof/profile?seconds=1`);
    // A profile names only the expressions that are compiled while it records, so each turn has a new one.
    let turn = 0;
    const work = setInterval(() => {
      const pattern = new RegExp(String.raw`^(?:\w+\.)*turn${turn++}$`);
      for (let n = 0; n < 100; n++) pattern.test('a.'.repeat(2000));
    });
    onTestFinished(() => clearInterval(work));
    expect(JSON.stringify(await (await response).json())).toContain('RegExp: ');
  });

  it.each(['0', '61', '-1', '1.5', 'x', '', '1e1'])(
    'is rejected with seconds=%s',
    async (seconds) => {
      const response = await fetch(`${base}/debug/pprof/profile?seconds=${seconds}`);
      expect(response.status).toBe(400);
      expect(await response.text()).toBe('invalid seconds: expected an integer from 1 to 60\n');
    },
  );

  it('excludes concurrent profiles, and ends when the client disconnects', async () => {
    const abort = new AbortController();
    const first = fetch(`${base}/debug/pprof/profile`, { signal: abort.signal }).catch(
      () => 'gone',
    );
    // Otherwise the second request could overtake the first.
    await expect.poll(() => taken).toHaveLength(1);
    await untilStatus('/debug/pprof/heap?seconds=1', 409);
    expect(await getText('/debug/pprof/heap?seconds=1')).toContain('another profile');
    abort.abort();
    expect(await first).toBe('gone');
    await untilStatus('/debug/pprof/heap?seconds=1', 200);
    expect(logged).toEqual([]);
  });
});

it('does not serve profiles when they are disabled', async () => {
  const server = createDebugServer({ ...createOptions(), hasProfiles: false });
  const port = await server.listen();
  const response = await fetch(`http://127.0.0.1:${port}/debug/pprof/profile?seconds=1`);
  expect(response.status).toBe(404);
  expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).not.toContain('pprof');
  await server.close(0);
});

/** Polls until the path returns the status. */
async function untilStatus(path: string, status: number): Promise<void> {
  const readStatus = async (): Promise<number> => {
    const response = await fetch(base + path);
    await response.text();
    return response.status;
  };
  await expect.poll(readStatus).toBe(status);
}
