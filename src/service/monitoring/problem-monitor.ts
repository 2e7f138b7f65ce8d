/**
 * Exports this replica's problems as `weir_problem`, and logs when each starts and ends. It runs in the process that
 * serves the HTTP ports, with or without ADMIN_PORT.
 */
import { findLocalProblems } from '../../admin/live/notices.ts';
import { getErrorMessage } from '../../core/error-text.ts';
import { indexProblems, PROBLEM_KINDS, type ServiceProblem } from '../../core/problem-kinds.ts';
import { RecentIncrease } from '../../core/recent-increase.ts';
import type { DurationMs } from '../../core/time.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import { Poller } from '../../runtime/poller.ts';
import type { ReplicaContext } from '../replica-sync.ts';
import type { SideListener } from '../service.ts';

const POLL_INTERVAL_MS: DurationMs = 5000;
/** Over a shorter time, single timeouts would start and end the problem `fallback` again and again. */
const FALLBACK_WINDOW_MS: DurationMs = 60_000;
/** Further domains with the same kind of problem share one series without a domain. */
const DOMAINS_PER_KIND_MAX = 20;

export class ProblemMonitor implements SideListener {
  readonly #context: ReplicaContext;
  readonly #poller = new Poller(() => void this.#poll());
  readonly #requests = new RecentIncrease(FALLBACK_WINDOW_MS);
  readonly #degraded = new RecentIncrease(FALLBACK_WINDOW_MS);
  #current: ReadonlyMap<string, ServiceProblem> = new Map();
  #isPolling = false;

  constructor(context: ReplicaContext) {
    this.#context = context;
    context.telemetry.register('weir_problem', () =>
      Array.from(this.#current.values(), ({ kind, domain = '' }) => ({
        labels: { kind, domain, ...PROBLEM_KINDS[kind] },
        value: 1,
      })),
    );
  }

  async listen(): Promise<number> {
    this.#poller.start(POLL_INTERVAL_MS);
    return 0;
  }

  async close(): Promise<void> {
    this.#poller.stop();
  }

  async #poll(): Promise<void> {
    if (this.#isPolling) return;
    this.#isPolling = true;
    try {
      await this.#update();
    } catch (error) {
      this.#context.logger.error('cannot check for problems', { error: getErrorMessage(error) });
    }
    this.#isPolling = false;
  }

  async #update(): Promise<void> {
    const { replica, rules, overrides, replication, telemetry } = this.#context;
    const { problems, unmatched, isDraining } = await replica.diagnose();
    // A draining replica is not ready, which is no problem.
    if (isDraining) return;
    const [{ requests, degraded }, now] = [telemetry.totals, monotonicNow()];
    const state = {
      name: 'this replica',
      whyNotReady: replica.whyNotReady() ?? '',
      limitsProblem: rules.problem ?? '',
      replicationProblems: replication.health.messages,
      degraded: this.#degraded.update(degraded, now) / (this.#requests.update(requests, now) || 1),
      unmatched,
    };
    const deps = { overrides, replica, ruleSource: rules, wallNow };
    this.#replace(capDomains([...problems, ...(await findLocalProblems(state, deps))]));
  }

  #replace(next: ReadonlyMap<string, ServiceProblem>): void {
    const { logger } = this.#context;
    for (const [id, problem] of next) {
      if (this.#current.has(id)) continue;
      const { kind, domain, text } = problem;
      const runbook = `docs/runbooks.md#${PROBLEM_KINDS[kind].runbook}`;
      logger.warn('problem started', { kind, ...(domain && { domain }), problem: text, runbook });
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
