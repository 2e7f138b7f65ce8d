/**
 * After any mix of retries, rejections by another rule, credits and raises, a customer who keeps sending gets exactly the
 * quota that they paid for, and the bill equals the allowed requests.
 */
// @module-tag slow
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startClusterFixture } from '../../support/redis/cluster-fixture.ts';
import { startReplica } from '../../support/replica-pair.ts';
import { fc, SEED } from '../../support/seeded.ts';

const CUSTOMERS = Number(process.env['PAID_CUSTOMERS'] ?? 2);
const RAISES = ['webhook', 'import', 'schedule', 'edit', 'override'] as const;
/** These raises change a customer record, which needs Redis. */
const RECORD_RAISES: readonly string[] = ['webhook', 'import', 'schedule'];
const PLANS = RECORD_RAISES.length;
const BURST = 2;
const OVERRIDE_HITS = 4;
/** A plan must start in the future, and a busy machine needs a longer lead. */
const LEADS_MS = [100, 1000, 5000, 30_000];

const countQuota = (plan: number, edits: number): number => 5 + 3 * plan + edits;

function formatLimits(edits: number): string {
  const plans = Array.from(
    { length: PLANS },
    (_, at) => `p${at + 1}: ${countQuota(at + 1, edits)}`,
  );
  return `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: quota, unit: year, requests_per_unit: ${countQuota(0, edits)}, plans: { ${plans.join(', ')} }, keep_periods: 1 }
  - { key: burst, rate_limit: { unit: year, requests_per_unit: ${BURST} } }
`;
}

const anyTraffic = fc.record({
  kind: fc.constantFrom('retries', 'retries', 'burst', 'refund', 'forgive', 'lower'),
  size: fc.integer({ min: 1, max: 12 }),
});
/** Every customer gets each sort of raise once, with other steps before each. */
const anyHistory = fc
  .tuple(
    fc.shuffledSubarray([...RAISES], { minLength: RAISES.length }),
    fc.array(fc.array(anyTraffic, { minLength: 1, maxLength: 3 }), { minLength: 5, maxLength: 5 }),
  )
  .map(([raises, others]) =>
    raises.flatMap((kind, at) => [...(others[at] ?? []), { kind, size: 0 }]),
  );

type Replica = Awaited<ReturnType<typeof startReplica>>;

/** Drives one customer, and knows what the customer is owed. */
class Customer {
  #plan = 0;
  #override: number | null = null;
  #used = 0;
  #bill = 0;
  #calls = 0;
  readonly #name: string;
  readonly #target: string;
  readonly #fleet: { replicas: Replica[]; edits: number };

  constructor(name: string, fleet: { replicas: Replica[]; edits: number }) {
    this.#name = name;
    this.#target = `customer=${name}`;
    this.#fleet = fleet;
  }

