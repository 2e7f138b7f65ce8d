/** Loads the code for `block_for` when a limit first needs it. Most replicas never do. */
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Blocks } from './blocks.ts';

export interface BlockCode {
  /** Null until loaded. */
  readonly Blocks: typeof Blocks | null;
}

export class BlockLoader implements BlockCode {
  Blocks: typeof Blocks | null = null;

  /** Must be awaited before the rules become active. */
  async prepare({ domains }: RuleSet): Promise<void> {
    if (![...domains.values()].some(({ hasBlocks }) => hasBlocks)) return;
    this.Blocks ??= (await import('./blocks.ts')).Blocks;
  }
}
