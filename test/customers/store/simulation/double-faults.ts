/**
 * One seeded run of a double fault: Redis loses writes, and the only replica that has them is away while others write.
 * When that replica returns, the records must be those that the same writes give without any fault.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Redis } from 'ioredis';
import {
  type CustomerChange,
  REMOVE_ALL_FIELDS,
} from '../../../../src/customers/records/customer-change.ts';
import {
  type CustomerRecord,
  formatCustomerRecord,
  parseCustomerRecord,
  sortAmounts,
} from '../../../../src/customers/records/customer-record.ts';
import { type DatedValue, getDatedField } from '../../../../src/customers/records/dated-value.ts';
import { listSetFields } from '../../../../src/customers/records/record-fields.ts';
import type { RedisCustomerStore } from '../../../../src/customers/store/redis-customer-store.ts';
import { createDice, type Dice } from '../../../support/dice.ts';
import { createStore, listRecords } from '../fixture.ts';
import { FaultyRedis } from './faulty-redis.ts';
import { Violation } from './oracle.ts';

const DESCRIPTORS = Array.from({ length: 5 }, (_, index) => `user=u${index}`);
const DAY_MS = 86_400_000;
const SPAN = { from: 0, until: Date.UTC(2100, 0) };
const ALL_HISTORY = { matches: () => true, countMax: 1000, pageToken: '' };

type Change = CustomerChange & { readonly dated?: DatedValue };

/** Rejects with a Violation. */
export async function simulateDoubleFault(connection: Redis, seed: number): Promise<void> {
  const dice = createDice(seed);
  const redis = new FaultyRedis(connection);
  const clients = new Clients(dice);
  const open = (aheadMs = 0) => createStore(redis, { wallNow: () => Date.now() + aheadMs });
  await redis.restartEmpty();
  const first = open(dice(2) * DAY_MS);
  await clients.write(first, 6);
  await redis.replicate();
  await clients.write(first, 6);

  const isEmptied = dice(3) === 0;
  const previousPrimary = await redis.dump();
  await (isEmptied ? redis.restartEmpty() : redis.failOver());
  const second = open();
  if (dice(3) === 0) await clients.restoreBackup(second);
  await clients.write(second, 6);
  if (!isEmptied && dice(2) === 0) {
    // The first replica has not noticed the failover, so the newest writes go to the previous primary.
    const newPrimary = await redis.dump();
    await redis.restore(previousPrimary);
    await clients.write(first, 4);
    await redis.restore(newPrimary);
  }
  // Redis may lose its data again, and get it back from the second replica.
  if (dice(3) === 0) await redis.restartEmpty().then(() => second.sync());

  const returning = open();
  await returning.replicator.seed(first.replicator.copy, first.replicator.intents);
  const before = await listRecords(second);
  const actual = await listRecords(returning);
  if (!isDeepStrictEqual(actual, clients.expected))
    throw new Violation(
      'outdated intent',
      `${JSON.stringify([actual, clients.expected])} (seed ${seed})`,
    );
  if (!isDeepStrictEqual(await listRecords(open()), actual))
    throw new Violation('divergence', `seed ${seed}`);
  await second.sync();
  const { entries } = await second.readHistory(ALL_HISTORY);
  const isReported = second.replicator.recovery && entries[0]?.text.includes('redis-restored');
  if (!(isReported || isDeepStrictEqual(before, actual)))
    throw new Violation('unreported recovery', `seed ${seed}`);
}

/** Makes random writes, and applies each to a model that loses nothing. */
class Clients {
  readonly #dice: Dice;
  readonly #model = new Map<string, string>();
  #values = 0;

  constructor(dice: Dice) {
    this.#dice = dice;
  }

  get expected(): Record<string, string> {
    return Object.fromEntries([...this.#model].filter(([, text]) => text !== ''));
  }

  async write(store: RedisCustomerStore, countMax: number): Promise<void> {
    for (let count = 1 + this.#dice(countMax); count > 0; count -= 1) {
      const [descriptor, change] = [DESCRIPTORS[this.#dice(5)] as string, this.#createChange()];
      this.#model.set(descriptor, applyChange(this.#model.get(descriptor) ?? '', change));
      await store.update('shop', [descriptor], ([text = '']) => ({
        texts: [applyChange(text, change)],
        fields: [listFields(change)],
        history: [],
      }));
    }
  }

  async restoreBackup(store: RedisCustomerStore): Promise<void> {
    const rows = DESCRIPTORS.filter(() => this.#dice(2) === 0).map((descriptor) => ({
      descriptor,
      text: applyChange('', this.#createChange()),
    }));
    this.#model.clear();
    for (const { descriptor, text } of rows) this.#model.set(descriptor, text);
    const target = { domain: 'shop', id: await store.beginImport('shop') };
    await store.addImportRows(target, rows);
    const describe = () => ({ domain: 'shop', descriptor: '', text: 'import' });
    const options = { isReplace: true, isDryRun: false, rowCount: rows.length, describe };
    await store.commitImport(target, options);
  }

  #createChange(): Change {
    this.#values += 1;
    const amount = String(this.#values);
    const changes: Change[] = [
      { plan: `p${amount}` },
      { plan: `p${amount}`, billingDay: String(1 + (this.#values % 28)) },
      { limits: [{ name: 'daily', amount }] },
      { limits: [{ name: 'monthly', amount }] },
      { dated: { kind: 'plan', plan: `t${amount}`, ...SPAN } },
      { dated: { kind: 'top-up', name: 'daily', requests: this.#values, ...SPAN } },
      { blocked: true },
      { blocked: false },
      REMOVE_ALL_FIELDS,
    ];
    return changes[this.#dice(changes.length)] as Change;
  }
}

function listFields(change: Change): string[] {
  if (change.dated !== undefined) return [getDatedField(change.dated)];
  return [...listSetFields(change), ...(change.datedValues === '' ? ['dated'] : [])];
}

/** Every new plan differs from the previous one, so it ends a dated plan. */
function applyChange(text: string, { limits = [], ...change }: Change): string {
  const record = parseCustomerRecord(text) as CustomerRecord;
  const kept = record.amounts.filter(
    (amount) => change.clearLimits !== true && limits.every(({ name }) => name !== amount.name),
  );
  const added = limits.map(({ name, amount }) => ({ name, requests: Number(amount), per: '' }));
  const ended = change.plan === undefined ? change.dated?.kind : 'plan';
  const dated = (record.dated ?? []).filter(
    ({ kind }) => change.datedValues !== '' && kind !== ended,
  );
  return formatCustomerRecord({
    dated: change.dated === undefined ? dated : [...dated, change.dated],
    plan: change.plan ?? record.plan,
    amounts: sortAmounts([...kept, ...added]),
    billingDay: change.billingDay ?? record.billingDay,
    isBlocked: change.blocked ?? record.isBlocked,
  });
}
