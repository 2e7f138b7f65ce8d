/** `weir usage --accept`: which notes pass `--strict`, and up to how many hits. */

import { formatCount, formatInteger } from '../../core/format-count.ts';
import { USAGE_NOTES, type UsageNote } from '../../core/usage-notes.ts';
import type { UsageSummary } from '../../customers/csv/usage-table.ts';
import { UsageError } from '../errors.ts';

/** The most hits that each note may concern. Infinity also accepts an unknown number. */
export type AcceptedNotes = ReadonlyMap<string, number>;

/** An ordinary month has timeouts and hang-ups, which Envoy's defaults bill correctly, so these notes fail only above a bound. */
const ROUTINE_NOTES: readonly UsageNote[] = ['unread_responses', 'canceled_hits'];

/** Parses lists such as `estimated_costs,data_loss=100`. Throws a UsageError if one is invalid. */
export function parseAcceptedNotes(lists: readonly string[]): AcceptedNotes {
  const accepted = new Map<string, number>();
  for (const text of lists.flatMap((list) => list.split(','))) {
    const [note = '', bound] = text.split(/=(.*)/s);
    if (!Object.hasOwn(USAGE_NOTES, note))
      throw new UsageError(
        `invalid --accept '${text}': expected one of ${Object.keys(USAGE_NOTES).join(', ')}`,
      );
    if (bound !== undefined && !/^\d{1,15}$/.test(bound))
      throw new UsageError(
        `invalid --accept '${text}': expected a number of hits, as in ${note}=100`,
      );
    const maxHits = Number(bound ?? Infinity);
    if (accepted.has(note) && accepted.get(note) !== maxHits)
      throw new UsageError(
        `invalid --accept '${text}': ${note} is already listed with a different bound. List it once`,
      );
    accepted.set(note, maxHits);
  }
  return new Map([...ROUTINE_NOTES.map((note) => [note, Infinity] as const), ...accepted]);
}

/** Returns why the notes fail `--strict` and how to accept them, or null if they pass. */
export function explainStrictFailure(
  summary: UsageSummary,
  accepted: AcceptedNotes,
): string | null {
  const failures = summary.listNotes().flatMap((note) => {
    const [hits, bound] = [summary.countHits(note), accepted.get(note)];
    if (bound !== undefined && hits <= bound) return [];
    const size = hits === Infinity ? 'an unknown number of hits' : formatCount(hits, 'hit');
    return {
      cause:
        bound === undefined
          ? note
          : `${note} (${size}, but at most ${formatInteger(bound)} are accepted)`,
      option: hits === Infinity ? note : `${note}=${hits}`,
    };
  });
  if (failures.length === 0) return null;
  const causes = failures.map(({ cause }) => cause).join(', ');
  const options = failures.map(({ option }) => option).join();
  return `--strict failed because of ${causes}. To use the listing anyway, add --accept ${options}`;
}
