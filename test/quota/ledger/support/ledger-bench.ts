import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import type { Command } from '../../../../src/quota/ledger/command.ts';
import type { CountAccount } from '../../../../src/quota/ledger/count-account.ts';
import { Ledger } from '../../../../src/quota/ledger/ledger.ts';
import type { RateAccount } from '../../../../src/quota/ledger/rate-account.ts';

export const COUNT: Quota = { kind: 'count', limit: 100, unit: Unit.SECOND };
export const RATE: Quota = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 10 };
const TERM = 3;

/** A ledger with sessions 1 and 2, a count quota `c` and a rate quota `r`. */
export class LedgerBench {
  readonly ledger = new Ledger();
  ts = 10_000;
  constructor() {
    this.apply({ kind: 'open-session', instance: 'a', incarnation: 5 });
    this.apply({ kind: 'open-session', instance: 'b', incarnation: 1 });
    this.apply({ kind: 'set-quota', resource: 'c', quota: COUNT });
    this.apply({ kind: 'set-quota', resource: 'r', quota: RATE });
  }
  apply(command: UntimedCommand): string {
    const outcome = this.ledger.apply({ ts: this.ts, ...command }, TERM);
    if (outcome.kind === 'refused') return outcome.reason;
    if (outcome.kind === 'shared') return `shared ${outcome.amount}`;
    if (outcome.kind === 'opened') return `opened ${outcome.session}`;
    return outcome.kind === 'reported' ? `reported ${outcome.excess}` : 'done';
  }
  allocate(resource: string, session: number, amount: number, burst = 0): string {
    return this.apply({ kind: 'allocate', ...this.target(resource, session), amount, burst });
  }
  revoke(session: number, amount: number, burst: number): string {
    return this.apply({ kind: 'revoke', ...this.target('r', session), amount, burst });
  }
  ack(session: number): string {
    return this.apply({ kind: 'ack', ...this.target('r', session) });
  }
  report(session: number, used: number, returned: number, window = this.count.window): string {
    const sequence = (this.ledger.sessions.get(session)?.sequence ?? 0) + 1;
    const items = [{ resource: 'c', window, used, returned }];
    return this.apply({ kind: 'report', session, sequence, items });
  }
  target(resource: string, session: number) {
    const generation = this.ledger.accounts.get(resource)?.shares.get(session)?.generation ?? 0;
    return { resource, session, generation };
  }
  get count(): CountAccount {
    return this.ledger.accounts.get('c') as CountAccount;
  }
  get rate(): RateAccount {
    return this.ledger.accounts.get('r') as RateAccount;
  }
}
/** A command without `ts`, which the bench supplies. */
export type UntimedCommand = Command extends infer One
  ? One extends Command
    ? Omit<One, 'ts'>
    : never
  : never;
