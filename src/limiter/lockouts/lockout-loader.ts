/** Loads the code for `block_for` when a limit first needs it. Most replicas never do. */
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Lockouts } from './lockouts.ts';

export interface LockoutCode {
  /** Null until loaded. */
  readonly Lockouts: typeof Lockouts | null;
}

export class LockoutLoader implements LockoutCode {
  Lockouts: typeof Lockouts | null = null;

  /** Must be awaited before the rules become active. */
  async prepare({ domains }: RuleSet): Promise<void> {
    if (![...domains.values()].some(({ hasLockouts }) => hasLockouts)) return;
    this.Lockouts ??= (await import('./lockouts.ts')).Lockouts;
  }
}
