/** Notes about limits that need no action, but that a green status must not hide. */
import { formatCount } from '../../core/format-count.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import { IDLE_LIMITS_REPORTED_MAX, type ReplicaReport } from '../replica/live.ts';

const NAMES_SHOWN_MAX = 10;

/** Lists the limits that no replica has had a request for. */
export function findIdleLimits(
  [first, ...others]: readonly Pick<ReplicaReport, 'idleLimits'>[],
  canSeeDomain: (domain: string) => boolean,
): ServiceProblem[] {
  const otherSets = others.map(({ idleLimits }) => new Set(idleLimits.map(formatName)));
  const names = (first?.idleLimits ?? [])
    .filter(([domain]) => canSeeDomain(domain))
    .map(formatName)
    .filter((name) => otherSets.every((set) => set.has(name)));
  if (names.length === 0) return [];
  const isPartial = first?.idleLimits.length === IDLE_LIMITS_REPORTED_MAX;
  const count = `${isPartial ? 'at least ' : ''}${formatCount(names.length, 'limit')}`;
  const list = `${names.slice(0, NAMES_SHOWN_MAX).join('; ')}${names.length > NAMES_SHOWN_MAX ? '; …' : ''}`;
  const text = `${count} had no request since being loaded: ${list}`;
  return [{ kind: 'idle_limits', text: escapeInvisible(text) }];
}

function formatName([domain, name]: readonly [string, string]): string {
  return `${domain} ${name}`;
}
