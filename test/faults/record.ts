/** Appends the measurements of each long run to .cache/faults.jsonl, for docs/guides/high-availability.md. */
import { appendFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { LoadReport } from '../support/clients/load-report.ts';
import { type LoadResult, listAnswers } from './harness.ts';
import { computeLateShares } from './late-shares.ts';
import { PROFILE } from './profile.ts';

const FILE = fileURLToPath(new URL('../../.cache/faults.jsonl', import.meta.url));

export interface Row {
  readonly row: string;
  readonly deadlineMs: number;
  readonly recoveryMs: number | null;
}

/** Late calls this close together are assumed to share a cause. */
const BURST_GAP_MS = 20;

/** A cluster of late calls. Times are relative to the start of the load. */
interface Burst {
  readonly atMs: number;
  toMs: number;
  calls: number;
}

function findBursts(report: LoadReport, boundMs: number): Burst[] {
  const bursts: Burst[] = [];
  for (const { dueMs, answeredMs } of listAnswers(report)) {
    if (answeredMs - dueMs <= boundMs) continue;
    const atMs = Math.round(dueMs - report.startMs);
    const last = bursts.at(-1);
    if (last === undefined || atMs - last.toMs > BURST_GAP_MS) {
      bursts.push({ atMs, toMs: atMs, calls: 1 });
    } else {
      last.toMs = atMs;
      last.calls += 1;
    }
  }
  return bursts;
}

export function recordRow(
  { report, monitor }: LoadResult,
  { row, deadlineMs, recoveryMs }: Row,
): void {
  const { due, outcomes, degraded, fromDue, fromSent, stalls } = report.summary();
  const { overMs } = PROFILE.late[0] as { overMs: number };
  const line = {
    row,
    due,
    outcomes,
    degraded,
    fromDue,
    fromSent,
    late: report.countLate(deadlineMs + overMs),
    bursts: findBursts(report, deadlineMs + overMs),
    lateBesideStalls: report.countLateExcludingStalls(deadlineMs + overMs),
    shares: PROFILE.late.map((bound) => computeLateShares(report, deadlineMs, bound.overMs)),
    stalls,
    ownStalls: monitor.last.sum('weir_event_loop_stalls_total'),
    recoveryMs,
    local: monitor.local,
    lostHits: monitor.last.sum('weir_redis_lost_hits_total'),
    memory: monitor.memory,
  };
  appendFileSync(FILE, `${JSON.stringify(line)}\n`);
}
