/** Keeps each domain's history of calls, and reports a loss in the name of the blocklist that caused it. */

import { isBlocklist } from '../../core/counting/blocklist.ts';
import { type Episode, MINUTE_MS, sumMinutes } from '../../core/counting/limit-history.ts';
import { hashSampledClient } from '../../core/counting/lowest-hashes.ts';
import type { DomainRules } from '../../core/rules/domain-rules.ts';
import { formatLimitName } from '../../core/rules/limit-name.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { WallMs } from '../../core/time.ts';
import { pace } from '../../runtime/pacer.ts';
import type { ChangeIndex } from './change-index.ts';
import { describeDomainLoss } from './describe-verdict.ts';
import { judgeDomainLoss, LOSS_MINUTES } from './domain-loss.ts';
import { HARM_RATIO } from './facts.ts';
import type { Judgment, LimitMonitorDependencies } from './judgment.ts';
import { selectTarget } from './remedy.ts';
import { isRejecting, type LimitName, TrafficHistory } from './traffic-history.ts';

export class BlocklistMonitor {
  /** The domains have their own table, so that they take no places from the limits. */
  readonly traffic: TrafficHistory;
  readonly #deps: LimitMonitorDependencies;
  /** By domain. Only a loss has a judgment. */
  judgments: ReadonlyMap<string, Judgment> = new Map();

  constructor(deps: LimitMonitorDependencies) {
    this.#deps = deps;
    this.traffic = new TrafficHistory(deps);
  }

  async judgeAll({ editsByDomain }: ChangeIndex): Promise<void> {
    const judgments = new Map<string, Judgment>();
    for (const name of this.traffic.listLimits().values()) {
      if (!isRejecting(name, this.#deps.wallNow())) continue;
      const judgment = this.#judge(name, editsByDomain.get(name.domain) ?? []);
      if (judgment !== null) judgments.set(name.domain, judgment);
      await pace();
    }
    this.judgments = judgments;
  }

  #judge(name: LimitName, edits: ChangeIndex['edits']): Judgment | null {
    const [{ domain }, { active }, now] = [name, this.#deps.overrides, this.#deps.wallNow()];
    const rules = this.#deps.rules.current?.domains.get(domain);
    const history = this.traffic.find(domain, name.rule);
    const editTimes = edits.map(({ atMs }) => atMs);
    const loss = history && judgeDomainLoss(history, editTimes, now);
    const list = loss && rules && this.#findCause(rules, loss);
    if (!loss || !list) return null;
    const { ratio, ...episode } = { listHash: hashName(list), ...loss };
    if (episode.seenMs !== history.episode?.seenMs || episode.doubt !== history.episode.doubt)
      this.traffic.remember(name, { episode });
    // The loss goes on behind an override, so that it returns if the override ends before the edit is reverted.
    if (this.#isLifted(domain, list, loss)) return null;

    const isOverridden = active.applyRuleOverride(domain, list) !== list;
    const problem = describeDomainLoss(selectTarget(rules, list, isOverridden), loss, now);
    // A new first entry changes a list's path, and a new label would restart the alert.
    const rule = this.judgments.get(domain)?.verdict.rule ?? list.path;
    const { text, commands: undo } = problem;
    const [verdict, harmRatio] = loss.doubt ? (['doubt', 0] as const) : (['harm', ratio] as const);
    const common = { domain, rule, isShared: false };
    return { verdict: { ...common, verdict, harmRatio, text, undo }, problems: [problem] };
  }

  /** Whether an override lets the list's requests through, or did so in the last judged minute. */
  #isLifted(domain: string, list: Rule, { seenMs, usual }: Episode): boolean {
    const { active } = this.#deps.overrides;
    const { capacity } = active.applyRuleOverride(domain, list).limit;
    if (capacity > 0 || active.find(domain)?.forced === 'open') return true;
    // A revert shows only in the next whole minute, and the override is often cleared before that.
    const history = this.#deps.traffic.find(domain, list.path);
    const spared = history ? sumMinutes(history, seenMs - MINUTE_MS).spared : 0;
    return spared > HARM_RATIO * (usual?.allowed ?? 0);
  }

  /** Returns the list that was blamed when the loss began, or else the one whose requests have risen most since. */
  #findCause(
    { domain, rules }: DomainRules,
    { startMs, seenMs, listHash }: Episode,
  ): Rule | undefined {
    const lists = rules.filter((rule) => isBlocklist(rule) && !rule.shadowMode);
    const blamed = lists.filter((list) => hashName(list) === listHash);
    const rises = (blamed.length > 0 ? blamed : lists).map((list) => {
      const history = this.#deps.traffic.find(domain, list.path) ?? { minutes: [] };
      const countBefore = (endMs: WallMs): number => {
        const { rejected, spared } = sumMinutes(history, endMs - LOSS_MINUTES * MINUTE_MS, endMs);
        return rejected + spared;
      };
      return { list, rise: countBefore(seenMs) - countBefore(startMs) };
    });
    return rises.sort((a, b) => b.rise - a.rise)[0]?.list;
  }
}

function hashName(list: Rule): number {
  return hashSampledClient(formatLimitName(list));
}
