/** Lookups on a simulated clock, against a name server whose delay the test sets. */
import { beforeEach, expect, test, vi } from 'vitest';
import { HostLookups } from '../../../../src/counters/redis/connection/host-lookups.ts';

const TIMEOUT_MS = 250;

beforeEach(() => {
  vi.useFakeTimers();
  return () => void vi.useRealTimers();
});

function createLookups(delayMs: number) {
  const server = { delayMs, address: '10.0.0.1' as string | null, queries: 0 };
  const lookups = new HostLookups(async () => {
    const { address } = server;
    server.queries += 1;
    await new Promise((resolve) => setTimeout(resolve, server.delayMs));
    if (address === null) throw Object.assign(new Error('not found'), { code: 'ENOTFOUND' });
    return [{ address, family: 4 }];
  }, Date.now);
  /** Returns the address or the error code, and how long the attempt waited. */
  const attempt = async (host = 'redis'): Promise<string> => {
    const startedAt = Date.now();
    let outcome: string | undefined;
    void lookups
      .resolve(host, TIMEOUT_MS, new Promise(() => {}))
      .then(
        ([first]) => first?.address,
        ({ code }: NodeJS.ErrnoException) => code,
      )
      .then((text) => {
        outcome = `${text} after ${Date.now() - startedAt}`;
      });
    await vi.advanceTimersByTimeAsync(0);
    for (;;) {
      if (outcome !== undefined) return outcome;
      await vi.advanceTimersToNextTimerAsync();
    }
  };
  return { server, attempt, lookups };
}

test('a slow lookup serves later attempts, which then wait long enough for the next one', async () => {
  const { server, attempt } = createLookups(2500);
  expect(await attempt()).toBe('SLOW_LOOKUP after 250');
  await vi.advanceTimersByTimeAsync(4749);
  server.address = '10.0.0.2';
  expect([await attempt(), server.queries]).toEqual(['10.0.0.1 after 0', 1]);
  await vi.advanceTimersByTimeAsync(1);
  expect(await attempt()).toBe('10.0.0.2 after 2500');
});

test('with a fast name server, each attempt sees the current address, and no failure is reused', async () => {
  const { server, attempt } = createLookups(1);
  for (const address of ['10.0.0.1', null, '10.0.0.2', '10.0.0.3']) {
    server.address = address;
    expect(await attempt()).toBe(`${address ?? 'ENOTFOUND'} after 1`);
    if (address !== null) await vi.advanceTimersByTimeAsync(1);
  }
});

test.each([
  { name: 'that never resolved, beside another name', known: ['other'], queries: 1 },
  { name: 'that has resolved before', known: ['other', 'redis'], queries: 2 },
  { name: 'that is the only one', known: [], queries: 2 },
])('a hanging name $name has $queries lookups in flight', async ({ known, queries }) => {
  const { server, attempt } = createLookups(0);
  for (const host of known) await attempt(host);
  Object.assign(server, { delayMs: 60_000, queries: 0 });
  for (let count = 0; count < 20; count += 1) expect(await attempt()).toBe('SLOW_LOOKUP after 250');
  expect(server.queries).toBe(queries);
});

test('lists a name as failing until it resolves, or is no longer used', async () => {
  const { server, attempt, lookups } = createLookups(1000);
  await attempt();
  expect(lookups.listFailures()).toEqual(['the DNS lookup of redis timed out']);
  await vi.advanceTimersByTimeAsync(750);
  expect(lookups.listFailures()).toEqual([]);
  Object.assign(server, { delayMs: 1, address: null });
  await attempt('typo');
  expect(lookups.listFailures()).toEqual(['the DNS lookup failed: not found']);
  expect(lookups.listFailures(Date.now())).toEqual([]);
  await vi.advanceTimersByTimeAsync(15_000);
  expect(lookups.listFailures()).toEqual([]);
});

test('a lost packet fails one attempt, and its late reply changes nothing', async () => {
  const { server, attempt } = createLookups(5000);
  expect(await attempt()).toBe('SLOW_LOOKUP after 250');
  Object.assign(server, { delayMs: 1, address: '10.0.0.2' });
  expect(await attempt()).toBe('10.0.0.2 after 1');
  await vi.advanceTimersByTimeAsync(5000);
  server.delayMs = 60_000;
  expect(await attempt()).toBe('SLOW_LOOKUP after 252');
});
