/** Hashes the active rules in the background after each load. Replicas with the same rules have the same hash. */
import { createHash } from 'node:crypto';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import { yieldToEventLoop } from '../../runtime/pacer.ts';
import { formatDomainLines } from './rule-lines.ts';

/** The hash is exported as a Prometheus value, which is a double and holds 48 bits exactly. */
const HASH_BYTES = 6;
/** Hashing this many lines blocks the event loop for about 0.5 ms. */
const SLICE_LINES = 500;
/** A list's values are on one line, which fills a slice by itself at this length. */
const SLICE_LINE_LENGTH = 50_000;

export class RuleSetHash {
  /** The last completed hash, or 0 before the first. */
  value = 0;
  #latest: RuleSet | null = null;

  /** The name by which people see the rule set: `value` as 12 hex digits. */
  get name(): string {
    return this.value.toString(16).padStart(2 * HASH_BYTES, '0');
  }

  async update(set: RuleSet): Promise<void> {
    this.#latest = set;
    const hash = createHash('sha256');
    let count = 0;
    // Sorted, because the map's order depends on the order of loads.
    for (const domain of [...set.domains.keys()].toSorted()) {
      for (const line of formatDomainLines(set, domain)) {
        hash.update(`${line}\n`);
        count += 1;
        if (count % SLICE_LINES !== 0 && line.length < SLICE_LINE_LENGTH) continue;
        await yieldToEventLoop();
        if (this.#latest !== set) return;
      }
    }
    this.value = hash.digest().readUIntBE(0, HASH_BYTES);
  }
}
