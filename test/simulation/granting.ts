/**
 * The leader's lease handling in simulated time, mirroring `src/quota/peers/group/granting.ts`. A request that only opened a
 * session or set a quota is processed again. If its commands are applied too late, the response uses the current
 * ledger.
 */
import type { Command } from '../../src/quota/ledger/command.ts';
import { Grantor, type LeaderMoment } from '../../src/quota/ledger/grantor.ts';
import type { LeaseRequest } from '../../src/quota/ledger/message.ts';
import type { SimulationContext } from './context.ts';
import type { Reply, Voter } from './voter.ts';

const TICK_MS = 500;
/** Beyond this many waiting requests the oldest is dropped, and its holder retries. */
const WAITING_MAX = 64;
/** A new session opens, sets its quotas and then gets shares. */
const ROUNDS_MAX = 3;
/** A fraction of the holder's retry interval. */
const WAIT_RATIO = 0.8;

interface Waiting {
  readonly index: number;
  /** Called once, when the commands are applied or time out. */
  readonly resume: (isApplied: boolean) => void;
}

export class Granting {
  readonly #context: SimulationContext;
  readonly #voter: Voter;
  #grantor: Grantor | null = null;
  #term = 0;
  #waiting: Waiting[] = [];

  constructor(context: SimulationContext, voter: Voter) {
    this.#context = context;
    this.#voter = voter;
  }

  /** Called after each step of the voter. */
  update(): void {
    const { leading, node, machine, ledger } = this.#voter;
    if (leading === null || node === null) {
      this.#grantor = null;
      if (this.#waiting.length > 0) this.#waiting = [];
      return;
    }
    if (this.#grantor !== null && this.#term === node.term) return;
    const { term } = node;
    this.#term = term;
    const { electedAt } = leading;
    const leadership = { term, electedAt, since: machine.moment, ownInstance: machine.name };
    this.#grantor = new Grantor(this.#context.quotaOptions, ledger, leadership);
    this.#context.elected(this.#voter);
    this.#tickLater(this.#grantor);
  }

  /** Resumes the requests whose commands are applied up to `index`. */
  applied(index: number): void {
    while ((this.#waiting[0]?.index ?? Infinity) <= index) this.#waiting.shift()!.resume(true);
  }

  serve(request: LeaseRequest, reply: (reply: Reply) => void): void {
    const grantor = this.#grantor;
    if (grantor === null || this.#moment === null) {
      const leader = this.#voter.node?.leader ?? null;
      reply({ kind: 'not-leader', to: leader === this.#voter.id ? null : leader });
      return;
    }
    const { queue, quotaOptions } = this.#context;
    const lateAt = queue.now + quotaOptions.retryMs * WAIT_RATIO;
    this.#process(grantor, request, { round: 1, lateAt, reply });
  }

  #process(
    grantor: Grantor,
    request: LeaseRequest,
    { round, lateAt, reply }: { round: number; lateAt: number; reply: (reply: Reply) => void },
  ): void {
    const moment = this.#moment;
    const commands = moment === null ? [] : grantor.receive(request, moment);
    this.#propose(commands, lateAt, (isApplied) => {
      if (this.#grantor !== grantor) return;
      // A request may be repeated after preparatory commands, but never after a grant.
      if (isApplied && round < ROUNDS_MAX && commands.every(isPreparing)) {
        this.#process(grantor, request, { round: round + 1, lateAt, reply });
      } else if (this.#moment !== null) reply(this.#respond(grantor, request, this.#moment));
    });
  }

  #respond(grantor: Grantor, request: LeaseRequest, moment: LeaderMoment): Reply {
    const { leading, node } = this.#voter;
    const isAlone = node?.peers.length === 0;
    const confirmedAt = isAlone ? Infinity : leading!.rounds.confirmedAt;
    return grantor.respond(request, moment, confirmedAt);
  }

  #propose(
    commands: readonly Command[],
    lateAt: number,
    resume: (isApplied: boolean) => void,
  ): void {
    const index = this.#voter.propose(commands);
    if (index === null) {
      resume(false);
      return;
    }
    const waiting = { index, resume };
    this.#waiting.push(waiting);
    if (this.#waiting.length > WAITING_MAX) this.#waiting.shift();
    const { machine } = this.#voter;
    this.#context.queue.at(lateAt, () =>
      machine.run(() => {
        const position = this.#waiting.indexOf(waiting);
        if (position < 0) return;
        this.#waiting.splice(position, 1);
        resume(false);
      }),
    );
  }

  get #moment(): LeaderMoment | null {
    const { machine, skew } = this.#voter;
    const time = skew.majorityTime;
    return time === null ? null : { ...machine.moment, time };
  }

  #tickLater(grantor: Grantor): void {
    const { machine } = this.#voter;
    this.#context.queue.after(TICK_MS, () =>
      machine.run(() => {
        if (this.#grantor !== grantor) return;
        const moment = this.#moment;
        if (moment !== null) this.#voter.propose(grantor.tick(moment));
        this.#tickLater(grantor);
      }),
    );
  }
}

function isPreparing({ kind }: Command): boolean {
  return kind === 'open-session' || kind === 'set-quota';
}
