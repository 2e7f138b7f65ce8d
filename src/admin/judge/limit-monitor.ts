/**
 * Judges each limit by its effect: whether it rejects traffic that it used to allow, or does nothing. It runs in the
 * process that loads the limits, which collects the counts of all workers.
 */
import {
  createCounts,
  JUDGED_MINUTES,
  type LimitHistory,
  MINUTE_MS,
  sumMinutes,
} from '../../core/counting/limit-history.ts';
import type { RecordedTraffic } from '../../core/counting/recorded-traffic.ts';
import type { RuleTally } from '../../core/counting/rule-stats.ts';
import { hasSharedCounter } from '../../core/counting/shared-counter.ts';
import { computeShortfall, measureLimit } from '../../core/limit-size.ts';
import { type LimitsEdit, REQUIRED_KEYS_RULE } from '../../core/limits-edit.ts';
import type { ServiceProblem } from '../../core/problem-kinds.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { DurationMs, MonotonicMs, WallMs } from '../../core/time.ts';
import { escapeInvisible } from '../../core/visible-text.ts';
import type { ActiveOverrides } from '../../customers/overrides/active-overrides.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { pace } from '../../runtime/pacer.ts';
import type { Diagnosis, Watch } from '../replica/replica.ts';
import {
  describeVerdict,
  isReducedByEdit,
  isReducedByOverride,
  type LastImport,
  listRemedies,
  nameSubject,
  type Subject,
} from './describe-verdict.ts';
import { judgeBlocks, judgeChange, type LimitFacts, type Reduction, type Verdict } from './harm.ts';
import {
  findUnlistedCut,
  identifyLimit,
  indexLastChanges,
  type LastChange,
  listBaselines,
  noteSize,
} from './last-changes.ts';
import { LostLimits, listWatchedDescriptors } from './lost-limits.ts';
import { beginsAfterChange, judgeLoss } from './lost-traffic.ts';
import { SecondCallWatch } from './second-call.ts';
import { isRejecting, type LimitName, type TrafficHistory } from './traffic-history.ts';

const PROBLEMS_PER_KIND_MAX = 10;
const RULES_PER_STEP = 1000;
/** A limit is in use for this long after a request. */
const IDLE_MS: DurationMs = 1_800_000;
const NO_SIZE = { requests: 0, windowMs: 0, capacity: 0 };

export interface LimitMonitorDependencies {
  readonly rules: Pick<RuleSource, 'current'>;
  readonly overrides: Pick<ActiveOverrides, 'applyRuleOverride' | 'find'>;
  readonly traffic: TrafficHistory;
  readonly listEdits: () => readonly LimitsEdit[];
  /** Resolves with null unless an import is the domain's last change to its customers. Never rejects. */
  readonly findLastImport: (domain: string) => Promise<LastImport | null>;
  readonly monotonicNow: () => MonotonicMs;
  readonly wallNow: () => WallMs;
}

/** What the alerts need to know about a limit that rejects requests. */
export interface LimitVerdict extends LimitName {
  /** `harm` pages, and `doubt` opens a ticket. `unknown`: the history is too short to show usual traffic. */
  readonly verdict: 'harm' | 'doubt' | 'none' | 'unknown';
  readonly isShared: boolean;
  /** The fraction of requests that the limit wrongly rejects. It is 0 unless the verdict is `harm`. */
  readonly harmRatio: number;
  readonly text: string;
  /** The commands that would restore service. */
  readonly undo: readonly string[];
}

export class LimitMonitor {
  readonly #deps: LimitMonitorDependencies;
  readonly #lostLimits = new LostLimits();
  readonly #secondCalls = new WeakMap<RuleTally, SecondCallWatch>();
  #missingKeys: ReadonlyMap<string, number> = new Map();
  #collectedMs: WallMs;
  /** What the last update found in the histories. */
  #unlistedCuts: readonly LastChange[] = [];
  problems: readonly ServiceProblem[] = [];
  verdicts: readonly LimitVerdict[] = [];
  /** `undo` has the commands that reverse a reduction of a limit with traffic. */
  changes: readonly (LastChange & Pick<LimitVerdict, 'undo'>)[] = [];

