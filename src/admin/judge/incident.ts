/**
 * Makes one incident one notification. The harm of a cut comes and goes with the traffic, so its verdict is held until
 * an edit or an override in the domain may have repaired it, or a day passes without harm. Harm without a change is not
 * held, because only the end of its rejections shows that it was repaired.
 */
import { ENDED_SIZE, INCIDENT_MS, type Incident } from '../../core/counting/limit-history.ts';
import { PROPAGATION_MS_MAX } from '../../core/limits-edit.ts';
import type { DurationMs, WallMs } from '../../core/time.ts';
import type { Doubt } from './doubts.ts';
import type { Verdict } from './verdict.ts';

/** The alerts wait this long too. A shorter verdict has notified nobody, and holding it would. */
const CONFIRMATION_MS: DurationMs = 120_000;

/** Since when one replica has found harm by a change without a break, and as severe. */
export interface Streak {
  readonly sinceMs: WallMs;
  readonly isPage: boolean;
}

export interface IncidentState {
  readonly incident: Incident | undefined;
  readonly streak: Streak | undefined;
}

export interface LimitState {
  /** See `LimitFacts.version`. */
  readonly version: string;
  /** The time of the domain's last edit, or of its latest active override. */
  readonly changedMs: WallMs;
}

export interface IncidentStep extends IncidentState {
  /** The verdicts to report, the worst first. A ticket stays open beside a page until that page is held too. */
  readonly verdicts: readonly Verdict[];
}

/** The result's `incident` is a new object only if it must be stored. */
export function holdVerdict(
  state: IncidentState,
  found: Verdict | null,
  limit: LimitState,
  now: WallMs,
): IncidentStep {
  const open = isOpen(state.incident, limit, now) ? state.incident : undefined;
  if (open !== undefined && rank(open) > rank(found))
    return { verdicts: [toLull(open)], incident: open, streak: undefined };
  if (found === null) return { verdicts: [], incident: undefined, streak: undefined };

  const isContinued = open !== undefined && rank(open) === rank(found);
  const verdicts = open === undefined || isContinued ? [found] : [found, toLull(open)];
  if (found.cause !== 'change') return { verdicts, incident: open, streak: undefined };

  const { ratio, doubt, lastMs } = found;
  const isPage = doubt === undefined;
  const streak = state.streak?.isPage === isPage ? state.streak : { sinceMs: now, isPage };
  const isDue = isContinued
    ? lastMs > open.seenMs
    : now - streak.sinceMs >= CONFIRMATION_MS && lastMs >= limit.changedMs;
  if (!isDue) return { verdicts, incident: open, streak };
  const incident = { size: limit.version, seenMs: lastMs, ratio, ...(doubt && { doubt }) };
  return { verdicts: [found], incident, streak };
}

/**
 * Returns the end to store if a change has followed the incident, and otherwise undefined. Without it, the incident would
 * be open again once the override that ended it is gone.
 */
export function endIncident(
  incident: Incident | undefined,
  { version, changedMs }: LimitState,
): Incident | undefined {
  if (incident === undefined) return undefined;
  const { size, seenMs, replacedSize } = incident;
  // A repair that keeps the limit's size leaves the earlier harm in the judged minutes, and replicas that load it late add more.
  const settling = { size: ENDED_SIZE, seenMs: changedMs + PROPAGATION_MS_MAX, ratio: 0 };
  if (size === ENDED_SIZE) {
    const isSecondTry = settling.seenMs > seenMs && changedMs < seenMs + PROPAGATION_MS_MAX;
    return isSecondTry && replacedSize === undefined ? settling : undefined;
  }
  if (seenMs >= changedMs) return undefined;
  return size === version ? settling : { ...settling, seenMs: changedMs, replacedSize: size };
}

function toLull({ ratio, doubt }: Incident): Verdict {
  return { cause: 'lull', ratio, doubt: doubt as Doubt | undefined };
}

function isOpen(incident: Incident | undefined, limit: LimitState, now: WallMs): boolean {
  if (incident?.size !== limit.version) return false;
  return incident.seenMs >= limit.changedMs && now - incident.seenMs < INCIDENT_MS;
}

/** A page outranks a ticket, which outranks no harm. */
function rank(harm: Verdict | Incident | null): number {
  if (harm === null) return 0;
  return harm.doubt === undefined ? 2 : 1;
}
