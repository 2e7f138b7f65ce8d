/** Two replicas with the same settings and limits files. A key prefix separates them from other pairs in the same Redis. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { parseLimitCell } from '../../src/customers/records/customer-change.ts';
import { until } from '../support/waiting.ts';
import {
  type CustomerLimit,
  type Dated,
  formatEntries,
  type LimitsFile,
  type OperatorState,
  OVERRIDE_SECONDS,
  type Settings,
} from './inputs.ts';
import { HttpError, Replica } from './replica.ts';

export const AUTHOR = { by: 'combination test', reason: 'generated' };

/** Its limits show which operator changes a replica has received. */
const PROBE: LimitsFile = {
  domain: 'probe',
  descriptors: [{ key: 'via', rate_limit: { unit: 'day', requests_per_unit: 0 } }],
};
const VIA_OVERRIDE = [{ key: 'via', value: 'override' }];
const VIA_CUSTOMER_LIMIT = [{ key: 'via', value: 'customer' }];
const WRITE_ATTEMPTS_MAX = 5;
const UNAVAILABLE = 503;

export class ReplicaPair {
  readonly settings: Settings;
  readonly #directory = mkdtempSync(join(tmpdir(), 'weir-combinations-'));
  readonly #env: Readonly<Record<string, string>>;
  readonly #replicas: [Replica | null, Replica | null] = [null, null];
  #probeVersion = 0;

  constructor(
    name: string,
    settings: Settings,
    files: readonly LimitsFile[],
    redisEnv: Readonly<Record<string, string>>,
  ) {
    this.settings = settings;
    for (const file of [PROBE, ...files]) {
      writeFileSync(join(this.#directory, `${file.domain}.yaml`), stringify(file));
    }
    this.#env = {
      ...settings,
      LIMITS_DIRECTORY: this.#directory,
      ...redisEnv,
      CACHE_KEY_PREFIX: `${name}:`,
    };
  }

  replica(index: 0 | 1): Replica {
    const replica = this.#replicas[index];
    if (replica === null) throw new Error(`replica ${index} is not running`);
    return replica;
  }

  /** Starts the replica, after stopping it if it is running. */
  async restart(index: 0 | 1): Promise<void> {
    await this.#stop(index);
    this.#replicas[index] = await Replica.start(this.#env);
  }

  async stop(): Promise<void> {
    await Promise.all([this.#stop(0), this.#stop(1)]);
  }

  /** Replaces everything that operators have set in the domain. Call `publish` afterwards. */
  async changeOperatorState(
    index: 0 | 1,
    domain: string,
    before: OperatorState,
    { mode, overrides, customers }: OperatorState,
  ): Promise<void> {
    if (before.mode !== null || before.overrides.length > 0) {
      await this.#write(index, 'ClearOverrides', { target: { domain }, all: true });
    }
    if (mode !== null) await this.#setOverride(index, { target: { domain }, mode });
    for (const { target, effect } of overrides) {
      const change = 'limit' in effect ? { limit: String(effect.limit) } : effect;
      await this.#setOverride(index, { target: { domain, ...target }, ...change });
    }
    // The earlier records are removed first, because an update keeps the fields that it does not name.
    const changes = [
      ...before.customers.map(({ entries }) => [entries, ''] as const),
      ...customers.map((record) => [record.entries, formatCustomerLimit(record)] as const),
    ];
    for (const [entries, limit] of changes) {
      await this.#setCustomerLimit(index, domain, formatEntries(entries), limit);
    }
  }

  /** Writes a marker behind all earlier changes. Replicas receive changes in order, so `awaitChanges` can wait for it. */
  async publish(index: 0 | 1): Promise<void> {
    this.#probeVersion += 1;
    const [domain, limit] = [PROBE.domain, String(this.#probeVersion)];
    await this.#setOverride(index, { target: { domain, entries: VIA_OVERRIDE }, limit });
    await this.#setCustomerLimit(index, domain, formatEntries(VIA_CUSTOMER_LIMIT), limit);
  }

  /** Resolves when both replicas have all published changes and can read counters. */
  async awaitChanges(): Promise<void> {
    for (const replica of [this.replica(0), this.replica(1)]) {
      for (const entries of [VIA_OVERRIDE, VIA_CUSTOMER_LIMIT]) {
        await until(
          () => replica.getCounters(PROBE.domain, entries),
          ([counter]) => !counter?.unknown && counter?.capacity === this.#probeVersion,
        );
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  async #stop(index: 0 | 1): Promise<void> {
    const replica = this.#replicas[index];
    this.#replicas[index] = null;
    await replica?.stop();
  }

  #setOverride(index: 0 | 1, override: object): Promise<unknown> {
    const request = { override: { ...override, ...AUTHOR }, lasts: `${OVERRIDE_SECONDS}s` };
    return this.#repeatIfUnavailable(() => this.replica(index).admin('SetOverride', request));
  }

  /** '' removes the record. */
  #setCustomerLimit(
    index: 0 | 1,
    domain: string,
    descriptor: string,
    limit: string,
  ): Promise<unknown> {
    if (limit === '') return this.#write(index, 'DeleteCustomer', { domain, descriptor });
    return this.#write(index, 'UpdateCustomer', {
      domain,
      descriptor,
      change: parseLimitCell(limit),
    });
  }

  #write(index: 0 | 1, method: string, request: object): Promise<unknown> {
    return this.#repeatIfUnavailable(() =>
      this.replica(index).admin(method, { ...request, ...AUTHOR }),
    );
  }

  /** The admin API has a fixed Redis timeout, which a stalled machine can exceed. These writes are idempotent. */
  async #repeatIfUnavailable(write: () => Promise<unknown>): Promise<unknown> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await write();
      } catch (error) {
        const isUnavailable = error instanceof HttpError && error.status === UNAVAILABLE;
        if (!isUnavailable || attempt === WRITE_ATTEMPTS_MAX) throw error;
      }
    }
  }
}

function formatCustomerLimit(customer: CustomerLimit): string {
  const { name, plan, startsOn, isBlocked, dated } = customer;
  // This is the stored syntax, in which `unlimited` is a number.
  const requests = customer.requests === 'unlimited' ? 1e15 : customer.requests;
  const number = name === undefined ? requests : `${name}=${requests}`;
  if (isBlocked !== true && dated === undefined && (plan === undefined || number === undefined))
    return [plan ?? number, startsOn && `starts_on ${startsOn}`].filter(Boolean).join(' ');
  const limits = number === undefined ? undefined : [String(number)];
  return JSON.stringify({
    plan,
    limits,
    billingDay: startsOn?.toString(),
    blocked: isBlocked || undefined,
    dated: dated && formatDated(dated),
  });
}

function formatDated({ from, until: end, plan, limit }: Dated): string {
  const times = Object.entries({ from, until: end }).flatMap(([word, time]) =>
    time === undefined ? [] : [word, new Date(time).toISOString().replace('.000', '')],
  );
  const values = [
    plan !== undefined && (plan === '' ? 'no plan' : `plan ${plan}`),
    limit !== undefined && `${limit.name}=${limit.isTopUp ? '+' : ''}${limit.requests}`,
  ];
  return values.flatMap((value) => (value ? [value, ...times].join(' ') : [])).join('; ');
}
