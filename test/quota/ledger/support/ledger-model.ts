/** Predicts what a count quota grants while time is not rewound, from a list of every grant and return. */
import { getQuotaUnitMs, type Quota } from '../../../../src/core/rules/leased/quota.ts';
import type { Allocate, Command, CommandOutcome } from '../../../../src/quota/ledger/command.ts';

interface Entry {
  readonly resource: string;
  readonly session: number;
  readonly window: number;
  /** Granted hits, or returned hits as a negative number. */
  readonly taken: number;
  readonly used: number;
}

export class LedgerModel {
  #time = 0;
  readonly #quotas = new Map<string, Quota>();
  #entries: Entry[] = [];

  /** Returns the hits of a count quota that are not granted in the current window, or null for another resource. */
  getRemaining(resource: string): number | null {
    const quota = this.#quotas.get(resource);
    if (quota?.kind !== 'count') return null;
    const window = this.#findWindow(resource);
    const taken = this.#entries
      .filter((entry) => entry.resource === resource && entry.window === window)
      .reduce((sum, entry) => sum + entry.taken, 0);
    return Math.max(0, quota.limit - taken);
  }

  /** Follows a command. Returns the hits that it must have granted from a count quota, or null. */
  apply(command: Command, outcome: CommandOutcome): number | null {
    this.#time = Math.max(this.#time, command.ts);
    if (command.kind === 'allocate') return this.#allocate(command, outcome);
    if (command.kind === 'set-quota' && outcome.kind === 'done') {
      const { resource, quota } = command;
      if (quota === null) {
        this.#quotas.delete(resource);
        this.#entries = this.#entries.filter((entry) => entry.resource !== resource);
      } else this.#quotas.set(resource, quota);
    }
    if (command.kind !== 'report' || outcome.kind !== 'reported') return null;
    const { session } = command;
    for (const { resource, window, used, returned } of command.items) {
      const unreported = this.#entries
        .filter((entry) => entry.resource === resource && entry.session === session)
        .filter((entry) => entry.window === window)
        .reduce((sum, entry) => sum + entry.taken - entry.used, 0);
      const spent = Math.min(used, unreported);
      const taken = -Math.min(returned, unreported - spent);
      this.#entries.push({ resource, session, window, taken, used: spent });
    }
    return null;
  }

  #allocate({ resource, session, amount }: Allocate, outcome: CommandOutcome): number | null {
    const remaining = this.getRemaining(resource);
    if (remaining === null || (outcome.kind === 'refused' && outcome.reason !== 'nothing-left'))
      return null;
    const taken = Math.min(amount, remaining);
    this.#entries.push({ resource, session, window: this.#findWindow(resource), taken, used: 0 });
    return taken;
  }

  #findWindow(resource: string): number {
    return this.#time - (this.#time % getQuotaUnitMs(this.#quotas.get(resource)!));
  }
}
