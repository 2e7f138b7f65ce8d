/**
 * Sends a call to the Raft leader. It tries the last known leader, then any voter that a response names as leader, then
 * the other voters. Each voter is tried at most once per call, so retrying is up to the caller.
 */
import type { NodeId } from '../../raft/log-entry.ts';
import type { NotLeader } from '../messages/lease-messages.ts';

/** Calls one voter. Resolves to null if the call fails. */
export type Attempt<T> = (voter: NodeId) => Promise<T | NotLeader | null>;

export class LeaderRoute {
  readonly #voters: readonly NodeId[];
  #leader: NodeId | null = null;
  /** The voter to try first when no leader is known. It rotates through the list. */
  #nextIndex: number;

  constructor(voters: readonly NodeId[], firstIndex: number) {
    this.#voters = voters;
    this.#nextIndex = firstIndex;
  }

  /** The voter that last responded as leader. */
  get leader(): NodeId | null {
    return this.#leader;
  }

  /** Resolves to the leader's response, or null if no leader is found within `triesMax` calls. */
  async call<T extends { readonly kind?: string }>(
    attempt: Attempt<T>,
    triesMax: number,
  ): Promise<T | null> {
    const untried = new Set(this.#voters);
    let voter = this.#leader ?? this.#pickFirst();
    for (let tries = 0; tries < triesMax && voter !== undefined; tries++) {
      untried.delete(voter);
      const reply = await attempt(voter);
      if (reply !== null && reply.kind !== 'not-leader') {
        this.#leader = voter;
        return reply as T;
      }
      if (this.#leader === voter) this.#leader = null;
      const redirect = (reply as NotLeader | null)?.leader ?? null;
      voter =
        redirect !== null && untried.has(redirect)
          ? redirect
          : this.#findNextUntried(voter, untried);
    }
    return null;
  }

  #pickFirst(): NodeId | undefined {
    return this.#voters[this.#nextIndex++ % this.#voters.length];
  }

  #findNextUntried(voter: NodeId, untried: ReadonlySet<NodeId>): NodeId | undefined {
    const index = this.#voters.indexOf(voter);
    return [...this.#voters.slice(index + 1), ...this.#voters.slice(0, index)].find((id) =>
      untried.has(id),
    );
  }
}
