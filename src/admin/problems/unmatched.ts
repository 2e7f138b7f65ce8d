/**
 * Reports a gateway that sends a domain or a sequence of keys that no limits file has. A descriptor that misses only by
 * its values is not reported, because that is how a blocklist allows everyone else.
 */
import { findNearestKeys } from '../../core/nearest-keys.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatRoughDuration } from '../../core/rough-duration.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { isWildcard } from '../../core/rules/wildcard.ts';
import { escapeInvisible, truncate } from '../../core/visible-text.ts';
import { pace } from '../../runtime/pacer.ts';
import type { ReplicaReport, UnmatchedKeys } from '../replica/live.ts';

const NOTICES_MAX = 5;
const SHOWN_LENGTH_MAX = 200;
const NODES_PER_STEP = 1000;

/** The key sequences of a domain's descriptors, such as `route,user`. Null if a wildcard key makes them unknown. */
type KeySequences = ReadonlySet<string> | null;

const sequencesByDomain = new WeakMap<DomainRules, Promise<KeySequences>>();

/** Compares with the current limits, so a notice disappears as soon as a file is corrected. */
export async function buildUnmatchedNotices(
  reports: readonly Pick<ReplicaReport, 'unmatched'>[],
  ruleSet: RuleSet | null,
  canSeeDomain: (domain: string) => boolean,
  noticesMax = NOTICES_MAX,
): Promise<ServiceProblem[]> {
  if (ruleSet === null) return [];
  const recent = reports
    .flatMap(({ unmatched = [] }) => unmatched)
    .filter(({ domain }) => canSeeDomain(domain) && !ruleSet.brokenDomains.has(domain))
    .toSorted((a, b) => a.ageMs - b.ageMs);
  const notices = new Map<string, ServiceProblem>();
  for (const { domain, keys, ageMs } of recent) {
    if (notices.size === noticesMax) break;
    const rules = ruleSet.domains.get(domain);
    const id = JSON.stringify(rules === undefined ? domain : [domain, keys]);
    if (notices.has(id)) continue;
    const describe =
      rules === undefined
        ? () => describeUnknownDomain(domain, [...ruleSet.domains.keys()].filter(canSeeDomain))
        : await describeUnknownKeys(rules, keys);
    if (describe === null) continue;
    const age = formatRoughDuration(Math.ceil(ageMs / 1000));
    notices.set(id, {
      ...(rules === undefined ? { kind: 'unknown_domain' } : { kind: 'unknown_keys', domain }),
      // Finding the nearest name is slow, and the periodic check rarely needs the text.
      get text() {
        return `${describe()} (last seen ${age} ago)`;
      },
    });
  }
  return [...notices.values()];
}

function describeUnknownDomain(domain: string, known: readonly string[]): string {
  const nearest = findNearestKeys(domain, known);
  const hint = nearest === null ? '' : `; the nearest domain is ${quote(nearest)}`;
  return `requests for the domain ${quote(domain)} are not limited, because no limits file defines it${hint}`;
}

async function describeUnknownKeys(
  rules: DomainRules,
  keys: UnmatchedKeys['keys'],
): Promise<(() => string) | null> {
  // The log has no keys for requests that arrived before their domain was defined.
  if (keys.length === 0) return null;
  const sequences = await sequencesByDomain.getOrInsertComputed(rules, () =>
    listKeySequences(rules.root),
  );
  const sent = keys.join();
  if (!sequences || sequences.has(sent)) return null;
  return () => {
    const nearest = findNearestKeys(sent, [...sequences]);
    const hint = nearest === null ? '' : `; the nearest rule has ${quote(nearest)}`;
    return `${rules.domain}: descriptors with the keys ${quote(sent)} are not limited, because no rule has those keys${hint}`;
  };
}

/** A leaf without a limit counts too, because it declares that its descriptors are expected. */
async function listKeySequences(root: RuleNode): Promise<KeySequences> {
  const sequences = new Set<string>();
  const pending = [{ parent: root, prefix: '' }];
  let visited = 0;
  for (const { parent, prefix } of pending) {
    for (const node of parent.children()) {
      if (isWildcard(node.spec.key)) return null;
      const sequence = prefix + node.spec.key;
      const isLeaf = node.children().next().done === true;
      if (isLeaf || node.rule !== null) sequences.add(sequence);
      if (!isLeaf) pending.push({ parent: node, prefix: `${sequence},` });
      if (++visited % NODES_PER_STEP === 0) await pace();
    }
  }
  return sequences;
}

/** A long name loses its middle, because generated names differ at their ends. */
function quote(name: string): string {
  const half = SHOWN_LENGTH_MAX / 2;
  const shown = name.length > SHOWN_LENGTH_MAX ? truncate(name, half) + name.slice(-half) : name;
  return `'${escapeInvisible(shown)}'`;
}
