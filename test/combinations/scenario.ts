/** One generated domain: sends its calls one at a time to random replicas, and shows every result to the oracle. */
import { expect } from 'vitest';
import { stringify } from 'yaml';
import { until } from '../support/waiting.ts';
import type { PairCoverage } from './features.ts';
import {
  generateCall,
  generateEntries,
  generateOperatorState,
  generateRelease,
} from './generate/actions.ts';
import type { Domain, Route } from './generate/limits-file.ts';
import type { Random } from './generate/random.ts';
import {
  BILLING_DAY_KEY,
  type Call,
  type Entry,
  formatEntries,
  listRateLimits,
  type Slot,
} from './inputs.ts';
import { Oracle } from './oracle/oracle.ts';
import { formatUsage } from './oracle/usage.ts';
import { AUTHOR, type ReplicaPair } from './pair.ts';
import {
  formatCounter,
  formatExplained,
  formatResponse,
  readResponse,
  readSlotToken,
} from './transcript.ts';

const HISTORY_LENGTH = 16;
/** Above this number of possible states, the scenario reads counters to find out which state is real. */
const STATES_MAX = 6;
const INSPECTION_PROBABILITY = 0.04;
/** An inspection has a fixed Redis timeout, which a stalled machine can exceed. It then has no count to compare. */
const READ_TIMEOUT = 'no reply from Redis';

export class Scenario {
  readonly #domain: Domain;
  readonly #pair: ReplicaPair;
  readonly #random: Random;
  readonly #oracle: Oracle;
  readonly #coverage: PairCoverage;
  /** The most recent steps. They are formatted only after a failure. */
  readonly #history: (() => string)[] = [];
  /** Allowed calls that hold concurrency slots. */
  readonly #inFlight: { readonly call: Call; readonly slot: Slot }[] = [];
  /** The descriptors of the calls since the oracle last had a single state. */
  readonly #uncertain = new Map<string, readonly Entry[]>();
  #now = 0;

  constructor(domain: Domain, pair: ReplicaPair, random: Random, coverage: PairCoverage) {
    this.#domain = domain;
    this.#pair = pair;
    this.#random = random;
    this.#oracle = new Oracle(domain.file, pair.settings);
    this.#coverage = coverage;
  }

  setClock(now: number): void {
    this.#now = now;
    this.#oracle.setClock(now);
    this.note(() => `clock set to ${new Date(now).toISOString()}`);
  }

