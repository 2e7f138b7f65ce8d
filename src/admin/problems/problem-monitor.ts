/**
 * Polls this replica's problems for `weir_problem`, and logs when each starts and ends. It runs in the process that
 * serves the HTTP ports, with or without ADMIN_PORT.
 */

import { getErrorMessage } from '../../core/error-text.ts';
import { indexProblems, PROBLEM_KINDS, type ServiceProblem } from '../../core/problem-kinds.ts';
import type { MonotonicMs } from '../../core/time.ts';
import type { ReplicationHealth } from '../../customers/replication/replication-health.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Telemetry } from '../../telemetry/telemetry.ts';
import type { LimitMonitorDependencies } from '../judge/judgment.ts';
import { LimitMonitor } from '../judge/limit-monitor.ts';
import type { Replica } from '../replica/replica.ts';
import { RecentFallbackRatio } from './fallback-ratio.ts';
import { findLocalProblems, type NoticeDependencies } from './find-problems.ts';
import { LeftoverMonitor } from './leftover-monitor.ts';

/** Further domains with the same kind of problem share one series without a domain. */
const DOMAINS_PER_KIND_MAX = 20;

export interface ProblemMonitorDependencies extends NoticeDependencies {
  readonly replica: Pick<Replica, 'readCounters' | 'diagnose' | 'whyNotReady'>;
  readonly ruleSource: Pick<RuleSource, 'current' | 'problem'>;
  readonly replication: { readonly health: Pick<ReplicationHealth, 'messages'> };
  readonly telemetry: Pick<Telemetry, 'totals' | 'addProblemSource'>;
  readonly logger: Pick<Logger, 'warn' | 'error'>;
  readonly traffic: LimitMonitorDependencies['traffic'];
  readonly findLastImport: LimitMonitorDependencies['findLastImport'];
  readonly listEdits: LimitMonitorDependencies['listEdits'];
  readonly isShadowMode: boolean;
  readonly monotonicNow: () => MonotonicMs;
}

export class ProblemMonitor {
  readonly limits: LimitMonitor;
  readonly #deps: ProblemMonitorDependencies;
  readonly #leftovers: LeftoverMonitor;
  readonly #fallback = new RecentFallbackRatio();
  #current: ReadonlyMap<string, ServiceProblem> = new Map();
  #isPolling = false;

  constructor(deps: ProblemMonitorDependencies) {
    this.#deps = deps;
    const { ruleSource: rules } = deps;
    this.limits = new LimitMonitor({ ...deps, rules });
    deps.telemetry.addProblemSource(() => this.limits.problems);
    this.#leftovers = new LeftoverMonitor(deps);
    deps.telemetry.addProblemSource(() => this.#leftovers.problems);
  }

  /** One problem of each kind and domain, without notes. */
  get problems(): Iterable<ServiceProblem> {
    return this.#current.values();
  }

  /** Never rejects. */
  async poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      await this.#update();
    } catch (error) {
      this.#deps.logger.error('cannot check for problems', { error: getErrorMessage(error) });
    }
    this.#isPolling = false;
  }

  async #update(): Promise<void> {
    const { replica, ruleSource, replication, telemetry, monotonicNow } = this.#deps;
    const { problems, unmatched, isDraining } = await this.limits.update((watch) =>
      replica.diagnose(watch),
    );
    // A draining replica is not ready, which is no problem.
    if (isDraining) return;
    await this.#leftovers.update();
    const state = {
      name: 'this replica',
      whyNotReady: replica.whyNotReady() ?? '',
      limitsProblem: ruleSource.problem ?? '',
      replicationProblems: replication.health.messages,
      degraded: this.#fallback.update(telemetry.totals, monotonicNow()),
      unmatched,
    };
    const all = [...problems, ...(await findLocalProblems(state, this.#deps))];
    this.#replace(capDomains(all.filter(({ kind }) => PROBLEM_KINDS[kind].severity !== 'note')));
  }

  #replace(next: ReadonlyMap<string, ServiceProblem>): void {
    const { logger } = this.#deps;
    for (const [id, problem] of next) {
      if (this.#current.has(id)) continue;
      const { kind, domain, text, commands } = problem;
      const runbook = `docs/runbooks.md#${PROBLEM_KINDS[kind].runbook}`;
      logger.warn('problem started', {
        kind,
        ...(domain && { domain }),
        problem: text,
        ...(commands && { fix: commands.join(' && ') }),
        runbook,
      });
    }
    for (const [id, { kind, domain }] of this.#current)
      if (!next.has(id)) logger.warn('problem ended', { kind, ...(domain && { domain }) });
    this.#current = next;
  }
}

/** Sorting keeps the same domains from one poll to the next, so that their alerts can fire. */
function capDomains(problems: readonly ServiceProblem[]): Map<string, ServiceProblem> {
  const counts = new Map<string, number>();
  const sorted = [...indexProblems(problems)].toSorted(([a], [b]) => (a < b ? -1 : 1));
  return indexProblems(
    sorted.map(([, problem]) => {
      const { kind } = problem;
      const count = (counts.get(kind) ?? 0) + 1;
      counts.set(kind, count);
      return count <= DOMAINS_PER_KIND_MAX ? problem : { kind, text: 'more domains are affected' };
    }),
  );
}
