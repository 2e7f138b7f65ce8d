import type { SourceBug } from '../../support/planted-bug.ts';

/** One-line bugs in the quota code that the fault tests must detect. */
export const QUOTA_BUGS = {
  /** A replica keeps spending after its lease expires. */
  'a lease never ends': {
    file: '/src/quota/ledger/lease-clock.ts',
    right: 'return now + this.#gainedMs + (offset - this.#offsetMin) < this.#until;',
    wrong: 'return this.#until > 0;',
  },
  /** The ledger records half of each count grant. */
  'granted twice': {
    file: '/src/quota/ledger/count-account.ts',
    right: 'this.taken += added;',
    wrong: 'this.taken += Math.ceil(added / 2);',
  },
  /** A new leader immediately regrants what earlier sessions may still spend. */
  'a new leader does not wait': {
    file: '/src/quota/ledger/lease-deadlines.ts',
    right: 'const until = electedAt + toGrantorWaitMs(options.ttlMs, options);',
    wrong: 'const until = electedAt;',
  },
  /** Simulates a slow disk. This is not a bug. */
  'a disk takes long': {
    file: '/src/quota/peers/storage/node-disk.ts',
    right: 'return this.#file.datasync();',
    wrong: 'return new Promise((done) => setTimeout(done, 300)).then(() => this.#file.datasync());',
  },
} as const satisfies Readonly<Record<string, SourceBug>>;

export type QuotaBugName = keyof typeof QUOTA_BUGS;
