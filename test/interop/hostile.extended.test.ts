/**
 * Runs hostile clients against the real service while a well-behaved client calls at a fixed rate. That client must get
 * every response with acceptable latency, and the service's memory must stay bounded.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Child } from '../support/child.ts';
import { LoadClient } from '../support/clients/load-client.ts';
import type { LoadReport } from '../support/clients/load-report.ts';
import { TIMING_RETRY } from '../support/runner/timing-error.ts';
import { type Service, startService } from '../support/service.ts';
import { expectTiming } from '../support/timing.ts';
import type { AttackerSignal } from './attacker.ts';
import { ATTACKS, type Attack } from './attacks.ts';

const UNDER_WAY: AttackerSignal = 'under way';
const ATTACKER = fileURLToPath(new URL('attacker.ts', import.meta.url));
const LIMITS = `
domain: interop
descriptors:
  - { key: neighbour, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
  - { key: attacker, rate_limit: { unit: year, requests_per_unit: 4000000000 } }
`;

const RATE_PER_SECOND = 500;
const ATTACK_MS = 1000;
/** An attacked service is always busy, so the scheduler gives it less priority. */
const SLOWER_BY_MAX = 20;
/** The lower bound of the latency budget, which covers a few busy event loop iterations. */
const P99_MS_MIN = 60;
/** A higher latency means that the service stalled. */
const P99_MS_MAX = 250;
/** More than usual, because each attempt measures p99 latency for only 1 s. */
const RETRIES = 5;
/** Relative to the memory before all attacks. 128 MiB of partial requests may be held twice. */
const GROWTH_BYTES_MAX = 400 * 1024 * 1024;
const SAMPLE_MS = 50;
const START_MS_MAX = 60_000;

interface Round {
  readonly attacked: LoadReport;
  /** The same load, run concurrently against a service that is not attacked. */
  readonly control: LoadReport;
  readonly peakBytes: number;
}

const rows: string[] = [];
let service: Service;
let controlService: Service;
let bytesBefore = 0;

async function runNormalLoad({ ports }: Service): Promise<LoadReport> {
  using client = await LoadClient.start({
    port: ports.grpc,
    ratePerSecond: RATE_PER_SECOND,
    durationMs: ATTACK_MS,
    connections: 2,
    requests: Array.from({ length: 50 }, (_, i) => ({
      domain: 'interop',
      descriptors: [{ entries: [{ key: 'neighbour', value: `n-${i}` }] }],
    })),
  });
  return await client.done;
}

/** Returns 0 if /proc is unavailable. */
function residentBytes(): number {
  try {
    const status = readFileSync(`/proc/${service.child.pid}/status`, 'utf8');
    return Number(/VmRSS:\s+(\d+)/.exec(status)?.[1] ?? 0) * 1024;
  } catch {
    return 0;
  }
}

async function attack({ name }: Attack): Promise<Round> {
  const command = [process.execPath, ATTACKER, name, String(service.ports.grpc)];
  const child = new Child({ command, env: process.env });
  await child.ready(() => Promise.resolve(child.output.includes(UNDER_WAY)));
  let peakBytes = 0;
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, residentBytes());
  }, SAMPLE_MS);
  const reports = await Promise.all([runNormalLoad(service), runNormalLoad(controlService)]);
  clearInterval(sampler);
  await child.stop('SIGKILL');
  return { attacked: reports[0], control: reports[1], peakBytes };
}

/** Describes the latency violation, or returns '' if there is none. */
function checkLatency({ attacked, control }: Round): string {
  const controlMs = control.summary().fromDue.p99;
  const boundMs = Math.min(Math.max(SLOWER_BY_MAX * controlMs, P99_MS_MIN), P99_MS_MAX);
  const lateMax = attacked.due / 100;
  // Stalls of the test process are not the service's fault.
  const late = attacked.countLateExcludingStalls(boundMs);
  if (late <= lateMax) return '';
  return `${late} of ${attacked.due} calls took longer than ${boundMs.toFixed(0)} ms`;
}

beforeAll(async () => {
  service = await startService({ files: { 'interop.yaml': LIMITS } });
  controlService = await startService({ files: { 'interop.yaml': LIMITS } });
  // Warms up the JIT compiler.
  await Promise.all([runNormalLoad(service), runNormalLoad(controlService)]);
  bytesBefore = residentBytes();
}, START_MS_MAX);

afterAll(async () => {
  await service[Symbol.asyncDispose]();
  await controlService[Symbol.asyncDispose]();
  const before = `${Math.round(bytesBefore / 2 ** 20)} MiB before`;
  if (process.env['INTEROP'] === 'all') process.stderr.write(`${before}\n${rows.join('\n')}\n`);
});

/** Formats one row of the table that `INTEROP=all` prints. */
function formatRow({ name }: Attack, { attacked, control, peakBytes }: Round): string {
  const [under, without] = [attacked.summary().fromDue, control.summary().fromDue];
  const times = [without.p50, without.p99, under.p50, under.p99].map((ms) => ms.toFixed(1));
  return `| ${name} | ${times.join(' | ')} | ${Math.round(peakBytes / 2 ** 20)} |`;
}

describe('a well-behaved client during an attack', () => {
  test.each(ATTACKS)(
    'gets every response in time: $name',
    { retry: { ...TIMING_RETRY, count: RETRIES } },
    async (plan) => {
      const round = await attack(plan);
      rows.push(formatRow(plan, round));
      expect(round.attacked.summary().outcomes).toEqual({ OK: round.attacked.due });
      expect(round.peakBytes - bytesBefore).toBeLessThan(GROWTH_BYTES_MAX);
      expectTiming(() => expect(checkLatency(round)).toBe(''));
      // All resources must be released after the attack.
      for (const gauge of ['connections', 'calls', 'assembly_bytes']) {
        await service.waitForMetric(`weir_grpc_${gauge}`, 0);
      }
    },
  );
});