  note(format: () => string): void {
    if (this.#history.push(format) > HISTORY_LENGTH) this.#history.shift();
  }

  /** Describes the scenario for a failure message. */
  describe(): string {
    return [
      `Settings: ${JSON.stringify(this.#pair.settings)}`,
      `Time: ${new Date(this.#now).toISOString()}`,
      `Limits file:\n${stringify(this.#domain.file)}`,
      `Set by operators: ${JSON.stringify(this.#oracle.operator)}`,
      `Last steps:\n${this.#history.map((format) => `  ${format()}`).join('\n')}`,
    ].join('\n');
  }

  /** Sometimes resets or credits a descriptor's counters, then replaces the overrides and customer limits. */
  async operate(): Promise<void> {
    const random = this.#random;
    if (random.chance(0.5)) await this.#credit();
    const state = generateOperatorState(random, this.#domain, this.#now);
    const [before, { domain }] = [this.#oracle.operator, this.#domain.file];
    this.note(() => `operators replace ${JSON.stringify(before)}`);
    this.#oracle.operator = state;
    const index = random.pick([0, 1]);
    await this.#pair.changeOperatorState(index, domain, before, state);
  }

  async sendCalls(count: number): Promise<void> {
    const random = this.#random;
    for (let sent = 0; sent < count; sent += 1) {
      const call = this.#nextCall();
      if (random.chance(INSPECTION_PROBABILITY)) {
        const { entries } = random.pick(call.descriptors);
        await this.#inspect(random.pick([0, 1]), entries, random.pick(['counter get', 'explain']));
      }
      await this.#send(random.pick([0, 1]), call);
      if (this.#oracle.stateCount > STATES_MAX) await this.#resolveStates();
    }
    await this.#resolveStates();
  }

  /** Call `ReplicaPair.awaitChanges` first: its reads queue up behind the usage that the replicas are still writing. */
  async checkUsage(): Promise<void> {
    const { usage } = this.#oracle;
    for (const limit of usage.names) {
      const periodsAgo = this.#random.pick([0, 0, 1]);
      const query = { domain: this.#domain.file.domain, limit, periodsAgo };
      const listed = await this.#pair.replica(this.#random.pick([0, 1])).listUsage(query);
      const rows = listed
        .filter(({ allowed, rejected }) => allowed + rejected > 0)
        .map((row) =>
          formatUsage(row.descriptor, Date.parse(row.periodStart), row.allowed, row.rejected),
        );
      const falseAlarms = listed.filter(
        ({ allowed, rejected, notes }) =>
          allowed + rejected > 0 && notes.some((note) => !usage.possibleNotes.has(note)),
      );
      expect(falseAlarms, JSON.stringify(query)).toEqual([]);
      expect([...new Set(rows)].toSorted(), JSON.stringify(query)).toEqual(
        usage.list(limit, periodsAgo, this.#now, listed),
      );
    }
  }

  #nextCall(): Call {
    const random = this.#random;
    const isRelease = this.#inFlight.length > 0 && random.chance(0.2);
    const [ended] = isRelease
      ? this.#inFlight.splice(random.integer(0, this.#inFlight.length - 1), 1)
      : [];
    // While a domain is open or closed, a zero-hit check marks its rule only at the replica that receives it.
    const adapt = (route: Route): Route =>
      this.#oracle.operator.mode === null ? route : { ...route, paysAfterwards: false };
    const { routes, exemption } = this.#domain;
    const domain = {
      ...this.#domain,
      routes: routes.map(adapt),
      exemption: exemption && adapt(exemption),
    };
    if (ended === undefined) return generateCall(random, domain);
    return generateRelease(random, domain, ended.call, ended.slot);
  }

  async #send(index: 0 | 1, call: Call): Promise<void> {
    const { file } = this.#domain;
    const response = await this.#pair.replica(index).shouldRateLimit(file.domain, call);
    const lines = formatResponse(readResponse(response));
    this.note(
      () =>
        `replica ${index}: ${formatCall(call)} => ${lines.slice(0, 1 + call.descriptors.length).join('; ')}`,
    );
    const result = this.#oracle.observeCall(index, call, lines);
    const isAllOrNothing = file.charge === 'all_or_nothing';
    this.#coverage.record({ ...result, call, settings: this.#pair.settings, isAllOrNothing });
    if (this.#oracle.stateCount === 1) this.#uncertain.clear();
    else
      for (const { entries } of call.descriptors)
        this.#uncertain.set(formatEntries(entries), entries);
    const { slots, isRejected } = result.outcome;
    const token = readSlotToken(response);
    if (token !== undefined)
      this.#inFlight.push({ call, slot: { token, takenAt: this.#now, counterIds: slots } });
    // The replica frees these slots after it responds. Its own reads come after that, but the other replica's might not.
    if (isRejected && slots.length > 0) {
      for (const { entries } of call.descriptors)
        await this.#inspect(index, entries, 'counter get');
    }
  }

  async #resolveStates(): Promise<void> {
    for (const entries of this.#uncertain.values()) {
      if (this.#oracle.isUncertain(entries)) await this.#inspect(0, entries, 'counter get');
    }
    this.#uncertain.clear();
  }

  /** Replicas record request-supplied limits in the background, so this waits until such a limit is listed. */
  async #inspect(
    index: 0 | 1,
    requested: readonly Entry[],
    command: 'counter get' | 'explain',
  ): Promise<void> {
    const entries = this.#nameBillingDay(requested);
    const replica = this.#pair.replica(index);
    const { domain } = this.#domain.file;
    const read = async (): Promise<string[]> =>
      command === 'explain'
        ? (await replica.explain(domain, entries))
            .filter(({ unlimited }) => !unlimited)
            .map(formatExplained)
        : (await replica.getCounters(domain, entries)).map(formatCounter);
    const isAwaited = this.#oracle.listsRequestLimit(entries);
    this.note(() => `replica ${index}: ${command} ${formatEntries(entries)}`);
    const lines = await until(
      read,
      (found) =>
        !found.some((line) => line.includes(READ_TIMEOUT)) &&
        (!isAwaited || found[0]?.includes('from request') === true),
    );
    this.#oracle.observeCounters(entries, command, lines);
  }

  /** Without the entry, Weir would select the billing day with the highest usage instead of the default day. */
  #nameBillingDay(entries: readonly Entry[]): readonly Entry[] {
    const readsDay = this.#domain.routes.some(({ rule }) =>
      listRateLimits(rule).some(({ starts_on }) => starts_on === BILLING_DAY_KEY),
    );
    if (!readsDay || entries.some(({ key }) => key === BILLING_DAY_KEY)) return entries;
    return [...entries, { key: BILLING_DAY_KEY, value: 'unknown' }];
  }

  async #credit(): Promise<void> {
    const random = this.#random;
    const route = random.pick(this.#domain.routes);
    const entries = this.#nameBillingDay(generateEntries(random, route));
    const [index, hits] = [random.pick([0, 1]), random.pick([Infinity, Infinity, 2])];
    const { domain } = this.#domain.file;
    const replica = this.#pair.replica(index);
    await this.#inspect(index, entries, 'counter get');
    // Weir rejects a credit that would change nothing.
    if (
      !(await replica.getCounters(domain, entries)).some(
        ({ used = 0, blockedUntil }) => used > 0 || blockedUntil,
      )
    )
      return;
    this.note(() => `replica ${index}: counter credit ${formatEntries(entries)} hits=${hits}`);
    const amount = hits === Infinity ? { all: true } : { hits };
    await replica.admin('CreditCounters', {
      target: { domain, entries },
      ...amount,
      quotaOnly: this.#oracle.maySupplyLimit(entries),
      ...AUTHOR,
    });
    this.#oracle.credit(entries, hits);
    await this.#inspect(index === 0 ? 1 : 0, entries, 'counter get');
  }
}

function formatCall({ mode, descriptors, hits }: Call): string {
  const described = descriptors.map(({ entries, hits: own, isRefund, limit, slot }) =>
    [
      formatEntries(entries),
      own !== undefined && `hits=${own}`,
      isRefund && (slot ? `release of ${new Date(slot.takenAt).toISOString()}` : 'refund'),
      limit && `limit=${limit.requests}/${limit.multiplier} ${limit.unit}`,
    ]
      .filter(Boolean)
      .join(' '),
  );
  return `${mode} [${described.join(' | ')}]${hits === undefined ? '' : ` hits=${hits}`}`;
}
