/**
 * The three health signals of this replica.
 *
 * - `isReady` (GET /ready): the replica should receive new traffic. It is false until rules are loaded, because the
 *   replica would allow requests that other replicas reject.
 * - `isServing` (gRPC health, which Envoy checks): like `isReady`, but also true if there are no limits files
 *   at all, which is not an error. It is false while this process alone lacks Redis.
 * - `isHealthy` (GET /healthcheck, usually the liveness probe): by default, it stays true without rules,
 *   because a restart would not load any.
 *
 * By default, all three ignore a store outage, because the failure modes still enforce limits. All three are false
 * while Redis has refused this replica since it started. Draining makes all three false permanently.
 */
import { RULES_MISSING } from '../../limiter/rule-source.ts';

export interface InitialHealth {
  /** HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED: `isHealthy` also requires rules. */
  readonly needsRules: boolean;
  readonly hasRules: boolean;
  /** Whether the counter store is healthy. */
  readonly store: boolean;
}

export type HealthListener = (isServing: boolean) => void;

/** Only a few components listen, so exceeding this number indicates a leak and makes `onChange` throw. */
const LISTENERS_MAX = 16;

export class HealthState {
  readonly #needsRules: boolean;
  #hasRules: boolean;
  #isUnconfigured = false;
  #isStoreHealthy: boolean;
  #storeRefusal: string | null = null;
  #recordRefusal: string | null = null;
  #isCutOff = false;
  #isDraining = false;
  readonly #listeners: HealthListener[] = [];

  constructor(initial: InitialHealth) {
    this.#needsRules = initial.needsRules;
    this.#hasRules = initial.hasRules;
    this.#isStoreHealthy = initial.store;
  }

  get isHealthy(): boolean {
    const isStoreUsable = this.#isStoreHealthy && this.storeRefusal === null;
    return (this.#hasRules || !this.#needsRules) && isStoreUsable && !this.#isDraining;
  }

  /** Why Redis has refused this replica since it started, or null. */
  get storeRefusal(): string | null {
    return this.#storeRefusal ?? this.#recordRefusal;
  }

  get isReady(): boolean {
    return this.whyNotReady === '';
  }

  get isDraining(): boolean {
    return this.#isDraining;
  }

  get isServing(): boolean {
    return !this.#isCutOff && (this.isReady || (this.#isUnconfigured && this.isHealthy));
  }

  /** The reason to show an operator, or '' if the replica is ready. */
  get whyNotReady(): string {
    if (this.#isDraining) return 'draining';
    if (this.storeRefusal !== null) return this.storeRefusal;
    if (!this.#hasRules) return RULES_MISSING;
    return this.#isStoreHealthy ? '' : 'no connection to Redis';
  }

  /** Records whether any domain has active rules. `isUnconfigured` means that no domain exists, valid or invalid. */
  setRules(hasRules: boolean, isUnconfigured = false): void {
    const wasServing = this.isServing;
    this.#hasRules = hasRules;
    this.#isUnconfigured = isUnconfigured;
    this.#notifyIfChanged(wasServing);
  }

  setStoreHealthy(isHealthy: boolean): void {
    const wasServing = this.isServing;
    this.#isStoreHealthy = isHealthy;
    this.#notifyIfChanged(wasServing);
  }

  setStoreRefusal(reason: string | null): void {
    const wasServing = this.isServing;
    this.#storeRefusal = reason;
    this.#notifyIfChanged(wasServing);
  }

  /** Like `setStoreRefusal`, for the customer records. */
  setRecordRefusal(reason: string | null): void {
    const wasServing = this.isServing;
    this.#recordRefusal = reason;
    this.#notifyIfChanged(wasServing);
  }

  /**
   * Affects only `isServing`, because Envoy calls all replicas if none is healthy. Failing /ready could leave a Service
   * without endpoints.
   */
  setCutOff(isCutOff: boolean): void {
    const wasServing = this.isServing;
    this.#isCutOff = isCutOff;
    this.#notifyIfChanged(wasServing);
  }

  startDraining(): void {
    const wasServing = this.isServing;
    this.#isDraining = true;
    this.#notifyIfChanged(wasServing);
  }

  /** Calls the listener whenever `isServing` changes. Listeners cannot be removed. */
  onChange(listener: HealthListener): void {
    if (this.#listeners.length >= LISTENERS_MAX) throw new Error('health: too many listeners');
    this.#listeners.push(listener);
  }

  #notifyIfChanged(wasServing: boolean): void {
    const isServing = this.isServing;
    if (isServing === wasServing) return;
    for (const listener of this.#listeners) listener(isServing);
  }
}
