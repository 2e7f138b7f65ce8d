/**
 * What the fleet remembers about one domain, and how a replica adds its edits. These functions are pure.
 *
 * Invariants of a stored record:
 *
 * 1. Each edit is recorded once, however many replicas load it. The first replica to write it gives it its ID and its
 *    time. The others find that twin by its fingerprint, within PROPAGATION_MS_MAX (`selectUnrecorded`).
 * 2. A recorded edit stands for at most one transition of each replica. So A, B, A, B is three edits.
 * 3. Edits are in the order of their writes, which compare and set the whole record. Their times may be out of order.
 * 4. `fingerprint` is that of the last transition written. A transition without an effect changes only that field, so the
 *    last edit may have another fingerprint.
 * 5. A limit's `previous` is the size that clients relied on, and never a brief raise (`carryBaselines`). Carrying the
 *    baselines again changes nothing.
 * 6. Trimming keeps each limit's last change of the week, and each earlier one from a larger size, until the record is
 *    full. It then drops the oldest edits (`trimEdits`).
 * 7. A replica is judged only by the edits that led to its own limits (`selectEditsUpTo`).
 *
 * If Redis loses the record or its end, the next replica to publish restores its own copy (edit-publisher.ts).
 */
import type { EditSummary } from '../../config/edits/summarize-edit.ts';
import { computeShortfall } from '../../core/limit-size.ts';
import {
  BRIEF_RAISE_MS,
  EDIT_RETENTION_MS,
  type EditedLimit,
  type LimitsEdit,
  PROPAGATION_MS_MAX,
} from '../../core/limits-edit.ts';
import type { WallMs } from '../../core/time.ts';

/** Of earlier edits, a record keeps only each limit's last change, and those from a larger size. */
const WHOLE_EDITS_MAX = 10;
/** The oldest edits are dropped beyond this length of JSON. The change of one limit takes about 300 characters. */
const EDITS_LENGTH_MAX = 32_000;

/** Later releases read this JSON, so never rename or remove a field. */
export interface DomainRecord {
  /** Identifies the latest limits. It is '' if the domain was removed. */
  readonly fingerprint: string;
  /** Oldest first. */
  readonly edits: readonly RecordedEdit[];
}

export interface RecordedEdit extends LimitsEdit {
  readonly id: string;
}

/** A new version of a domain's limits at one replica. */
export interface Transition {
  /** Becomes the edit's ID if this replica is the first to record it. */
  readonly id: string;
  readonly domain: string;
  readonly fingerprint: string;
  readonly atMs: WallMs;
  /** Null if the limits have the same effect as before. */
  readonly summary: EditSummary | null;
  /** The replica started with this version. */
  readonly isStart?: true;
}

export function toEdit({ id, domain, atMs, fingerprint, summary }: Transition): RecordedEdit {
  const { limits = [], blocklistChanges } = summary ?? {};
  return { id, domain, atMs, fingerprint, limits, ...(blocklistChanges && { blocklistChanges }) };
}

/**
 * Returns the transitions that the record lacks. `seen` has the edits that this replica has already gone through, which
 * cannot stand for a later transition. Versions before the last one that the record has were skipped by the fleet.
 */
export function selectUnrecorded(
  { fingerprint, edits }: DomainRecord,
  transitions: readonly Transition[],
  seen: ReadonlySet<string>,
): { unrecorded: Transition[]; twins: string[] } {
  const twins: string[] = [];
  let unrecorded: Transition[] = [];
  for (const transition of transitions) {
    const twin = edits.find(
      (edit) => !seen.has(edit.id) && !twins.includes(edit.id) && isSame(edit, transition),
    );
    const latest = unrecorded.at(-1)?.fingerprint ?? fingerprint;
    if (twin !== undefined) {
      twins.push(twin.id);
      unrecorded = [];
    } else if (latest !== transition.fingerprint) unrecorded.push(transition);
  }
  return { unrecorded, twins };
}

function isSame(edit: RecordedEdit, { fingerprint, atMs }: Transition): boolean {
  return edit.fingerprint === fingerprint && Math.abs(edit.atMs - atMs) < PROPAGATION_MS_MAX;
}

/**
 * Lets a change inherit from the one before it. The end of a brief raise gets the size before that raise, so that a revert
 * is not a cut. A change that leaves reduced plans as they are gets their factor, so that the watch over them continues.
 */
export function carryBaselines(edits: readonly RecordedEdit[]): RecordedEdit[] {
  const latest = new Map<string, EditedLimit & { readonly atMs: WallMs }>();
  return edits.map((edit) => {
    const limits = edit.limits.map(({ hasSamePlans, ...limit }) => {
      const earlier = latest.get(limit.rule);
      if (earlier === undefined || !hasOwnPrevious(limit)) return limit;
      const { previous, planFactor, removedPlans, atMs } = earlier;
      const isBrief = previous !== null && edit.atMs - atMs < BRIEF_RAISE_MS;
      return {
        ...limit,
        ...(isBrief && computeShortfall(limit.previous, previous) > 1 && { previous }),
        ...(hasSamePlans && planFactor !== undefined && { planFactor }),
        ...(hasSamePlans && removedPlans !== undefined && { removedPlans }),
      };
    });
    for (const limit of limits.filter(hasOwnPrevious))
      latest.set(limit.rule, { ...limit, atMs: edit.atMs });
    return { ...edit, limits };
  });
}

/** Otherwise `previous` is the size of another limit, which the requests matched before. */
function hasOwnPrevious({ predecessor, splitFrom }: EditedLimit): boolean {
  return predecessor === undefined && splitFrom === undefined;
}

/** Returns the edits that are worth keeping, oldest first. The newest one is kept whatever its size. */
export function trimEdits(edits: readonly RecordedEdit[], now: WallMs): RecordedEdit[] {
  const kept: RecordedEdit[] = [];
  const changedLater = new Map<string, EditedLimit['previous']>();
  const isNeeded = ({ rule, previous }: EditedLimit): boolean => {
    const later = changedLater.get(rule);
    return later === undefined || (later !== null && computeShortfall(previous, later) > 1);
  };
  const listedLater = new Set<string>();
  let length = 0;
  for (const edit of carryBaselines(edits).toReversed()) {
    const isWhole = kept.length < WHOLE_EDITS_MAX;
    const limits = edit.limits.filter((limit) => isWhole || isNeeded(limit));
    for (const { rule, previous } of limits.filter(isNeeded)) changedLater.set(rule, previous);
    const lists = edit.blocklistChanges?.filter(({ rule }) => !listedLater.has(rule)) ?? [];
    for (const { rule } of lists) listedLater.add(rule);
    const isOutdated = !isWhole && limits.length + lists.length === 0;
    if (now - edit.atMs >= EDIT_RETENTION_MS || isOutdated) continue;
    const trimmed = { ...edit, limits };
    length += JSON.stringify(trimmed).length;
    if (kept.length > 0 && length > EDITS_LENGTH_MAX) break;
    kept.push(trimmed);
  }
  return kept.reverse();
}

/** Returns the edits that led to a version. An old pod in a rollout has gone through none of the later ones. */
export function selectEditsUpTo(record: DomainRecord, fingerprint: string): RecordedEdit[] {
  const { edits } = record;
  if (record.fingerprint === fingerprint) return [...edits];
  return edits.slice(0, edits.findLastIndex((edit) => edit.fingerprint === fingerprint) + 1);
}
