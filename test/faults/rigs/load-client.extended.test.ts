/** Tests the load generator against the real service. */
import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { pause, until } from '../../support/child.ts';
import { LoadClient } from '../../support/clients/load-client.ts';
import type { CallResult } from '../../support/clients/load-report.ts';
import { LoadThread } from '../../support/clients/load-thread.ts';
import { freePort } from '../../support/free-ports.ts';
import { type Service, startService } from '../../support/service.ts';
import { expectTiming } from '../../support/timing.ts';

const FILES = {
  'shop.yaml': `
domain: shop
descriptors:
  - { key: many, rate_limit: { unit: day, requests_per_unit: 4000000000 } }
  - { key: few, rate_limit: { unit: day, requests_per_unit: 100 } }
`,
};
const RATE = 2000;
/** The per-connection limit that the service advertises. */
const STREAMS_MAX = 50;
/** Far longer than the delays of a busy machine. */
const LONG_MS = 400;
/** How long the test blocks its own thread. */
const BLOCKED_MS = 3000;

function buildRequest(key: string, hitsAddend = 0, value = 'ann') {
  return { domain: 'shop', descriptors: [{ entries: [{ key, value }] }], hitsAddend };
}

/** Blocks this thread without using CPU. */
function blockFor(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

let service: Service;
beforeAll(async () => {
  const env = { GRPC_MAX_CONCURRENT_STREAMS: String(STREAMS_MAX) };
  service = await startService({ files: FILES, env });
});
afterAll(() => service[Symbol.asyncDispose]());

test.each(['native', 'grpc-js'])(
  'keeps its rate and reports consistent totals over %s',
  async (name) => {
    await using other =
      name === 'native' ? null : await startService({ files: FILES, env: { GRPC_LISTENER: name } });
    const answers: CallResult[] = [];
    using load = await LoadClient.start({
      port: (other ?? service).ports.grpc,
      ratePerSecond: RATE,
      durationMs: 1000,
      requests: [buildRequest('many'), buildRequest('few', 2, randomUUID())],
      connections: 3,
      timeoutMs: 60_000,
      onResult: (answer) => answers.push(answer),
    });
    const report = await load.done;
    const summary = report.summary();
    // Half of the calls charge 2 hits against a limit of 100.
    expect(summary.outcomes).toEqual({ OK: RATE / 2 + 50, OVER_LIMIT: RATE / 2 - 50 });
    expect(summary).toMatchObject({ due: RATE, degraded: {} });
    expect(answers).toHaveLength(RATE);
    expect(new Set(answers.map(({ call }) => call)).size).toBe(RATE);
    for (const { call, dueMs, sentMs, answeredMs } of answers) {
      expect(dueMs).toBeCloseTo(report.startMs + Math.floor((call * 1000) / RATE), 6);
      expect(sentMs).toBeGreaterThanOrEqual(dueMs);
      expect(answeredMs).toBeGreaterThanOrEqual(sentMs);
    }
    const { p50, p99, p999, max } = summary.fromDue;
    expect([p50, p99, p999, max].toSorted((a, b) => a - b)).toEqual([p50, p99, p999, max]);
    expect(summary.fromSent.max).toBeLessThanOrEqual(max);
  },
);

test('measures latency from the due time while the service hangs', async () => {
  const requests = [buildRequest('many')];
  const options = { port: service.ports.grpc, ratePerSecond: RATE, requests };
  using load = await LoadClient.start({ ...options, durationMs: LONG_MS * 3 });
  await until(
    () => load.report.summary().outcomes.OK ?? 0,
    (answered) => answered > 0,
  );
  service.child.signal('SIGSTOP');
  await pause(LONG_MS);
  service.child.signal('SIGCONT');
  const report = await load.done;
  // The generator respected the stream limit and skipped no call.
  expect(report.summary().outcomes).toEqual({ OK: report.due });
  // Calls due in the first half of the freeze waited through the second half. Few had been sent.
  const late = report.countLate(LONG_MS / 2);
  expectTiming(() => expect(late).toBeGreaterThan((RATE * LONG_MS) / 2000 - STREAMS_MAX));
  expectTiming(() => expect(report.countLate(LONG_MS / 2, 'sent')).toBeLessThan(late / 2));
  expectTiming(() => expect(report.countLate(LONG_MS * 10)).toBe(0));
});

test('distinguishes its own stall from a slow service', async () => {
  const requests = [buildRequest('many')];
  const options = { port: service.ports.grpc, ratePerSecond: 100, requests };
  using load = await LoadClient.start({ ...options, durationMs: BLOCKED_MS + LONG_MS });
  await pause(LONG_MS / 2);
  blockFor(BLOCKED_MS);
  const report = await load.done;
  expect(report.summary().outcomes).toEqual({ OK: report.due });
  expect(report.summary().stalls.longestMs).toBeGreaterThan(BLOCKED_MS - 10);
  expect(report.countLate(BLOCKED_MS / 2)).toBeGreaterThan(0);
  expectTiming(() => expect(report.countLateExcludingStalls(BLOCKED_MS / 2)).toBe(0));
});

test('reports calls as lost when the service dies', async () => {
  await using ended = await startService({ files: FILES });
  using load = await LoadClient.start({
    port: ended.ports.grpc,
    ratePerSecond: RATE,
    durationMs: 60_000,
    requests: [buildRequest('many')],
  });
  await until(
    () => load.report.summary().outcomes.OK ?? 0,
    (answered) => answered > 0,
  );
  await ended.stop('SIGKILL');
  await until(
    () => load.report.summary().outcomes.lost ?? 0,
    (count) => count > 0,
  );
  load.stop();
  const { outcomes, due } = (await load.done).summary();
  const { OK = 0, lost = 0 } = outcomes;
  expect(lost).toBeGreaterThan(0);
  expect(OK + lost).toBe(due);
});

test('reports an error status as its own outcome', async () => {
  const invalidRequest = { domain: '', descriptors: [] };
  const options = { port: service.ports.grpc, ratePerSecond: 100, requests: [invalidRequest] };
  using load = await LoadClient.start({ ...options, durationMs: 100 });
  expect(Object.keys((await load.done).summary().outcomes)).toEqual(['status 2']);
});

test('sends only the calls that were due when stopped early', async () => {
  const options = {
    port: service.ports.grpc,
    ratePerSecond: RATE,
    requests: [buildRequest('many')],
  };
  using load = await LoadClient.start({ ...options, durationMs: 60_000 });
  await until(
    () => load.report.summary().outcomes.OK ?? 0,
    (answered) => answered > 10,
  );
  load.stop();
  const { outcomes, due } = (await load.done).summary();
  expect(outcomes).toEqual({ OK: due });
  expect(due).toBeLessThan(RATE * 60);
});

test('fails to start when nothing listens', async () => {
  const options = { port: await freePort(), ratePerSecond: 1, requests: [buildRequest('many')] };
  const start = LoadClient.start({ ...options, durationMs: 1000 });
  await expect(start).rejects.toThrow('ECONNREFUSED');
});

test('runs in its own thread, unblocked by the test and on the same clock', async () => {
  const requests = [buildRequest('many')];
  const options = { port: service.ports.grpc, ratePerSecond: RATE, requests };
  const nowhere = LoadThread.start({ ...options, port: await freePort(), durationMs: 1000 });
  await expect(nowhere).rejects.toThrow('ECONNREFUSED');
  // The second load reuses the first one's thread.
  for (const durationMs of [BLOCKED_MS, 60_000]) {
    const fromMs = performance.now();
    using load = await LoadThread.start({ ...options, durationMs });
    blockFor(BLOCKED_MS);
    const toMs = performance.now();
    await pause(LONG_MS / 4);
    load.stop();
    const report = await load.done;
    expect(report.summary().outcomes).toEqual({ OK: report.due });
    expect(report.due).toBeGreaterThan(0);
    // The thread starts its schedule some time after `start` resolves.
    expectTiming(() => expect(report.due).toBeGreaterThanOrEqual((RATE * BLOCKED_MS) / 2000));
    expect(report.due).toBeLessThan(RATE * 60);
    // A blocked generator would be BLOCKED_MS late. A busy machine causes less delay.
    expectTiming(() => expect(report.countLate(BLOCKED_MS * 0.9)).toBe(0));
    const { dueMs, answeredMs } = report.getResult(0);
    expect(dueMs).toBeGreaterThan(fromMs);
    expectTiming(() => expect(answeredMs).toBeLessThan(toMs));
  }
});
