/**
 * Tells harm from a coincidence: users who leave while an attack is being rejected. Both have fewer allowed requests and
 * more rejected ones. But a wrong limit turns the former into the latter, so its two changes happen at the same time.
 */
import { STEP_MS, type Traffic } from './old-history.ts';

/** The rejections began after the last minute that had less than this fraction of their rise. */
const ONSET_RATIO = 0.1;
/** An attack's first requests are allowed, so the traffic before it is the lowest in this many earlier steps. */
const LEAD_STEPS = 60_000 / STEP_MS;
/** A smaller fall since the rejections began means that the users had left before. */
const FALL_RATIO_MIN = 0.2;

/**
 * `minutes` holds the minutes that end at each step, newest first. `computeNoise` returns the largest change of a rate
 * that chance explains.
 */
export function isCoincidence(
  minutes: readonly Traffic[],
  usual: Traffic,
  computeNoise: (rate: number) => number,
): boolean {
  const [now] = minutes;
  if (now === undefined) return false;
  const rise = now.rejected - usual.rejected;
  // Either the rejections are the usual ones, or the traffic is too sparse to show when they began.
  if (rise <= computeNoise(now.rejected)) return rise < usual.rejected;
  const floor = usual.rejected + Math.max(ONSET_RATIO * rise, computeNoise(usual.rejected));
  const onset = minutes.findIndex(({ rejected }) => rejected <= floor);
  if (onset === -1) return false;
  const sinceLead = minutes.slice(0, onset + LEAD_STEPS + 1);
  const before = Math.min(...sinceLead.slice(onset).map(({ allowed }) => allowed));
  const fall = before - now.allowed;
  if (fall <= FALL_RATIO_MIN * Math.max(before, usual.allowed) + computeNoise(before)) return true;
  // The attack came first if its rejections were nearly complete while half of the fall was still to come.
  const margin = Math.max(fall / 4, Math.min(rise / 4, computeNoise(now.rejected)));
  return sinceLead.some(
    ({ allowed, rejected }) => allowed > now.allowed + fall / 2 && rejected > now.rejected - margin,
  );
}
