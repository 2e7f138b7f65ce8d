/**
 * The ledger's account for a rate quota, with one share for each session (one run of a replica). A grant never pushes
 * the total rate or burst of all shares above the quota. Lowering a share takes two steps: `revoke` records the smaller
 * target, and `ack` frees the difference. A replica thus stops spending capacity before another replica receives it.
 */

import type { RateQuota } from '../../core/rules/leased/quota.ts';
import {
  type Ack,
  type Allocate,
  type CommandOutcome,
  DONE,
  type Revoke,
  rejectCommand,
  type SessionId,
} from './command.ts';
import type { RateShareSize } from './rate-bucket.ts';
import { isRevoking, type RateShare } from './share.ts';

const EMPTY_SIZE: RateShareSize = { rate: 0, burst: 0 };

export class RateAccount {
  readonly kind = 'rate';
  quota: RateQuota;
  readonly shares = new Map<SessionId, RateShare>();

  constructor(quota: RateQuota) {
    this.quota = quota;
  }

  /** The total that replicas may be spending. */
  get held(): RateShareSize {
    let rate = 0;
    let burst = 0;
    for (const { held } of this.shares.values()) {
      rate += held.rate;
      burst += held.burst;
    }
    return { rate, burst };
  }

  get free(): RateShareSize {
    const { rate, burst } = this.held;
    return {
      rate: Math.max(0, this.quota.limit - rate),
      burst: Math.max(0, this.quota.burst - burst),
    };
  }

  isIdle(): boolean {
    return this.shares.size === 0;
  }

  advanceWindow(): void {}

  allocate(command: Allocate, term: number, nextGeneration: number): CommandOutcome {
    const { session, amount, burst } = command;
    const previous = this.shares.get(session);
    if (previous !== undefined && isRevoking(previous)) return rejectCommand('revoking');
    const held = previous?.held ?? EMPTY_SIZE;
    const { free } = this;
    const raised: RateShareSize = {
      rate: Math.max(held.rate, Math.min(amount, held.rate + free.rate)),
      burst: Math.max(held.burst, Math.min(burst, held.burst + free.burst)),
    };
    if (raised.rate === held.rate && raised.burst === held.burst)
      return rejectCommand('nothing-left');
    this.shares.set(session, { term, generation: nextGeneration, held: raised, target: raised });
    return { kind: 'shared', generation: nextGeneration, amount: raised.rate };
  }

  revoke(command: Revoke, term: number, nextGeneration: number): CommandOutcome {
    const previous = this.shares.get(command.session);
    if (previous === undefined) return rejectCommand('not-lower');
    const target: RateShareSize = {
      rate: Math.min(command.amount, previous.target.rate),
      burst: Math.min(command.burst, previous.target.burst),
    };
    const isLower = target.rate < previous.target.rate || target.burst < previous.target.burst;
    if (!isLower) return rejectCommand('not-lower');
    const { held } = previous;
    this.shares.set(command.session, { term, generation: nextGeneration, held, target });
    return { kind: 'shared', generation: nextGeneration, amount: target.rate };
  }

  ack({ session }: Ack): CommandOutcome {
    const share = this.shares.get(session);
    if (share === undefined || !isRevoking(share)) return rejectCommand('not-revoked');
    const { target } = share;
    if (target.rate === 0 && target.burst === 0) this.shares.delete(session);
    else this.shares.set(session, { ...share, held: target });
    return DONE;
  }

  /** Rate quotas have no usage to report. */
  report(): number {
    return 0;
  }

  removeShare(session: SessionId): CommandOutcome {
    this.shares.delete(session);
    return DONE;
  }

  /** Moves the share to a new session ID. Returns true, because a rate share carries over. */
  reassign(session: SessionId, newSession: SessionId): boolean {
    this.shares.set(newSession, this.shares.get(session) as RateShare);
    return this.shares.delete(session);
  }

  rewind(): void {}

  findViolation(): string | null {
    for (const { held, target } of this.shares.values()) {
      if (target.rate > held.rate || target.burst > held.burst)
        return "a rate share's target exceeds its held size";
      if (held.rate + held.burst === 0) return 'a rate share is empty';
    }
    return null;
  }
}