  constructor(deps: LimitMonitorDependencies) {
    this.#deps = deps;
    this.#collectedMs = deps.wallNow();
  }

  /** `diagnose` asks the serving processes, and tells them what to compare their requests with from now on. */
  async update(diagnose: (watch: Watch) => Promise<Diagnosis>): Promise<Diagnosis> {
    const { traffic, listEdits, monotonicNow, wallNow } = this.#deps;
    const edits = listEdits();
    const changes = indexLastChanges(edits, this.#unlistedCuts);
    const descriptors = listWatchedDescriptors(changes);
    const diagnosis = await diagnose({ descriptors, baselines: listBaselines(changes) });
    const recorded = [...diagnosis.traffic, ...this.#countMissingKeys(diagnosis, changes)];
    const now = wallNow();
    const used = [...traffic.limits.values()].filter(
      (limit) => now - limit.activeMs < IDLE_MS || isRejecting(limit, now),
    );
    const subjects = await this.#findSubjects([...used, ...recorded], changes);
    for (const counts of recorded) {
      const subject = subjects.get(identifyLimit(counts.domain, counts.rule));
      const size = subject ? this.#formatSize(subject) : '';
      traffic.add([{ ...counts, size, largest: noteSize(subject?.rule, now) }], this.#collectedMs);
      await pace();
    }
    this.#collectedMs = now;
    await traffic.sync();
    const [verdicts, problems]: [LimitVerdict[], ServiceProblem[]] = [[], []];
    const cuts: LastChange[] = [];
    for (const [id, subject] of subjects) {
      const limit = traffic.limits.get(id);
      if (limit && isRejecting(limit, now)) {
        const history = traffic.find(limit.domain, limit.rule) as LimitHistory;
        verdicts.push(await this.#judge(limit, subject, history, problems));
        const own = edits.filter(({ domain }) => domain === limit.domain);
        const cut =
          subject.rule && history.largest && findUnlistedCut(subject.rule, history.largest, own);
        if (cut && cut.rule === limit.rule) cuts.push(cut);
      }
      if (subject.change?.inherited === undefined) problems.push(...this.#checkSecondCall(subject));
      await pace();
    }
    this.#unlistedCuts = cuts;
    const isUsed = (id: string): boolean => subjects.has(id);
    const watched = sumByKey(diagnosis.watched);
    problems.push(...this.#lostLimits.update(changes, watched, isUsed, monotonicNow()));
    if (traffic.error !== null)
      problems.push({
        kind: 'history_unshared',
        text: `cannot share the history of traffic, so limits are judged by this replica's requests: ${traffic.error}`,
      });
    this.#publish(verdicts, problems);
    // A limit that took over from others has several changes, but only one series.
    const latest = new Map<string, (typeof this.changes)[number]>();
    for (const [id, change] of [...changes].sort(([, a], [, b]) => a.atMs - b.atMs)) {
      const subject = subjects.get(id);
      const undo = subject && isReducedByEdit(subject) ? listRemedies(subject) : [];
      latest.set(identifyLimit(change.domain, change.rule), { ...change, undo });
    }
    this.changes = [...latest.values()];
    return diagnosis;
  }

  /** A limit has several verdicts if it took over from others, and the alerts get the worst. */
  #publish(verdicts: LimitVerdict[], problems: readonly ServiceProblem[]): void {
    const counts = new Map<string, number>();
    const isWithin = (key: string, max: number): boolean =>
      (counts.set(key, (counts.get(key) ?? 0) + 1).get(key) as number) <= max;
    this.problems = problems.filter(({ kind }) => isWithin(kind, PROBLEMS_PER_KIND_MAX));
    this.verdicts = verdicts
      .sort((a, b) => b.harmRatio - a.harmRatio || b.text.length - a.text.length)
      .filter(({ domain, rule }) => isWithin(identifyLimit(domain, rule), 1));
  }

  /** `required_keys` allows what the domain's limits allow. */
  #countMissingKeys(
    { traffic, missingKeys }: Diagnosis,
    changes: ReadonlyMap<string, LastChange>,
  ): RecordedTraffic[] {
    const [before, totals] = [this.#missingKeys, sumByKey(missingKeys)];
    this.#missingKeys = totals;
    const allowedByDomain = sumByKey(traffic.map(({ domain, counts }) => [domain, counts.allowed]));
    return [...new Set([...totals.keys(), ...allowedByDomain.keys()])].flatMap((domain) => {
      const keys = this.#deps.rules.current?.domains.get(domain)?.requiredKeys;
      const allowed = allowedByDomain.get(domain) ?? 0;
      const rejected = Math.max(0, (totals.get(domain) ?? 0) - (before.get(domain) ?? 0));
      if (!keys?.some(({ isOpen }) => !isOpen) || allowed + rejected === 0) return [];
      const rule = REQUIRED_KEYS_RULE;
      const newlyRejected = changes.has(identifyLimit(domain, rule)) ? rejected : 0;
      const counts = { ...createCounts(), allowed, rejected, newlyRejected };
      return [{ domain, rule, window: '', counts, histogram: [] }];
    });
  }

  /** Finds the active rule that decides the requests of each history. No rule is kept, because it retains its whole domain. */
  async #findSubjects(
    names: readonly LimitName[],
    changes: ReadonlyMap<string, LastChange>,
  ): Promise<Map<string, Subject>> {
    const domains = this.#deps.rules.current?.domains;
    const byDomain = new Map<string, Map<string, Rule | null | undefined>>();
    const wanted = names.map(({ domain, rule }) => {
      const id = identifyLimit(domain, rule);
      const [change, paths] = [changes.get(id), byDomain.get(domain) ?? new Map()];
      byDomain.set(domain, paths.set(change?.rule ?? rule, undefined));
      return { id, domain, change, path: change?.rule ?? rule };
    });
    for (const [domain, paths] of byDomain) {
      const { rules = [], requiredKeys } = domains?.get(domain) ?? {};
      if (requiredKeys?.some(({ isOpen }) => !isOpen)) paths.set(REQUIRED_KEYS_RULE, null);
      for (let index = 0; index < rules.length; index += 1) {
        if (index % RULES_PER_STEP === 0) await pace();
        const rule = rules[index] as Rule;
        if (!rule.unlimited && paths.has(rule.path)) paths.set(rule.path, rule);
      }
    }
    const subjects = new Map<string, Subject>();
    for (const { id, domain, change, path } of wanted) {
      const [rules, rule] = [domains?.get(domain), byDomain.get(domain)?.get(path)];
      const applied = rule ? this.#deps.overrides.applyRuleOverride(domain, rule) : null;
      if (rules && rule !== undefined) subjects.set(id, { domain, rules, rule, applied, change });
    }
    return subjects;
  }

  /** Changes whenever a repair could have happened. It has no name from the limits file, because Redis stores it. */
  #formatSize({ domain, applied }: Subject): string {
    const { rules, overrides } = this.#deps;
    const size = applied
      ? [...Object.values(measureLimit(applied)), applied.shadowMode ? 'shadow' : '']
      : [rules.current?.domains.get(domain)?.requiredKeys?.length];
    return [...size, overrides.find(domain)?.forced].join(' ').trim();
  }

  /** Adds the verdict's problem to `problems`. */
  async #judge(
    name: LimitName,
    subject: Subject,
    history: LimitHistory,
    problems: ServiceProblem[],
  ): Promise<LimitVerdict> {
    const { traffic, wallNow } = this.#deps;
    const { domain, rule } = subject;
    const now = wallNow();
    const facts = await this.#collectFacts(subject, history);
    const [ofChange, ofLoss] = [judgeChange(facts, now), judgeLoss(facts, now)];
    // A doubt about a change must not excuse a loss that began long after that change.
    const isExplained = ofChange !== null && !beginsAfterChange(facts, ofLoss);
    const found = [ofChange, isExplained ? null : ofLoss, judgeBlocks(facts, now)].filter(
      (one) => one !== null,
    );
    const verdict = found.find(({ doubt }) => doubt === undefined) ?? found[0];
    const limit = { domain, rule: rule?.path ?? REQUIRED_KEYS_RULE };
    const common = { ...limit, isShared: facts.counters !== 'perClient', harmRatio: 0 };
    if (verdict === undefined) {
      const isKnown = now - history.sinceMs > 2 * MINUTE_MS;
      return {
        ...common,
        verdict: isKnown ? 'none' : 'unknown',
        text: '',
        undo: listRemedies(subject),
      };
    }
    const [next, last] = [verdict.episode, history.episode];
    if (next && (next.doubt !== last?.doubt || next.seenMs - (last?.seenMs ?? 0) >= MINUTE_MS))
      traffic.saveEpisode(name, next);
    const problem = describeVerdict(
      subject,
      verdict,
      await this.#blameImport(subject, verdict),
      now,
    );
    problems.push(problem);
    const words = { ...common, text: problem.text, undo: problem.commands ?? [] };
    if (verdict.doubt) return { ...words, verdict: 'doubt' };
    return { ...words, verdict: 'harm', harmRatio: verdict.ratio };
  }

  async #collectFacts(subject: Subject, history: LimitHistory): Promise<LimitFacts> {
    const { domain, rule, applied } = subject;
    const { within = 0, allowedCharges = 0 } = rule?.tally ?? {};
    const counters = rule && hasSharedCounter(rule) ? 'shared' : 'perClient';
    return {
      history,
      limit: applied ? measureLimit(applied) : NO_SIZE,
      size: this.#formatSize(subject),
      counters: rule ? counters : 'none',
      hasPlans: !!rule?.plans || !!this.#deps.overrides.find(domain)?.customerLimits,
      hitsPerRequest: within / allowedCharges || 1,
      reduction: await this.#findReduction(subject),
    };
  }

  async #findReduction(subject: Subject): Promise<Reduction | null> {
    const { domain, rule, applied, change } = subject;
    if (change && isReducedByEdit(subject)) {
      const { atMs, previous, splitFrom } = change;
      // An override that restores the previous size is a repair, except for plans, which it may leave as they are.
      const isRestored = applied && computeShortfall(previous, measureLimit(applied)) === 1;
      if (isRestored && change.planFactor === undefined) return null;
      const hasOthers =
        splitFrom === undefined || (await this.#servesOthers(domain, splitFrom, atMs));
      return { atMs, previous, isException: change.isException === true && hasOthers };
    }
    if (rule === null || !isReducedByOverride(subject)) return null;
    return { atMs: 0, previous: measureLimit(rule), isException: false };
  }

  /** Whether a limit has other clients than the one that a rule took from it at `atMs`. */
  async #servesOthers(domain: string, rule: string, atMs: WallMs): Promise<boolean> {
    const { traffic } = this.#deps;
    const showsOthers = (history: LimitHistory | undefined): boolean =>
      history !== undefined &&
      ([...history.minutes, ...history.hours].some(({ startMs }) => startMs > atMs) ||
        sumMinutes(history, 0).clients.length > 1);
    if (showsOthers(traffic.find(domain, rule)) || traffic.error !== null) return true;
    const { limits, error } = await traffic.read([{ domain, rule }]);
    return error !== null || showsOthers(limits[0]?.history);
  }

  /** An import explains blocks, and a loss that begins soon after it. */
  async #blameImport({ domain, change }: Subject, verdict: Verdict): Promise<LastImport | null> {
    if (verdict.cause === 'change') return null;
    const found = await this.#deps.findLastImport(domain);
    if (found === null || verdict.episode === undefined) return found;
    const leadMs = verdict.episode.startMs + JUDGED_MINUTES * MINUTE_MS - found.atMs;
    const isClose = leadMs > 0 && leadMs < 2 * JUDGED_MINUTES * MINUTE_MS;
    return isClose && found.atMs > (change?.atMs ?? 0) ? found : null;
  }

  #checkSecondCall({ domain, rule }: Subject): ServiceProblem[] {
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

function sumByKey(totals: Diagnosis['watched']): Map<string, number> {
  const sums = new Map<string, number>();
  for (const [key, total] of totals) sums.set(key, (sums.get(key) ?? 0) + total);
  return sums;
}
