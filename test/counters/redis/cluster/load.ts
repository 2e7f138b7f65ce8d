/** Generates continuous load from several callers and records the results. */
import {
  type ChargeGroup,
  ChargePolicy,
  COUNT_MAX,
  type CounterStore,
} from '../../../../src/limiter/counter-store.ts';
import { buildGroup, charge, sendGroups } from '../../../contract/charges.ts';
import { pause, until } from '../../../support/child.ts';

const CALLERS = 8;
/** Keeps the callers from always landing in the same batch. */
const THINK_TIME_MS = 1;

export class Load {
  /** The hits per key that were requested. */
  readonly requested = new Map<string, number>();
  #responses = 0;
  /** The number of charges that Redis did not serve, by reason. */
  readonly reasons = new Map<string, number>();
  #isStopped = false;
  readonly #callers: Promise<void>[];
  readonly #onResponse: (group: ChargeGroup) => void;

  constructor(
    store: CounterStore,
    makeGroup: (number: number) => ChargeGroup,
    onResponse: (group: ChargeGroup) => void = () => {},
  ) {
    this.#onResponse = onResponse;
    let number = 0;
    const run = async (): Promise<void> => {
      while (!this.#isStopped) {
        number += 1;
        // Each caller waits for its response before the next request.
        // oxlint-disable-next-line no-await-in-loop
        await this.#chargeOnce(store, makeGroup(number));
        // oxlint-disable-next-line no-await-in-loop
        await pause(THINK_TIME_MS);
      }
    };
    this.#callers = Array.from({ length: CALLERS }, run);
  }

  /** Resolves after `count` further responses. */
  async waitForResponses(count: number): Promise<void> {
    const target = this.#responses + count;
    await until(
      () => this.#responses,
      (responses) => responses >= target,
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#callers);
  }

  async #chargeOnce(store: CounterStore, group: ChargeGroup): Promise<void> {
    await sendGroups(store, [group]);
    for (const { key, hits, degraded } of group.charges) {
      add(this.requested, key, hits);
      if (group.failure !== null || degraded !== null)
        add(this.reasons, String(group.failure?.code ?? degraded), 1);
    }
    this.#onResponse(group);
    this.#responses += 1;
  }
}

function add(map: Map<string, number>, key: string, amount: number): void {
  map.set(key, (map.get(key) ?? 0) + amount);
}

/** Returns a generator of requests with all policies, none of which exceeds its limit. */
export function createMixedGroups(keys: readonly string[]): (number: number) => ChargeGroup {
  const POLICIES = [ChargePolicy.ALL, ChargePolicy.STOP_WHEN_OVER, ChargePolicy.ALL_OR_NOTHING];
  return (number) => {
    const size = 1 + (number % 3);
    const charges = Array.from({ length: size }, (_, index) =>
      charge({ key: keys[(number * 7 + index * 13) % keys.length] as string, limit: COUNT_MAX }),
    );
    const policy = POLICIES[number % POLICIES.length] as ChargePolicy;
    return buildGroup(charges, { policy, requestId: number % 5 === 0 ? `r${number}` : '' });
  };
}

/** Reads the count of each key. A failed read gives NaN. */
export async function readCounts(
  store: CounterStore,
  keys: Iterable<string>,
): Promise<Map<string, number>> {
  const peeks = [...keys].map((key) => buildGroup([charge({ key, hits: 0 })]));
  await sendGroups(store, peeks);
  return new Map(
    peeks.map(({ charges: [peek], failure }) => [
      peek?.key as string,
      failure === null ? (peek?.after as number) : Number.NaN,
    ]),
  );
}

export function sumCounts(counts: ReadonlyMap<string, number>): number {
  return [...counts.values()].reduce((sum, count) => sum + count, 0);
}
