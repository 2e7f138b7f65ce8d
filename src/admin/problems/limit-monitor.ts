/**
 * Judges each limit by its effect: whether it rejects traffic that it used to allow, or does nothing. It runs in the
 * process that loads the limits, where the tallies of all workers are summed.
 */

import type { RuleTally } from '../../core/counting/rule-stats.ts';
import {
  describeEdit,
  EDIT_RETENTION_MS,
  type LimitsEdit,
  REQUIRED_KEYS_RULE,
} from '../../core/limits-edit.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import { formatRuleLimit } from '../../core/rules/format-rule-limit.ts';
import { formatLimitName, listLevels } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { RuleNode } from '../../core/rules/rule-node.ts';
import type { MonotonicMs, WallMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { pace } from '../../runtime/pacer.ts';
import type { Diagnosis, RejectingLimit, Watch } from '../replica/replica.ts';
import {
  findHarm,
  findToleratedLoss,
  type Harm,
  type LimitFacts,
  measureHarm,
  type Tightening,
} from './harm.ts';
import { identifyLimit, indexLastChanges, type LastChange } from './last-changes.ts';
import { type ActiveLimit, LimitTraffic } from './limit-traffic.ts';
import { LostLimits, listWatchedDescriptors } from './lost-limits.ts';
import { STEP_MS } from './old-history.ts';
import {
  buildLiftCommand,
  buildMaximumCommand,
  buildOpenCommand,
  buildRaiseCommand,
  buildScaleCommand,
  computeTightening,
} from './remedy.ts';
import { SecondCallWatch } from './second-call.ts';
import type { TrafficHistory } from './traffic-history.ts';

const PROBLEMS_PER_KIND_MAX = 10;
/** Envoy's actions with these keys send constants, which name no client. */
const CONSTANT_KEYS: readonly string[] = ['generic_key', 'header_match', 'query_match'];
const NO_SIZE = { requests: 0, windowMs: 1000, capacity: 0 };

export interface LimitMonitorDependencies {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: Pick<ActiveOverrides, 'applyRuleOverride'>;
  readonly traffic: TrafficHistory;
  readonly listEdits: () => readonly LimitsEdit[];
  readonly monotonicNow: () => MonotonicMs;
  readonly wallNow: () => WallMs;
}

/** What the alert needs to know about a limit that rejects requests. */
export interface LimitVerdict {
  readonly domain: string;
  readonly rule: string;
  /** The requests per second that the fleet may lose without harm. */
  readonly toleratedLoss: number;
  /** The fraction of requests that the limit wrongly rejects, or 0. */
  readonly harmRatio: number;
  /** The commands that would restore service. */
  readonly undo: readonly string[];
}

interface OngoingHarm extends Harm {
  readonly sinceMs: MonotonicMs;
  /** The limit in effect, and when it last changed during the harm. Earlier rejections say nothing about a repair. */
  size: string;
  resizedMs: MonotonicMs;
}

interface Subject {
  readonly limit: ActiveLimit;
  readonly change: LastChange | undefined;
}

export class LimitMonitor {
  readonly #deps: LimitMonitorDependencies;
  readonly #traffic: LimitTraffic;
  readonly #lostLimits = new LostLimits();
  /** A harm lasts although the history comes to see it as usual. After a day, it is taken to be deliberate. */
  readonly #harms = new WeakMap<ActiveLimit, OngoingHarm>();
  readonly #secondCalls = new WeakMap<RuleTally, SecondCallWatch>();
  #missingKeys: ReadonlyMap<string, number> = new Map();
  #changes: ReadonlyMap<string, LastChange> = new Map();
  problems: readonly ServiceProblem[] = [];
  verdicts: readonly LimitVerdict[] = [];

  constructor(deps: LimitMonitorDependencies) {
    this.#deps = deps;
    this.#traffic = new LimitTraffic(deps.monotonicNow);
  }

  /** `undo` has the commands that reverse a reduction of a limit with traffic. */
  listChanges(): (LastChange & Pick<LimitVerdict, 'undo'>)[] {
    return Array.from(this.#changes, ([id, change]) => {
      const limit = this.#traffic.limits.get(id);
      const isReduced = limit !== undefined && measureTightening({ limit, change }) > 1;
      return { ...change, undo: isReduced ? this.#listRemedies({ limit, change }) : [] };
    });
  }

  /** `diagnose` asks the serving processes, and tells them which descriptors to count from now on. */
  async update(diagnose: (watch: Watch) => Promise<Diagnosis>): Promise<Diagnosis> {
    const { rules, listEdits, monotonicNow } = this.#deps;
    const changes = indexLastChanges(listEdits());
    const diagnosis = await diagnose({
      descriptors: listWatchedDescriptors(changes),
      baselines: [],
    });
    this.#deps.traffic.add(diagnosis.traffic, this.#deps.wallNow());
    await this.#deps.traffic.sync();
    const { replicas } = diagnosis;
    const totals = sumByKey(diagnosis.missingKeys);
    const missingKeys = new Map(
      Array.from(totals, ([name, total]) => [
        name,
        Math.max(0, total - (this.#missingKeys.get(name) ?? 0)),
      ]),
    );
    this.#missingKeys = totals;
    const edited = new Set([...changes].flatMap(([id, change]) => [id, ...change.predecessors]));
    if (rules.current !== null)
      await this.#traffic.update({ set: rules.current, missingKeys, replicas, edited });
    const rejecting = indexRejecting(diagnosis.rejecting);
    const [verdicts, problems]: [LimitVerdict[], ServiceProblem[]] = [[], []];
    for (const [id, limit] of this.#traffic.limits) {
      const subject = { limit, change: changes.get(id) };
      const verdict = this.#judge(subject, rejecting.get(id), replicas);
      if (verdict !== null) verdicts.push(verdict);
      if (verdict?.harmRatio) problems.push(this.#describeHarm(subject, verdict.undo));
      if (limit.isLoaded) problems.push(...this.#checkSecondCall(limit));
      await pace();
    }
    const isUsed = (id: string): boolean => this.#traffic.limits.has(id);
    const watched = sumByKey(diagnosis.watched);
    problems.push(...this.#lostLimits.update(changes, watched, isUsed, monotonicNow()));
    const counts = new Map<string, number>();
    this.problems = problems.filter(({ kind }) => {
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      return (counts.get(kind) as number) <= PROBLEMS_PER_KIND_MAX;
    });
    this.verdicts = verdicts.toSorted((a, b) => b.harmRatio - a.harmRatio);
    this.#changes = changes;
    return diagnosis;
  }

  /** Returns null if the limit has rejected nothing lately. */
  #judge(
    subject: Subject,
    rejecting: RejectingLimit | undefined,
    replicas: number,
  ): LimitVerdict | null {
    const { limit } = subject;
    const now = this.#deps.monotonicNow();
    const isRejecting = rejecting !== undefined || limit.rule === null;
    let harm = this.#harms.get(limit);
    if (!isRejecting && harm === undefined) return null;
    const facts = this.#collectFacts(subject, rejecting, replicas);
    const { domain, rule } = limit;
    const size = rule ? formatRuleLimit(this.#deps.overrides.applyRuleOverride(domain, rule)) : '';
    const isCurrent = harm !== undefined && now - harm.sinceMs < EDIT_RETENTION_MS;
    if (!isCurrent || measureHarm(harm as Harm, limit.history) === 0) {
      const found = isRejecting ? findHarm(facts, now) : null;
      harm = found === null ? undefined : { ...found, sinceMs: now, size, resizedMs: -Infinity };
    }
    if (harm === undefined) this.#harms.delete(limit);
    else this.#harms.set(limit, harm);
    const harmRatio = harm === undefined ? 0 : measureSinceResize(harm, limit, size, now);
    return {
      domain: limit.domain,
      rule: limit.rule?.path ?? REQUIRED_KEYS_RULE,
      toleratedLoss: findToleratedLoss(facts, now, harm !== undefined),
      harmRatio,
      undo: this.#listRemedies(subject),
    };
  }

  #collectFacts(
    subject: Subject,
    rejecting: RejectingLimit | undefined,
    replicas: number,
  ): LimitFacts {
    const { limit } = subject;
    const { clients = 1, size = NO_SIZE, hasLockouts = false, hasPlans = false } = rejecting ?? {};
    const { within = 0, allowedCharges = 0 } = limit.rule?.tally ?? {};
    return {
      history: limit.history,
      replicas,
      clients,
      size,
      hasLockouts,
      hasPlans,
      counters: classifyCounters(limit.rule),
      hitsPerRequest: within / allowedCharges || 1,
      tightening: this.#describeTightening(subject),
    };
  }

  #describeTightening(subject: Subject): Tightening | null {
    const { monotonicNow, wallNow } = this.#deps;
    const { change } = subject;
    const factor = measureTightening(subject);
    if (change === undefined || factor === 1) return null;
    return {
      atMs: monotonicNow() - (wallNow() - change.atMs),
      factor,
      isException: change.isException === true,
      predecessors: change.predecessors.flatMap(
        (id) => this.#traffic.limits.get(id)?.history ?? [],
      ),
    };
  }

  /** The text has no measurements, so that `weir status` can merge those of all replicas. */
  #describeHarm({ limit, change }: Subject, commands: readonly string[]): ServiceProblem {
    const { domain, rule } = limit;
    const lowered = this.#findLoweringOverride(limit);
    const causes = [
      ...(change === undefined ? [] : [`It ${describeEdit(change, change.atMs)}`]),
      ...(lowered === null ? [] : [`An override has lowered it to ${formatRuleLimit(lowered)}`]),
    ];
    const advice =
      classifyCounters(rule) === 'shared'
        ? 'and all clients share it, so find out who sends more than usual. Raise it only if the backend can take that load'
        : 'so check what Envoy sends';
    const cause = causes.join('. ') || `It has no recent edit, ${advice}`;
    const scope = commands.includes(buildOpenCommand(domain))
      ? `. The command suspends all limits in ${domain} for an hour`
      : '';
    const text = `${nameSubject(domain, rule)} rejects traffic that used to be allowed. ${cause}${scope}`;
    return { kind: 'mass_rejections', domain, text: escapeInvisible(text), commands };
  }

  #listRemedies(subject: Subject): string[] {
    const { limit, change } = subject;
    const { domain, rule } = limit;
    if (rule === null) return [buildOpenCommand(domain)];
    let raise: string;
    if (change && measureTightening(subject) > 1) raise = buildRaiseCommand(domain, rule, change);
    else if (this.#findLoweringOverride(limit)) raise = buildScaleCommand(domain, rule, 1);
    else raise = buildMaximumCommand(domain, rule);
    return rule.limit.lockoutMs > 0 ? [raise, buildLiftCommand(domain, rule)] : [raise];
  }

  #findLoweringOverride({ domain, rule }: ActiveLimit): Rule | null {
    const applied = rule && this.#deps.overrides.applyRuleOverride(domain, rule);
    return applied && applied.limit.capacity < rule.limit.capacity ? applied : null;
  }

  #checkSecondCall({ domain, rule }: ActiveLimit): ServiceProblem[] {
    if (!rule?.tally) return [];
    const watch = this.#secondCalls.get(rule.tally) ?? new SecondCallWatch();
    this.#secondCalls.set(rule.tally, watch);
    const found = watch.update(rule, rule.tally, this.#deps.monotonicNow());
    if (found === null) return [];
    return [
      { ...found, domain, text: escapeInvisible(`${nameSubject(domain, rule)} ${found.text}`) },
    ];
  }
}

function measureSinceResize(
  harm: OngoingHarm,
  { history }: ActiveLimit,
  size: string,
  now: MonotonicMs,
): number {
  if (harm.size !== size) Object.assign(harm, { size, resizedMs: now });
  // The step in which the limit changed may begin before the change.
  return measureHarm(harm, history, harm.resizedMs + STEP_MS);
}

function nameSubject(domain: string, rule: Rule | null): string {
  return rule === null
    ? `the setting ${REQUIRED_KEYS_RULE} in ${domain}`
    : `the limit '${formatLimitName(rule)}' in ${domain}`;
}

function measureTightening({ limit: { rule }, change }: Subject): number {
  if (change === undefined) return 1;
  return rule === null ? Infinity : computeTightening(rule, change);
}

/** Among several rules for the values of one key, each may be one customer's own. */
function classifyCounters(rule: Rule | null): LimitFacts['counters'] {
  if (rule === null) return 'none';
  const node = rule.position as RuleNode | undefined;
  if (node === undefined || node.hasDynamicKey || node.dynamicEntryIndexes.length > 0)
    return 'perClient';
  const mayNameClient = (listLevels(node) as RuleNode[]).some(
    ({ spec: { key }, parent }) => !CONSTANT_KEYS.includes(key) && parent?.hasSeveralChildren(key),
  );
  return mayNameClient ? 'single' : 'shared';
}

/** Workers see the same clients, so the one that sees the most speaks for the replica. */
function indexRejecting(limits: readonly RejectingLimit[]): Map<string, RejectingLimit> {
  return new Map(
    limits
      .toSorted((a, b) => a.clients - b.clients)
      .map((limit) => [identifyLimit(limit.domain, limit.rule), limit]),
  );
}

function sumByKey(totals: Diagnosis['watched']): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [key, total] of totals) sums.set(key, (sums.get(key) ?? 0) + total);
  return sums;
}
