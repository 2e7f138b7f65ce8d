/**
 * Finds the observed descriptors whose limits `replaces` or `exempt` lifts both before and after an edit. A limit's share
 * leaves out such requests, as its history and its metrics do.
 */
import { Lifting } from '../../../config/edits/lifted-limits.ts';
import type { Domains } from '../../../config/edits/samples.ts';
import type { Descriptor } from '../../../core/rules/request.ts';
import type { Rule } from '../../../core/rules/rule.ts';
import type { ActiveOverrides } from '../../../customers/overrides/active-overrides.ts';
import { hasCounter } from '../../../limiter/costs.ts';
import type { Decision } from '../../../limiter/decision.ts';
import { isConcurrencyCheck } from '../../../limiter/in-flight.ts';
import { createMatcher, type MatchedLimit, type Matcher } from './applied-limits.ts';
import type { ChangedRules } from './changed-rules.ts';
import { buildTraffic, type CallGroup, type SampledDescriptor, type Traffic } from './traffic.ts';

/** Each call that has lost a descriptor is matched once with each of its domain's stand-ins. */
const STAND_INS_MAX = 20;

export interface MarkedTraffic {
  readonly traffic: Traffic;
  /** The domains in which the sample cannot show whether some requests still have their limits lifted. */
  readonly uncertainDomains: ReadonlySet<string>;
  /** The domains in which only some of the descriptors with lifted limits were sampled. */
  readonly sampledDomains: ReadonlySet<string>;
}

export function markLiftedRequests(
  changed: ChangedRules,
  traffic: Traffic,
  overrides: ActiveOverrides,
): MarkedTraffic {
  const marker = new LiftMarker(changed, traffic, overrides);
  const groups = traffic.groups.map((group) => marker.mark(group));
  const isMarked = groups.some((group, index) => group !== traffic.groups[index]);
  return {
    // The observed groups still show which descriptors were sampled.
    traffic: isMarked
      ? { ...buildTraffic(groups, traffic.durationMs), groups: traffic.groups }
      : traffic,
    uncertainDomains: marker.uncertainDomains,
    sampledDomains: marker.sampledDomains,
  };
}

class LiftMarker {
  readonly uncertainDomains = new Set<string>();
  readonly sampledDomains = new Set<string>();
  readonly #changed: ChangedRules;
  readonly #old: Matcher;
  readonly #next: Matcher;
  /** By each domain that lifts limits. */
  readonly #standIns = new Map<string, Descriptor[]>();

  constructor(changed: ChangedRules, { groups }: Traffic, overrides: ActiveOverrides) {
    const { old, next } = changed.ruleSets;
    this.#changed = changed;
    this.#old = createMatcher(old, overrides);
    this.#next = createMatcher(next, overrides);
    for (const domain of new Set(groups.map((group) => group.domain))) {
      const versions = [old.get(domain)?.rules, next.get(domain)?.rules];
      if (!versions.some((rules) => rules?.hasReplaces || rules?.hasExemptions)) continue;
      // With a forced mode, no limit has a count that shows whether it applied.
      const own = overrides.find(domain)?.forced ? [] : groups.filter((g) => g.domain === domain);
      this.#standIns.set(domain, listStandIns(own, [old, next]));
    }
  }

