/**
 * Wipes two of five voters during the first election, in the order that could give term 2 two leaders:
 *
 *   1. The *first* voter votes for the *candidate*, loses its disk, and probes everyone but the candidate.
 *   2. The *second* voter's vote elects the candidate, which then loses its disk.
 *   3. The first voter hears that the candidate is new, while the second voter, the only member, is isolated.
 */
import type { Message } from '../../src/quota/raft/message.ts';
import type { Fault } from './fault-schedule.ts';
import type { Simulation } from './simulation.ts';
import type { Voter } from './voter.ts';

const FIRST_TERM = 2;
/** Each step takes between one and two of these. Two steps must fit in the candidate's election timeout. */
const STEP_MS = 100;

export class FirstElection {
  readonly #simulation: Simulation;
  readonly #fault: Fault;
  #roles: { readonly candidate: Voter; readonly first: Voter; readonly second: Voter } | null =
    null;
  #candidateId: string | null = null;
  #heldRequest: Message | null = null;

  constructor(simulation: Simulation, fault: Fault) {
    this.#simulation = simulation;
    this.#fault = fault;
    simulation.queue.after(fault.ms, () => void (simulation.firstElection = null));
  }

  /** Sees every Raft message until step 3, and returns true to drop it. */
  intercept(message: Message): boolean {
    const { from, to, term, body } = message;
    // The other voters must stay founders, so only one may campaign.
    if (body.kind === 'pre-vote' && from !== (this.#candidateId ??= from)) return true;
    if (this.#roles === null && body.kind === 'vote' && term === FIRST_TERM) this.#begin(from);
    if (this.#roles === null || message === this.#heldRequest) return false;
    const { candidate, first, second } = this.#roles;
    if (to === second.id && from === candidate.id && body.kind === 'vote') {
      this.#heldRequest = message;
      return true;
    }
    const isBetween = ({ id }: Voter): boolean =>
      [from, to].includes(id) && [from, to].includes(candidate.id);
    return !isBetween(first) && !isBetween(second);
  }

  #begin(candidateId: string): void {
    const simulation = this.#simulation;
    const { voters, queue, wipes } = simulation;
    const { target, amount, ms } = this.#fault;
    const candidate = voters.find(({ id }) => id === candidateId)!;
    const others = voters.filter((voter) => voter !== candidate);
    const [first, second] = [others[target % 4]!, others[(target + 1) % 4]!];
    this.#roles = { candidate, first, second };
    const stepMs = STEP_MS * (1 + amount / 1000);
    const schedule = (step: number, action: () => void | Promise<void>): void =>
      queue.after(step * stepMs, () => (simulation.isMeasured ? undefined : action()));
    schedule(1, () => {
      this.#separate(first, [candidate], 2 * stepMs);
      return wipes.wipeNow(first);
    });
    schedule(2, () => {
      this.#separate(second, others, ms);
      if (this.#heldRequest !== null) simulation.sendRaft(candidate, this.#heldRequest);
    });
    schedule(3, () => {
      simulation.firstElection = null;
      const unreachable = others.filter((voter) => voter !== first);
      this.#separate(candidate, unreachable, ms);
      return wipes.wipeNow(candidate);
    });
  }

  #separate({ machine }: Voter, others: readonly Voter[], ms: number): void {
    for (const { machine: other } of others) {
      this.#simulation.network.cut(machine.index, other.index, ms);
      this.#simulation.network.cut(other.index, machine.index, ms);
    }
  }
}
