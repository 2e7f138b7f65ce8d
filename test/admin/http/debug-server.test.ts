import { get, type IncomingMessage } from 'node:http';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDebugServer } from '../../../src/admin/http/debug-server.ts';
import type { HttpListener } from '../../../src/admin/http/http-listener.ts';
import { CHUNK_LENGTH } from '../../../src/admin/http/text-stream.ts';
import { countTurns } from '../../support/runner/turn-counter.ts';

let listener: HttpListener;
let base: string;
let listRuleLines: () => Iterable<string>;
let listStatLines: () => Iterable<string>;
const logged: string[] = [];

beforeEach(async () => {
  listRuleLines = () => [];
  listStatLines = () => [];
  logged.length = 0;
  listener = createDebugServer({
    address: { name: 'debug', host: '127.0.0.1', port: 0, setting: 'DEBUG_PORT' },
    listRuleLines: () => listRuleLines(),
    listStatLines: () => listStatLines(),
    explain: (...args) => Promise.resolve({ status: 200, lines: args }),
    quotaLines: null,
    profile: () => Promise.reject(new Error('unexpected call')),
    hasProfiles: true,
    onProfile: () => {},
    metrics: {
      contentType: 'text/plain; version=0.0.4',
      chunks: async function* () {
        yield 'a 1\n';
      },
    },
    log: (message, error) => logged.push(`${message}: ${String(error)}`),
  });
  base = `http://127.0.0.1:${await listener.listen()}`;
});
afterEach(() => listener.close(0));

const getText = async (path: string): Promise<string> => (await fetch(base + path)).text();

describe('the debug port', () => {
  it('lists its pages in order, with help text', async () => {
    const lines = (await getText('/')).trimEnd().split('\n');
    expect(lines.map((line) => line.split(': ')[0])).toEqual([
      '/debug/pprof/',
      '/debug/pprof/heap',
      '/debug/pprof/profile',
      '/explain',
      '/metrics',
      '/rlconfig',
      '/stats',
    ]);
    for (const line of lines) expect(line).toMatch(/^\/\S+: \S/);
    expect(await getText('/')).toContain('no heap snapshot');
  });

  it.each([
    ['/explain?domain=d&descriptor=k&formt=json', "query parameter 'formt'"],
    ['/explain?domain=d&descriptor=k&descriptor=l', "query parameter 'descriptor'"],
    ['/explain?domain=d&descriptor=k&format=yaml', 'invalid format'],
    ['/debug/pprof/profile?second=1', "query parameter 'second'"],
  ])('rejects %s', async (path, message) => {
    const response = await fetch(base + path);
    expect([response.status, await response.text()]).toEqual([
      400,
      expect.stringContaining(message),
    ]);
  });

  it('lists the active rules, one per line, and nothing if there are none', async () => {
    expect(await getText('/rlconfig')).toBe('');
    const line = 'd.k: unit=MINUTE requests_per_unit=5, shadow_mode: false, quota_mode: false';
    listRuleLines = () => [line, line];
    expect(await getText('/rlconfig')).toBe(`${line}\n${line}\n`);
  });

  it('lists the stats, one per line', async () => {
    listStatLines = () => ['ratelimit.service.config_load_success: 1'];
    expect(await getText('/stats')).toBe('ratelimit.service.config_load_success: 1\n');
  });

  it('serves the metrics page', async () => {
    expect(await getText('/metrics')).toBe('a 1\n');
  });

  it('lists the profiles', async () => {
    expect(await getText('/debug/pprof/')).toMatch(/^\/debug\/pprof\/heap: .*\n.*profile: .*\n$/);
  });

  it('returns 500 and logs when the rules cannot be listed', async () => {
    listRuleLines = () => {
      throw new Error('bug');
    };
    expect((await fetch(`${base}/rlconfig`)).status).toBe(500);
    expect(logged).toEqual(['debug: /rlconfig failed: Error: bug']);
  });
});

describe('a page of 100,000 rules', () => {
  const LINES = 100_000;
  const LINE = 'domain.key: unit=HOUR requests_per_unit=1, shadow_mode: false, quota_mode: false';

  it('arrives complete and yields to the event loop', async () => {
    const readTurns = countTurns();
    let turnsAtFirst = 0;
    let turnsAtLast = 0;
    listRuleLines = function* () {
      turnsAtFirst = readTurns();
      for (let sent = 0; sent < LINES; sent += 1) yield LINE;
      turnsAtLast = readTurns();
    };
    const page = await getText('/rlconfig');
    expect(page.length).toBe(LINES * (LINE.length + 1));
    expect(turnsAtLast - turnsAtFirst).toBeGreaterThanOrEqual(
      Math.floor((LINES * LINE.length) / CHUNK_LENGTH / 2),
    );
  });

  it('renders one chunk per event loop turn with 10 concurrent readers', async () => {
    const readTurns = countTurns();
    const chunk = 'x'.repeat(CHUNK_LENGTH);
    const chunkTurns: number[] = [];
    listRuleLines = function* () {
      for (let produced = 0; produced < 5; produced += 1) {
        chunkTurns.push(readTurns());
        yield chunk;
      }
    };
    await Promise.all(Array.from({ length: 10 }, () => getText('/rlconfig')));
    expect(chunkTurns).toHaveLength(50);
    expect(new Set(chunkTurns).size).toBe(50);
  });

  it('applies backpressure and stops when the reader disconnects', async () => {
    let produced = 0;
    const released = Promise.withResolvers<void>();
    listRuleLines = function* () {
      try {
        for (; produced < 10_000_000; produced += 1) yield LINE;
      } finally {
        released.resolve();
      }
    };
    const response = await new Promise<IncomingMessage>((resolve) => {
      get(`${base}/rlconfig`, resolve).on('error', () => {});
    });
    response.on('error', () => {});
    await new Promise((resolve) => response.once('readable', resolve));
    response.destroy();
    await released.promise;
    expect(produced).toBeLessThan(10_000_000);
    expect(await getText('/stats')).toBe('');
  });
});
