/** The last step of the rollout gate, which applies the rule of `siblings/joining.ts`. */
import type { Replica } from '../../admin/replica/replica.ts';
import type { DurationMs } from '../../core/time.ts';
import { mustAwaitFleet } from '../../counters/siblings/joining.ts';
import { pause } from '../../runtime/waits.ts';
import type { Settings } from '../../settings/settings.ts';
import { ReadyReplicas } from './ready-replicas.ts';
import { STARTING } from './startup-gate.ts';

const LOOKUP_INTERVAL_MS: DurationMs = 1000;
const COUNTS_MISSING =
  'this replica has not reached a writable Redis yet, so it would allow every limit again beside the ready replicas: repair Redis or REDIS_URL, or set LIMITS_FAILURE_MODE=open to start without the counts';

export class FleetWait {
  readonly #settings: Settings;
  readonly #replica: Pick<Replica, 'getMembership'>;
  /** Aborted once the wait is over, which is for good. */
  readonly #over = new AbortController();
  /** Null until the first lookup has ended. */
  #isAnotherReady: boolean | null = null;

  constructor(settings: Settings, replica: Pick<Replica, 'getMembership'>) {
    this.#settings = settings;
    this.#replica = replica;
    const { health, redis, counters } = settings;
    // Divided limits need neither siblings nor counts.
    const isDivided = counters.localReplicas !== 'auto' && counters.localReplicas > 1;
    if (health.replicasDnsName === '' || redis === null || isDivided) this.stop();
  }

  /** Why the replica must stay unready, or null. */
  get reason(): string | null {
    if (!this.#isWaiting()) return null;
    // Every replica passes through the other states, so they are no problem to report.
    const isStuck = this.#isAnotherReady === true && this.#replica.getMembership() === 'unlisted';
    return isStuck ? COUNTS_MISSING : STARTING;
  }

  start(): void {
    void this.#watchReplicas();
  }

  stop(): void {
    this.#over.abort();
  }

  #isWaiting(): boolean {
    if (this.#over.signal.aborted) return false;
    if (mustAwaitFleet(this.#replica.getMembership(), this.#isAnotherReady ?? true)) return true;
    this.stop();
    return false;
  }

  async #watchReplicas(): Promise<void> {
    const { health, server } = this.#settings;
    const replicas = new ReadyReplicas(health.replicasDnsName, server);
    while (this.#isWaiting()) {
      this.#isAnotherReady = await replicas.isAnotherReady();
      if (this.#isWaiting()) await pause(LOOKUP_INTERVAL_MS, this.#over.signal);
    }
  }
}
