/**
 * Warns about a name in `replaces` that no limit has, but that resembles one. Other unknown names get no warning,
 * because they may be left over from a removed limit, or belong to a file that is not being checked.
 */
import type { ParsedLimits } from '../../config/parsed-limits.ts';
import type { Position, Problem } from '../../config/problem.ts';
import { editDistance } from '../../core/edit-distance.ts';
import { type LimitConfig, listLimits } from '../../core/rules/limits-file.ts';

/** Each unknown name is compared with many of its domain's names. Later names are not checked. */
const COMPARISONS_MAX = 50_000;
/** The time of one comparison is quadratic in this length. */
const NAME_LENGTH_MAX = 100;
/** In a shorter word, one different letter makes another word. */
const TYPO_LENGTH_MIN = 4;

interface LocatedLimit {
  readonly limit: LimitConfig;
  readonly parsed: ParsedLimits;
  readonly topLevelIndex: number;
}

/** `files` must be valid. Each warning points at the limit's top-level descriptor. */
export function findMisspelledReplaces(files: readonly ParsedLimits[]): Problem[] {
  return [...Map.groupBy(files, ({ domain }) => domain ?? '').values()].flatMap((group) => [
    ...checkDomain(group.flatMap(locateLimits)),
  ]);
}

function locateLimits(parsed: ParsedLimits): LocatedLimit[] {
  let topLevelIndex = -1;
  return (parsed.config?.descriptors ?? []).flatMap((descriptor) => {
    if (descriptor.depth === 0) topLevelIndex += 1;
    return listLimits(descriptor).map((limit) => ({ limit, parsed, topLevelIndex }));
  });
}

function* checkDomain(limits: readonly LocatedLimit[]): Generator<Problem> {
  const names = new Set(limits.map(({ limit }) => limit.name));
  const byNumbers = Map.groupBy([...names], extractNumbers);
  let comparisons = 0;
  for (const { limit, parsed, topLevelIndex } of limits) {
    for (const unknown of limit.replaces) {
      if (names.has(unknown) || unknown.length > NAME_LENGTH_MAX) continue;
      if (comparisons > COMPARISONS_MAX) return;
      const candidates = byNumbers.get(extractNumbers(unknown)) ?? [];
      comparisons += candidates.length;
      const meant = candidates.find(
        (name) => name !== limit.name && !limit.replaces.includes(name) && isTypo(unknown, name),
      );
      if (meant === undefined) continue;
      yield {
        file: parsed.file,
        ...(parsed.topLevelPositions[topLevelIndex] as Position),
        path: `descriptors[${topLevelIndex}]`,
        message: `'${unknown}' in replaces has no effect because no limit has that name. Did you mean '${meant}'?`,
        reference: '',
        severity: 'warning',
        stage: 'rules',
      };
    }
  }
}

/** Names with different numbers are members of a series, such as `tier-1` and `tier-3`. */
function extractNumbers(name: string): string {
  return name.match(/\d+/g)?.join() ?? '';
}

function splitWords(name: string): string[] {
  return name.split(/[-_. ]+|(?<=[a-z])(?=[A-Z])/).map((word) => word.toLowerCase());
}

/** Apart from case and separators, a typo is one edit. It is not a different short word, as in `tier-a` and `tier-b`. */
function isTypo(unknown: string, name: string): boolean {
  const [written, meant] = [splitWords(unknown), splitWords(name)];
  const [a, b] = [written.join(''), meant.join('')];
  if (a === b) return name !== '';
  if (Math.abs(a.length - b.length) > 1 || editDistance(a, b) > 1) return false;
  return [...written, ...meant].some(
    (word) => word.length >= TYPO_LENGTH_MIN && written.includes(word) !== meant.includes(word),
  );
}
