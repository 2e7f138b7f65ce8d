/** A grantor and its holders, connected without delay and driven step by step. */

import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import type { Command, CommandOutcome } from '../../../../src/quota/ledger/command.ts';
import { Grantor, type LeaderMoment } from '../../../../src/quota/ledger/grantor.ts';
import { Holder, type ResponseOutcome } from '../../../../src/quota/ledger/holder.ts';
import { Ledger } from '../../../../src/quota/ledger/ledger.ts';
import type {
  Grant,
  GrantedLease,
  LeaseRejection,
  LeaseRequest,
} from '../../../../src/quota/ledger/message.ts';
import { QUOTA_DEFAULTS, type QuotaOptions } from '../../../../src/quota/ledger/options.ts';
import type { NamedQuotas } from '../../../../src/quota/ledger/ownership/ownership.ts';
import type { SpendResult } from '../../../../src/quota/ledger/spend-result.ts';

const EPOCH = 1_700_000_040_000;

/** The name of the leader's holder, with any options that differ from the defaults. */
export type FleetLeader = string | ({ readonly name: string } & Partial<QuotaOptions>);

export class Fleet {
  readonly options: QuotaOptions;
  readonly ledger = new Ledger();
  /** Offset of all wall clocks. */
  aheadMs = 0;
  #now = 0;
  /** The counters that the leader's limits files name. */
  named: NamedQuotas = new Map();
  term = 1;
  grantor: Grantor;
  readonly holders = new Map<string, Holder>();
  /** Every applied command with its outcome, oldest first. */
  readonly outcomes: { readonly command: Command; readonly outcome: CommandOutcome }[] = [];

  constructor(leader: FleetLeader, ...others: string[]) {
    const { name: ownInstance, ...options } =
      typeof leader === 'string' ? { name: leader } : leader;
    this.options = { ...QUOTA_DEFAULTS, ...options };
    this.grantor = this.lead(ownInstance);
    for (const name of [ownInstance, ...others]) this.join(name);
  }
  get now(): number {
    return this.#now;
  }
  set now(now: number) {
    this.#now = now;
  }
  get moment(): LeaderMoment {
    const wall = EPOCH + this.now + this.aheadMs;
    return { at: this.now, wall, time: wall };
  }
  lead(ownInstance: string): Grantor {
    const { now: electedAt, term, moment: since } = this;
    this.grantor = new Grantor(this.options, this.ledger, {
      term,
      electedAt,
      since,
      ownInstance,
      getNamedQuotas: () => this.named,
    });
    return this.grantor;
  }
  /** Starts the next term. */
  elect(ownInstance: string): void {
    this.term += 1;
    this.lead(ownInstance);
  }
  join(name: string, incarnation = 1): Holder {
    const holder = new Holder(this.options, name, incarnation);
    this.holders.set(name, holder);
    this.renew(name);
    return holder;
  }
  holder(name: string): Holder {
    return this.holders.get(name)!;
  }
  track(resource: string, quota: Quota, ...names: string[]): void {
    for (const name of names) this.holder(name).track(resource, quota, this.now);
  }
  apply(commands: readonly Command[]): void {
    for (const command of commands) {
      this.outcomes.push({ command, outcome: this.ledger.apply(command, this.term) });
    }
  }
  /** Sets the quota in the ledger and on every holder that tracks it. */
  set(resource: string, quota: Quota): void {
    for (const holder of this.holders.values()) {
      if (holder.find(resource) !== undefined) holder.track(resource, quota, this.now);
    }
    this.apply([{ kind: 'set-quota', ts: this.moment.wall, resource, quota }]);
  }
  request(name: string): LeaseRequest {
    const { at, wall } = this.moment;
    return this.holder(name).request(at, wall, 1);
  }
  respond(
    request: LeaseRequest,
    confirmedAt: number | null = Infinity,
  ): GrantedLease | LeaseRejection {
    this.apply(this.grantor.receive(request, this.moment));
    return this.grantor.respond(request, this.moment, confirmedAt);
  }
  /** Delivers a response to the holder. */
  receive(name: string, response: GrantedLease | LeaseRejection): ResponseOutcome {
    const { at, wall } = this.moment;
    return this.holder(name).receive(response, at, wall);
  }
  /** Runs one lease request and response, and returns both. */
  exchange(name: string) {
    const request = this.request(name);
    const response = this.respond(request);
    this.receive(name, response);
    return { request, response };
  }
  /** Runs one exchange and returns the grants. */
  renew(name: string): readonly Grant[] {
    const { response } = this.exchange(name);
    return response.kind === 'granted' ? response.grants : [];
  }
  findSpendableShare(name: string, resource: string) {
    const { at, wall } = this.moment;
    return this.holder(name).findSpendableShare(resource, at, wall);
  }
  tick(): Command[] {
    const commands = this.grantor.tick(this.moment);
    this.apply(commands);
    return commands;
  }
  spend(name: string, resource: string, hits: number): SpendResult {
    const { at, wall } = this.moment;
    return this.holder(name).spend(resource, hits, at, wall);
  }
  /** Spends `hits` single hits and returns how many were allowed. */
  spendEach(name: string, resource: string, hits: number): number {
    let admitted = 0;
    for (let index = 0; index < hits; index += 1)
      if (this.spend(name, resource, 1) === 0) admitted += 1;
    return admitted;
  }
  /** Advances time in 50 ms steps, ticking the grantor and renewing the leases that are due. */
  advance(ms: number, onStep?: () => void): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += 50;
      this.tick();
      onStep?.();
      for (const [name, holder] of this.holders) {
        if (this.now >= holder.nextRequestAt) this.renew(name);
      }
    }
  }
}
