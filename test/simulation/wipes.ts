/** Replaces voters' disks with empty ones at the worst moments, and delays the last messages of the old processes. */
import type { Message, MessageBody } from '../../src/quota/raft/message.ts';
import type { Fault } from './fault-schedule.ts';
import type { Simulation } from './simulation.ts';
import type { Voter } from './voter.ts';

/** The messages of this period before a wipe are delayed. */
const LAST_MESSAGES_MS = 300;
/** A rejoining voter sends these before, during and right after the snapshot transfer. */
const REJOIN_STAGES: readonly MessageBody['kind'][] = ['rejoin', 'snapshot-reply', 'append-reply'];

/** A majority must keep its disks, or no leader could be elected. */
export function canDamageDisk({ voters }: Simulation, voter: Voter | undefined): voter is Voter {
  const damaged = voters.filter(
    (other) =>
      other === voter || other.isCorrupted || other.hasLostDisk || other.ownVolume !== null,
  );
  return voter?.ownVolume === null && damaged.length <= voters.length >> 1;
}

export class Wipes {
  readonly #simulation: Simulation;
  /** The true time at which the delayed messages of each doomed process are sent. */
  readonly #delayedUntil = new Map<Voter, number>();
  /** Wipes the sender of the next matching message. */
  #trap: { readonly matches: (message: Message) => boolean; readonly fault: Fault } | null = null;

  constructor(simulation: Simulation) {
    this.#simulation = simulation;
  }

  async wipeNow(voter: Voter): Promise<void> {
    const simulation = this.#simulation;
    if (simulation.isMeasured || !canDamageDisk(simulation, voter)) return;
    await simulation.crash(voter.machine, true, 0, () => voter.wipe());
  }

  /** The voter's messages from now until the wipe arrive when the fault ends. */
  wipeSoon(voter: Voter | undefined, { at, ms }: Fault, afterMs = LAST_MESSAGES_MS): void {
    if (!canDamageDisk(this.#simulation, voter)) return;
    this.#delayedUntil.set(voter, at + ms);
    this.#simulation.queue.after(afterMs, () => {
      this.#delayedUntil.delete(voter);
      return this.wipeNow(voter);
    });
  }

  /** Wipes the next candidate, or the next voter that grants a vote. */
  wipeInElection(fault: Fault): void {
    const matches = ({ body }: Message): boolean =>
      fault.amount % 2 === 0 ? body.kind === 'vote' : body.kind === 'vote-reply' && body.isGranted;
    this.#trap = { matches, fault };
  }

  /** Wipes the voter now, and again while it rejoins. */
  async wipeTwice(voter: Voter, fault: Fault): Promise<void> {
    await this.wipeNow(voter);
    const stage = REJOIN_STAGES[fault.amount % REJOIN_STAGES.length];
    this.#trap = { matches: ({ from, body }) => from === voter.id && body.kind === stage, fault };
  }

  /** Sees every Raft message, and calls `send` now or later. */
  intercept(from: Voter, message: Message, send: () => void): void {
    if (this.#trap?.matches(message) === true) {
      this.wipeSoon(from, this.#trap.fault, 0);
      this.#trap = null;
    }
    const { queue } = this.#simulation;
    const sendAt = this.#delayedUntil.get(from) ?? 0;
    if (sendAt > queue.now) queue.at(sendAt, send);
    else send();
  }
}
