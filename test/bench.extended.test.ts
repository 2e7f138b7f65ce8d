/** Runs short rounds of the benchmark's rows, and checks their results, never their timings. */
import { describe, expect, test } from 'vitest';
import { recordHeaders } from './bench/envoy-headers.ts';
import { measureLoads, type Session } from './bench/measure.ts';
import { FLOOR, type Programs } from './bench/programs.ts';
import { LOAD_ROWS, type Results, readMedian, SURGE_ROWS, TYPICAL_ROWS } from './bench/rows.ts';
import { parsePeer } from './bench/running-peer.ts';
import { measureSurges } from './bench/surge.ts';
import { formatLimits } from './bench/traffic.ts';
import { measureTypical } from './bench/typical.ts';
import { describeWithEnvoy } from './support/programs.ts';
import { SERVICE_MAIN, startService } from './support/service.ts';

describe('a row', { skip: process.platform !== 'linux' }, () => {
  const command = [process.execPath, SERVICE_MAIN];

  async function measure(
    id: string,
    programs: Programs,
    peer?: string,
    headers?: Session['headers'],
  ) {
    const results: Results = {};
    const failures: string[] = [];
    const rows = LOAD_ROWS.filter((row) => row.id === id);
    await measureLoads(rows, {
      programs,
      ...(headers && { headers }),
      runningPeer: peer === undefined ? undefined : parsePeer(peer),
      rounds: 1,
      roundMs: 20,
      values: 100,
      onResults: (finished) => Object.assign(results, finished),
      onFailure: (message) => failures.push(message),
    });
    return { columns: results[id], failures };
  }

  test('counts only what Redis counted, and survives a column that fails', async () => {
    const { columns, failures } = await measure('saturation', {
      // This service responds to every call, but counts in memory.
      baseline: { command, env: { BACKEND_TYPE: 'memory' } },
      weir: { command },
    });
    const [round] = columns?.['weir'] ?? [];
    expect(round?.uncounted).toBe(0);
    for (const figure of ['serviceUs', 'redisUs', 'p99Ms', 'redisNetBytes'] as const)
      expect(round?.[figure], figure).toBeGreaterThan(0);
    expect(columns?.['baseline']).toEqual([]);
    expect(failures[0]).toMatch(
      /^row saturation, column baseline: .* counted none of \d+ requests/,
    );
  });

  test('counts the over-limit calls that each kind of surge lets through', async () => {
    const results: Results = {};
    await measureSurges(
      SURGE_ROWS.filter(({ tracing }) => tracing === 'plain'),
      {
        // The baseline responds in time, but rejects nothing.
        programs: { weir: { command }, baseline: { command, env: { SHADOW_MODE: 'true' } } },
        rounds: 1,
        roundMs: 10,
        values: 100,
        onResults: (finished) => Object.assign(results, finished),
        onFailure: expect.unreachable,
      },
    );
    for (const row of ['surge-new', 'surge-first', 'surge-return', 'overload'])
      expect(readMedian(results, row, 'baseline', 'letThroughPercent'), row).toBe(100);
    expect(readMedian(results, 'surge-new', 'weir', 'letThroughPercent')).toBeLessThan(100);
  });

  describeWithEnvoy('with recorded headers', (envoyPath) => {
    test.each(['b3', 'traceparent'] as const)('replays the %s calls of Envoy', async (tracing) => {
      const blocks = await recordHeaders(envoyPath, tracing);
      expect(new Set(blocks.cycle.map(String)).size).toBe(blocks.cycle.length);
      // A short cycle repeats often, and ends with the block that empties the HPACK table.
      const cycle = [...blocks.cycle.slice(0, 45), ...blocks.cycle.slice(-1)];
      const headers = new Map([[tracing, { ...blocks, cycle }]]);
      const { columns, failures } = await measure(
        tracing,
        { weir: { command } },
        undefined,
        headers,
      );
      expect(failures).toEqual([]);
      expect(columns?.['weir']).toMatchObject([{ uncounted: 0 }]);
    });
  });

  test.each(['2000', 'mesh'])('%s runs at a fixed rate', async (row) => {
    const { columns, failures } = await measure(row, { floor: FLOOR });
    expect(failures).toEqual([]);
    expect(columns?.['floor']).toMatchObject([{ uncounted: 0 }]);
  });

  test.each(['token-bucket', 'all-or-nothing', 'customer-guide', 'json'])(
    'counts the requests of %s',
    async (row) => {
      const { columns, failures } = await measure(row, { weir: { command } });
      expect(failures).toEqual([]);
      expect(columns?.['weir']).toMatchObject([{ uncounted: 0 }]);
    },
  );

  test('rejects 1% of the calls to a typical replica', async () => {
    const results: Results = {};
    await measureTypical(TYPICAL_ROWS.slice(-1), {
      programs: { weir: { command, env: { REDIS_TIMEOUT: '5s', GRPC_OVERLOAD_CONTROL: 'false' } } },
      rounds: 1,
      roundMs: 12.5,
      values: 0,
      onResults: (finished) => Object.assign(results, finished),
      onFailure: expect.unreachable,
    });
    const [round] = results['typical-200']?.['weir'] ?? [];
    expect(round).toMatchObject({ rejectedPercent: 1, uncounted: 0 });
    for (const figure of ['totalUs', 'writtenBytesPerSecond', 'stallMs'] as const)
      expect(round?.[figure], figure).toBeGreaterThan(0);
  });

  test('measures a running peer', async () => {
    await using peer = await startService({ files: { 'limits.yaml': formatLimits() } });
    const address = `127.0.0.1:${peer.ports.grpc},${peer.child.pid}`;
    const { columns, failures } = await measure('2000', {}, address);
    expect(failures).toEqual([]);
    expect(columns?.['running']).toMatchObject([{ uncounted: 0 }]);
    expect(columns?.['running']?.[0]?.serviceUs).toBeGreaterThan(0);
  });

  test('prints the limits that a running peer lacks', async () => {
    const files = { 'limits.yaml': formatLimits().replace('checkout', 'shop') };
    await using peer = await startService({ files });
    const { columns, failures } = await measure('2000', {}, `127.0.0.1:${peer.ports.grpc}`);
    expect(columns?.['running']).toEqual([]);
    expect(failures[0]).toContain(formatLimits());
  });
});
