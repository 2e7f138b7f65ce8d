/** Shorthands for changing overrides. Each returns null, or the message of the error that rejected the change. */

import { OperationError } from '../../src/core/operation-error.ts';
import type { ActiveOverrides } from '../../src/customers/overrides/active-overrides.ts';
import type { OverrideController } from '../../src/customers/overrides/override-controller.ts';
import type {
  ForcedMode,
  Override,
  OverrideAuthor,
  OverrideChange,
} from '../../src/customers/overrides/override-set.ts';

type Terms = Pick<Override, 'untilMs' | 'by' | 'reason'>;

export class Operator {
  readonly #controller: OverrideController;

  constructor(controller: OverrideController) {
    this.#controller = controller;
  }

  get active(): ActiveOverrides {
    return this.#controller.active;
  }

  set(domain: string, what: Override['what'], terms: Terms): string | null {
    return this.#change({ kind: 'set', override: { domain, what, ...terms } });
  }

  force(domain: string, mode: ForcedMode, terms: Terms): string | null {
    return this.set(domain, { kind: 'force', mode }, terms);
  }

  scale(domain: string, rule: string, factor: number, terms: Terms): string | null {
    return this.set(domain, { kind: 'scale', rule, factor }, terms);
  }

  clear(domain: string, { by, reason }: OverrideAuthor): string | null {
    return this.#change({ kind: 'clear', domain, target: null, all: true, by, reason });
  }

  list(): readonly Override[] {
    return this.#controller.set.overrides;
  }

  #change(change: OverrideChange): string | null {
    try {
      this.#controller.change(change);
      return null;
    } catch (error) {
      if (error instanceof OperationError) return error.message;
      throw error;
    }
  }
}