  mark(group: CallGroup): CallGroup {
    const { domain, descriptors } = group;
    if (!this.#standIns.has(domain)) return group;
    const all = this.#restoreLifting(group);
    const [old, next] = [this.#old(domain, all), this.#next(domain, all)];
    if (descriptors.some((own) => own.weight > 1 && isLifted(own, old)))
      this.sampledDomains.add(domain);
    const kept = descriptors.filter((own) => !this.#isSpared(own, old, next));
    if (kept.length === all.length) return group;
    const counted = new Set<Descriptor>(kept);
    return { ...group, descriptors: kept, context: all.filter((own) => !counted.has(own)) };
  }

  /**
   * A sample can keep a descriptor and lose the one that lifted its limit. That limit then has no count. Returns the call's
   * descriptors, and stand-ins that explain the missing counts.
   */
  #restoreLifting(group: CallGroup): readonly Descriptor[] {
    const { domain } = group;
    const standIns = this.#standIns.get(domain) ?? [];
    let all: readonly Descriptor[] = group.descriptors;
    for (const _ of standIns) {
      const { counted, uncounted } = countLimits(group, this.#old(domain, all));
      if (uncounted === 0) break;
      const fits = standIns
        .map((standIn) => [...all, standIn])
        .map((call) => ({ call, ...countLimits(group, this.#old(domain, call)) }))
        .filter((own) => own.counted === counted && own.uncounted < uncounted)
        .map((own) => ({ ...own, after: listLimits(group, this.#next(domain, own.call)).length }))
        .sort((a, b) => a.uncounted - b.uncounted || a.after - b.after);
      const [best] = fits;
      if (best === undefined) break;
      if (fits.some((own) => own.uncounted === best.uncounted && own.after > best.after))
        this.uncertainDomains.add(domain);
      all = best.call;
    }
    return all;
  }

  /** Whether both versions lift all of the descriptor's limits, or at least those that the edit tightens. */
  #isSpared(descriptor: SampledDescriptor, old: Decision, next: Decision): boolean {
    if (descriptor.kind === 'release') return false;
    if (!isLifted(descriptor, old) && !isLifted(descriptor, next)) return false;
    const [before, after] = [listApplied(descriptor, old), listApplied(descriptor, next)];
    if (before.length + after.length === 0) return true;
    const paths = after.map(({ rule }) => rule.path);
    if (before.map(({ rule }) => rule.path).join() !== paths.join()) return false;
    const { descriptorPath } = (after[0] as MatchedLimit).rule;
    const [change] = this.#changed.find(
      next.request.domain,
      descriptor.entries,
      descriptorPath,
      descriptorPath,
    );
    const stricter: readonly Rule[] = change?.stricter ?? [];
    return stricter.length > 0 && stricter.every(({ path }) => !paths.includes(path));
  }
}

/**
 * Returns one descriptor for each way in which the sampled clients lift limits in the two versions. It is a refund of 0
 * hits, so it lifts those limits, but charges and rejects nothing.
 */
function listStandIns(groups: readonly CallGroup[], versions: readonly Domains[]): Descriptor[] {
  const standIns = new Map<string, Descriptor>();
  for (const { domain, descriptors } of groups) {
    for (const descriptor of descriptors.filter(({ weight }) => weight > 1)) {
      const liftings = versions.map((version) => {
        const checks = version.get(domain)?.rules.matchEach(descriptor) ?? [];
        return new Lifting(checks.flatMap(({ rule }) => rule ?? []));
      });
      if (liftings[0]?.isEmpty || standIns.size === STAND_INS_MAX) continue;
      const id = liftings.map((lifting) => lifting.id).join();
      standIns.set(id, { ...descriptor, hitsAddend: 0, isNegativeHits: true });
    }
  }
  return [...standIns.values()];
}

function isLifted(descriptor: Descriptor, { checks, descriptors }: Decision): boolean {
  return checks.some(
    ({ liftedBy }, index) => liftedBy !== null && descriptors[index] === descriptor,
  );
}

function listApplied(descriptor: Descriptor, { checks, descriptors }: Decision): MatchedLimit[] {
  return checks.filter((_, index) => descriptors[index] === descriptor).filter(hasCounter);
}

function listLimits({ descriptors }: CallGroup, decision: Decision): MatchedLimit[] {
  return descriptors.flatMap((descriptor) => listApplied(descriptor, decision));
}

/** Counts the limits that `decision` applies, by whether the server counted them too. A leased limit never shows that. */
function countLimits(
  { descriptors }: CallGroup,
  decision: Decision,
): { counted: number; uncounted: number } {
  const results = descriptors
    .filter(({ kind }) => kind === 'request')
    .flatMap((descriptor) =>
      listApplied(descriptor, decision)
        .filter(({ limit }) => !limit.isLeased)
        .map((check) =>
          isConcurrencyCheck(check)
            ? descriptor.inFlight !== undefined
            : descriptor.counts.some(({ rule }) => rule === check.rule.path),
        ),
    );
  const counted = results.filter(Boolean).length;
  return { counted, uncounted: results.length - counted };
}
