/** Polls the state of all replicas, whichever view is open, and derives their health. */

import { timestampMs } from '@bufbuild/protobuf/wkt';
import { createContext } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { formatCount } from '../core/format-count.ts';
import type {
  GetStatusResponse,
  GetTopResponse,
  Notice,
  Replica,
} from '../gen/weir/admin/v1/admin_pb.ts';
import { adminApi, describeError, trafficApi } from './api.ts';
import { formatClock } from './format.ts';
import { REFRESH_MS, usePoll } from './polling.ts';
import { useSession } from './session.ts';

/** Data is stale after this long without a response, even if no call has failed yet. */
const STALE_AFTER_MS = 8000;
const CHART_SPAN_MS = 3_600_000;
/** The history ends over a minute ago. Over a longer time without samples, the line is interrupted. */
const CHART_GAP_MS = 150_000;
const MINUTE_SECONDS = 60;

/** Requests per second, in the minute up to `atMs`. Null marks a gap in the data. */
export interface Sample {
  readonly atMs: number;
  readonly allowed: number | null;
  readonly rejected: number | null;
}

export interface Snapshot {
  readonly atMs: number;
  readonly status: GetStatusResponse;
  readonly top: GetTopResponse;
  readonly samples: readonly Sample[];
}

export interface Health {
  readonly level: 'connecting' | 'healthy' | 'paused' | 'warning' | 'critical' | 'stale';
  readonly title: string;
  readonly notices: readonly (Pick<Notice, 'text' | 'runbook'> &
    Partial<Pick<Notice, 'kind' | 'severity' | 'commands'>>)[];
}

/** The fleet is all replicas of this Weir deployment. */
export interface Fleet {
  readonly snapshot: Snapshot | undefined;
  readonly health: Health;
}

/** Tells dialogs that Redis is unavailable. */
export const RedisOutageContext = createContext(false);

export function useFleet(): Fleet {
  const { isPollingPaused } = useSession();
  const samples = useRef<readonly Sample[]>([]);
  const [isResponseOverdue, setResponseOverdue] = useState(false);
  const { data: snapshot, error } = usePoll(async (signal): Promise<Snapshot> => {
    // The history fills the charts at first, and again after the tab was hidden or paused.
    const hasGap = Date.now() - (samples.current.at(-1)?.atMs ?? 0) > 1000 * MINUTE_SECONDS;
    const [status, top, past] = await Promise.all([
      adminApi.getStatus({}, { signal }),
      adminApi.getTop({}, { signal }),
      hasGap ? fetchPastSamples(signal) : [],
    ]);
    const atMs = Date.now();
    samples.current = addSample(past.length > 0 ? past : samples.current, atMs, status.replicas);
    return { atMs, status, top, samples: samples.current };
  }, []);
  useEffect(() => {
    let timer = 0;
    // A hidden or paused tab does not poll, so the timer starts only when polling resumes.
    const restartStaleTimer = (): void => {
      clearTimeout(timer);
      setResponseOverdue(false);
      if (!isPollingPaused && !document.hidden)
        timer = window.setTimeout(() => setResponseOverdue(true), STALE_AFTER_MS);
    };
    restartStaleTimer();
    document.addEventListener('visibilitychange', restartStaleTimer);
    return () => {
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', restartStaleTimer);
    };
  }, [snapshot, isPollingPaused]);
  const dataTimeText =
    snapshot === undefined ? '' : `The figures are from ${formatClock(snapshot.atMs)}.`;
  if (error !== undefined || isResponseOverdue) {
    const text = `${error === undefined ? 'Weir did not respond.' : describeError(error)} ${dataTimeText} Retrying every ${REFRESH_MS / 1000} seconds.`;
    return {
      snapshot,
      health: { level: 'stale', title: 'Connection lost', notices: [{ text, runbook: 'gone' }] },
    };
  }
  if (snapshot === undefined)
    return { snapshot, health: { level: 'connecting', title: 'Measuring…', notices: [] } };
  const health = assessHealth(snapshot);
  if (!isPollingPaused) return { snapshot, health };
  return {
    snapshot,
    health: {
      level: 'paused',
      title: 'Paused',
      notices: [{ text: dataTimeText, runbook: '' }, ...health.notices],
    },
  };
}

function assessHealth({ status, top }: Snapshot): Health {
  const notices = [...status.notices, ...status.advisories];
  // `notHeard` is the Redis error that keeps the other replicas' reports from arriving.
  if (top.notHeard !== '') return { level: 'critical', title: 'Redis is unavailable', notices };
  if (notices.length === 0) return { level: 'healthy', title: 'Healthy', notices };
  return notices.some(({ severity }) => severity === 'critical')
    ? { level: 'critical', title: 'Critical', notices }
    : { level: 'warning', title: formatCount(notices.length, 'problem'), notices };
}

export function sumRates(replicas: readonly Replica[]): { requests: number; rejected: number } {
  return {
    requests: replicas.reduce((sum, replica) => sum + replica.requestsPerSecond, 0),
    rejected: replicas.reduce((sum, replica) => sum + replica.refusedPerSecond, 0),
  };
}

/** Returns none if the call fails, because the console must work without the history. */
async function fetchPastSamples(signal: AbortSignal): Promise<Sample[]> {
  const { minutes, now } = await trafficApi
    .getRequestHistory({}, { signal })
    .catch(() => ({ minutes: [], now: undefined }));
  // The browser's clock dates the later samples, and may differ from the replica's.
  const offsetMs = now === undefined ? 0 : Date.now() - timestampMs(now);
  return minutes.map(({ start, allowed, rejected }) => ({
    atMs: (start === undefined ? 0 : timestampMs(start)) + 1000 * MINUTE_SECONDS + offsetMs,
    allowed: allowed / MINUTE_SECONDS,
    rejected: rejected / MINUTE_SECONDS,
  }));
}

function addSample(
  samples: readonly Sample[],
  atMs: number,
  replicas: readonly Replica[],
): Sample[] {
  const { requests, rejected } = sumRates(replicas);
  const recent = samples.filter((sample) => sample.atMs > atMs - CHART_SPAN_MS);
  const lastMs = recent.at(-1)?.atMs ?? atMs;
  if (atMs - lastMs > CHART_GAP_MS)
    recent.push({ atMs: lastMs + 1, allowed: null, rejected: null });
  return [...recent, { atMs, allowed: Math.max(0, requests - rejected), rejected }];
}
