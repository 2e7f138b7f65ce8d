/**
 * One seeded run of three replicas. The scheduler interleaves their Redis calls and injects faults. At the end the
 * faults stop, and the replicas must converge on every acknowledged write.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Redis } from 'ioredis';
import type { RedisCustomerStore } from '../../../../src/customers/store/redis-customer-store.ts';
import { createDice, type Dice } from '../../../support/dice.ts';
import { KEYS, type Table } from '../fixture.ts';
import { ALL_KEYS, FaultyRedis } from './faulty-redis.ts';
import { type Operation, Oracle, Violation } from './oracle.ts';
import { type Delivery, SimulatedReplica } from './replica.ts';

const STEPS = 250;
const STEP_MS = 200;
const DESCRIPTORS = Array.from({ length: 12 }, (_, index) => `user=u${index}`);
const HEALING_ROUNDS = 4;

/** Returns the number of acknowledged writes. Rejects with a Violation. */
export async function simulate(redis: Redis, seed: number): Promise<number> {
  const simulation = new Simulation(new FaultyRedis(redis), createDice(seed));
  try {
    return await simulation.run();
  } catch (error) {
    (error as Error).message += ` (seed ${seed})`;
    throw error;
  }
}

class Simulation {
  readonly #redis: FaultyRedis;
  readonly #dice: Dice;
  readonly #oracle = new Oracle();
  readonly #replicas: SimulatedReplica[];
  #step = 0;
  #texts = 0;
  #acknowledged = 0;

  constructor(redis: FaultyRedis, dice: Dice) {
    this.#redis = redis;
    this.#dice = dice;
    this.#replicas = [0, 1, 2].map(() => this.#createReplica());
  }

  async run(): Promise<number> {
    await this.#redis.restartEmpty();
    for (; this.#step < STEPS; this.#step += 1) {
      await this.#injectFault();
      const replica = this.#pick(this.#replicas);
      if (replica.frozenUntil > this.#step) continue;
      const before = replica.store.replicator.copy.records;
      if (replica.isBusy) await replica.step(this.#pickDelivery());
      else await replica.start((store) => this.#runTask(store, replica));
      const { records, lost } = replica.store.replicator.copy;
      if (records !== before && lost === null) this.#oracle.checkAtomicity(replica.table);
    }
    await this.#heal();
    return this.#acknowledged;
  }

  async #heal(): Promise<void> {
    for (const replica of this.#replicas) await replica.finish();
    for (let round = 0; round <= HEALING_ROUNDS; round += 1) {
      // The last round adds a replica that knows only what Redis has.
      if (round === HEALING_ROUNDS) this.#replicas.push(this.#createReplica());
      this.#step += 100;
      for (const replica of this.#replicas) {
        await replica.start((store) => store.sync());
        await replica.finish();
      }
    }
    const [first, ...others] = this.#replicas.map(({ table }) => table);
    if (!others.every((table) => isDeepStrictEqual(table, first)))
      throw new Violation('divergence', JSON.stringify([first, ...others]));
    this.#oracle.checkDurability(first ?? {});
  }

  async #injectFault(): Promise<void> {
    const faults = [
      () => this.#redis.replicate(),
      () => this.#redis.replicate(),
      () => this.#redis.failOver(),
      () => this.#redis.restartEmpty(),
      () => this.#redis.evict(this.#pick(ALL_KEYS)),
      () => this.#redis.evict(this.#pick([KEYS.records, KEYS.nextRecords])),
      () => this.#redis.evict(KEYS.nextRecords),
      () => this.#restartReplica(),
      async () => {
        this.#pick(this.#replicas).frozenUntil = this.#step + this.#dice(80);
      },
    ];
    await faults[this.#dice(110)]?.();
  }

  /** The replica crashes in the middle of its task. It loses its snapshot only if another replica has the same copy. */
  async #restartReplica(): Promise<void> {
    const index = this.#dice(this.#replicas.length);
    const { copy, intents } = (this.#replicas[index] as SimulatedReplica).store.replicator;
    const replica = this.#createReplica();
    this.#replicas[index] = replica;
    const hasTwin = this.#replicas.some(({ store }) =>
      isDeepStrictEqual(store.replicator.copy.vector, copy.vector),
    );
    if (!hasTwin) await replica.store.replicator.seed(copy, intents);
  }

  #runTask(store: RedisCustomerStore, replica: SimulatedReplica): Promise<unknown> {
    const kind = this.#dice(10);
    if (kind < 4) return store.sync();
    return kind < 8 ? this.#update(store, replica) : this.#import(store, replica);
  }

  #update(store: RedisCustomerStore, replica: SimulatedReplica): Promise<void> {
    const writes = this.#createWrites(1 + this.#dice(2), 3);
    const operation = this.#oracle.begin(writes, this.#step);
    const plan = () => {
      this.#observe(operation, replica);
      return { texts: Object.values(writes), history: [] };
    };
    return this.#track(operation, store.update('shop', Object.keys(writes), plan));
  }

  async #import(store: RedisCustomerStore, replica: SimulatedReplica): Promise<void> {
    const table = this.#createWrites(10, 0);
    const isReplace = this.#dice(3) === 0;
    const rows = Object.entries(table).map(([descriptor, text]) => ({ descriptor, text }));
    const target = { domain: 'shop', id: await store.beginImport('shop') };
    const begunAt = this.#step;
    await store.addImportRows(target, rows.slice(0, 3));
    await store.addImportRows(target, rows.slice(3));
    const removals = Object.fromEntries(DESCRIPTORS.map((descriptor) => [descriptor, '']));
    const operation = this.#oracle.begin({ ...(isReplace && removals), ...table }, this.#step);
    const describe = () => {
      this.#observe(operation, replica);
      return { domain: 'shop', descriptor: '', text: 'import' };
    };
    const options = { isReplace, isDryRun: false, rowCount: rows.length, describe };
    await this.#track(operation, store.commitImport(target, options));
    if (operation.outcome === 'acknowledged') this.#oracle.checkImport(operation, begunAt);
  }

  /** A copy that reports a loss does not know which writes its records come from. */
  #observe(operation: Operation, { store, table }: SimulatedReplica): void {
    operation.before = store.replicator.copy.lost === null ? table : {};
  }

  async #track(operation: Operation, result: Promise<unknown>): Promise<void> {
    operation.outcome = await result.then(
      () => 'acknowledged' as const,
      ({ message }: Error) => (message.includes('may or may not') ? 'unknown' : 'rejected'),
    );
    operation.endedAt = this.#step;
    if (operation.outcome === 'acknowledged') this.#acknowledged += 1;
  }

  /** Half of the texts do not fit the short syntax. `removals` is out of 10. */
  #createWrites(count: number, removals: number): Table {
    const createText = (): string => {
      this.#texts += 1;
      if (this.#dice(10) < removals) return '';
      if (this.#dice(2) === 0) return `p${this.#texts}`;
      if (this.#texts % 2 === 0)
        return `{"plan":null,"dated":"plan p${this.#texts} until 2100-01-01T00:00:00Z"}`;
      return `{"plan":"p${this.#texts}","blocked":true}`;
    };
    return Object.fromEntries(
      Array.from({ length: count }, () => [this.#pick(DESCRIPTORS), createText()]),
    );
  }

  #createReplica(): SimulatedReplica {
    return new SimulatedReplica(this.#redis, () => 1_800_000_000_000 + this.#step * STEP_MS);
  }

  #pickDelivery(): Delivery {
    return (['request lost', 'reply lost'] as const)[this.#dice(60)] ?? 'delivered';
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#dice(items.length)] as T;
  }
}