  get #quota(): number {
    return this.#override ?? countQuota(this.#plan, this.#fleet.edits);
  }

  get #replica(): Replica {
    const { replicas } = this.#fleet;
    return replicas[this.#calls++ % replicas.length] as Replica;
  }

  /** Sends the requests at once. */
  async retries(count: number): Promise<void> {
    const sent = Array.from({ length: count }, () => this.#replica.allowed(this.#target, 1));
    this.#expectAllowed(await Promise.all(sent), count);
  }

  /** Another rule rejects all but the first requests. */
  async burst(count: number): Promise<void> {
    const text = `${this.#target} + burst=${this.#name}-${this.#calls}`;
    const results: number[] = [];
    for (let sent = 0; sent < count; sent++) results.push(await this.#replica.allowed(text, 1));
    this.#expectAllowed(results, Math.min(count, BURST));
  }

  async refund(size: number): Promise<void> {
    const hits = Math.min(size, this.#used);
    if (hits === 0) return;
    await this.expectBill();
    await this.#run(`counter credit shop ${this.#target} --hits ${hits}`);
    this.#used -= hits;
    this.#bill -= hits;
  }

  async forgive(hits: number): Promise<void> {
    await this.#run(`counter credit shop ${this.#target} --hits ${hits} --quota-only`);
    this.#used = Math.max(0, this.#used - hits);
  }

  async lower(count: number): Promise<void> {
    await this.#run(`counter credit shop ${this.#target} --down-to ${count}`);
    this.#used = Math.min(this.#used, count);
  }

  async webhook(): Promise<void> {
    await this.#run(`customer set shop ${this.#target} --plan p${++this.#plan}`);
  }

  async import(): Promise<void> {
    const table = join(this.#replica.directory, 'customers.csv');
    writeFileSync(table, `Customer,Plan\n${this.#name},p${++this.#plan}\n`);
    await this.#run(`customer import shop ${table}`);
  }

  async schedule(): Promise<void> {
    const command = `customer set shop ${this.#target} --plan p${++this.#plan} --reason test --from`;
    for (const leadMs of LEADS_MS) {
      const from = new Date(Date.now() + leadMs).toISOString();
      const [code, ...lines] = await this.#replica.weir(...command.split(' '), from);
      if (code === 0) return;
      expect(lines.join('\n')).toContain('is in the past');
    }
  }

  edit(): void {
    const limits = formatLimits(++this.#fleet.edits);
    for (const { directory } of this.#fleet.replicas)
      writeFileSync(join(directory, 'limits.yaml'), limits);
  }

  async override(): Promise<void> {
    this.#override = this.#quota + OVERRIDE_HITS;
    await this.#run(`override set shop ${this.#target} --limit ${this.#override}`);
  }

  /** An override would hide the next raise, so an edit that is larger replaces it. */
  async endOverride(): Promise<void> {
    if (this.#override === null) return;
    this.#override = null;
    this.#fleet.edits += OVERRIDE_HITS;
    this.edit();
    await this.#run(`override clear shop ${this.#target}`);
  }

  async awaitQuota(): Promise<void> {
    for (const { counters } of this.#fleet.replicas) {
      const readLimit = async () => (await counters(this.#target))[0]?.allows;
      await expect.poll(readLimit).toBe(`${this.#quota}/year`);
    }
  }

  async expectBill(): Promise<void> {
    const readBill = async (): Promise<number> => {
      const [, ...lines] = await this.#replica.weir(
        ...'usage shop --limit quota --format csv'.split(' '),
      );
      const [titles = [], ...rows] = lines
        .join('\n')
        .split('\n')
        .map((line) => line.trim().split(','));
      return Number(rows.find((row) => row.includes(this.#name))?.[titles.indexOf('allowed')] ?? 0);
    };
    await expect.poll(readBill).toBe(this.#bill);
  }

  #expectAllowed(results: number[], allowedMax: number): void {
    const allowed = Math.min(allowedMax, this.#quota - this.#used);
    expect(results.filter(Boolean)).toHaveLength(allowed);
    this.#used += allowed;
    this.#bill += allowed;
  }

  async #run(command: string): Promise<void> {
    const [code, ...lines] = await this.#replica.weir(...command.split(' '), '--reason', 'test');
    expect(code, `${command}\n${lines.join('\n')}`).toBe(0);
  }
}

async function startCluster(): Promise<Record<string, string>> {
  const cluster = await startClusterFixture({ hasReplicas: false });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  await cluster.tolerateDelays();
  return {
    REDIS_TYPE: 'CLUSTER',
    REDIS_URL: cluster
      .nodes()
      .map(({ address }) => address)
      .join(),
  };
}

test.each([
  ['in memory', 1, () => Promise.resolve({})],
  ['on one Redis', 2, async () => ({ REDIS_URL: `127.0.0.1:${(await startOwnRedis()).port}` })],
  ['on a cluster', 2, startCluster],
])(
  'a customer gets the quota that they paid for, and an exact bill, %s',
  async (_, size, startStore) => {
    const env = await startStore();
    const replicas: Replica[] = [];
    while (replicas.length < size) replicas.push(await startReplica(formatLimits(0), { env }));
    const fleet = { replicas, edits: 0 };
    const histories = await fc.sample(anyHistory, { seed: SEED, numRuns: CUSTOMERS });
    for (const [index, history] of histories.entries()) {
      const customer = new Customer(`c${index}`, fleet);
      for (const { kind, size: amount } of history) {
        if (!('REDIS_URL' in env) && RECORD_RAISES.includes(kind)) continue;
        const isRaise = amount === 0;
        if (isRaise) await customer.endOverride();
        await customer[kind](amount);
        if (isRaise) await customer.awaitQuota();
      }
      await customer.retries(countQuota(PLANS, fleet.edits) + 10);
      await customer.expectBill();
    }
  },
);
