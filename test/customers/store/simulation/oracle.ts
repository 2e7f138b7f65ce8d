/** Judges copies of the records by what clients were told. Every write stores a text that no other write uses. */
import { isDeepStrictEqual } from 'node:util';
import type { Table } from '../fixture.ts';

export type Invariant =
  | 'divergence'
  | 'lost write'
  | 'undone write'
  | 'unverified write'
  | 'partial import'
  | 'overwriting import'
  | 'outdated intent'
  | 'unreported recovery';

export class Violation extends Error {
  constructor(invariant: Invariant, details: string) {
    super(`${invariant}: ${details}`);
  }
}

export interface Operation {
  /** '' removes the record. */
  readonly writes: Table;
  readonly startedAt: number;
  endedAt: number;
  outcome: 'acknowledged' | 'rejected' | 'unknown';
  /** The texts that the write replaced. */
  before: Table;
}

export class Oracle {
  readonly #operations: Operation[] = [];

  begin(writes: Table, now: number): Operation {
    const operation: Operation = {
      writes,
      startedAt: now,
      endedAt: Infinity,
      outcome: 'unknown',
      before: {},
    };
    this.#operations.push(operation);
    return operation;
  }

  /** An acknowledged import must not have replaced a text that was written after it began. */
  checkImport({ writes, before }: Operation, begunAt: number): void {
    for (const descriptor of Object.keys(writes)) {
      const author = this.#findAuthor(descriptor, before[descriptor]);
      if (author !== undefined && author.startedAt > begunAt)
        throw new Violation('overwriting import', `${descriptor} was ${before[descriptor]}`);
    }
  }

  /** A copy that has one text of an operation has its others too, unless something else has changed them. */
  checkAtomicity(table: Table): void {
    for (const operation of this.#operations) {
      const writes = Object.entries(operation.writes).filter(([, text]) => text !== '');
      if (!writes.some(([descriptor, text]) => table[descriptor] === text)) continue;
      for (const [descriptor, text] of writes) {
        if (table[descriptor] === text || this.#listRivals(operation, descriptor).length > 0)
          continue;
        throw new Violation('partial import', `${descriptor} is ${table[descriptor]}, not ${text}`);
      }
    }
  }

  /** Call this when all replicas have converged. */
  checkDurability(table: Table): void {
    for (const operation of this.#operations) {
      for (const [descriptor, text] of Object.entries(operation.writes)) {
        const actual = table[descriptor];
        if (operation.outcome === 'rejected' && actual === text)
          throw new Violation('unverified write', `${descriptor} has the rejected text ${text}`);
        if (operation.outcome !== 'acknowledged') continue;
        if (actual !== undefined && actual === operation.before[descriptor])
          throw new Violation('undone write', `${descriptor} is ${actual} again`);
        if (text === '' || this.#isResult(operation, descriptor, actual)) continue;
        // The record may have a rival's text, or whatever a rival's removal left.
        const isExplained = this.#listRivals(operation, descriptor).some(
          (rival) => rival.writes[descriptor] === '' || this.#isResult(rival, descriptor, actual),
        );
        if (!isExplained)
          throw new Violation('lost write', `${descriptor} is ${actual}, not ${text}`);
      }
    }
  }

  /** A write that found no record, because Redis had lost it, may get the other fields of the lost record back. */
  #isResult(
    { writes, before }: Operation,
    descriptor: string,
    actual: string | undefined,
  ): boolean {
    const text = writes[descriptor];
    if (actual === text) return true;
    if (!text || actual === undefined || before[descriptor] !== undefined) return false;
    return this.#operations.some(({ writes: { [descriptor]: lost }, outcome }) => {
      if (!lost || outcome === 'rejected') return false;
      return isDeepStrictEqual(parseFields(actual), { ...parseFields(lost), ...parseFields(text) });
    });
  }

  #findAuthor(descriptor: string, text: string | undefined): Operation | undefined {
    return text ? this.#operations.find(({ writes }) => writes[descriptor] === text) : undefined;
  }

  /** Returns the operations that may have changed the record after `operation`. */
  #listRivals(operation: Operation, descriptor: string): Operation[] {
    return this.#operations.filter(
      (other) =>
        other !== operation &&
        other.outcome !== 'rejected' &&
        other.endedAt >= operation.startedAt &&
        descriptor in other.writes,
    );
  }
}

/** Returns the fields that have a value. A text that is not JSON names only a plan. */
function parseFields(text: string): Record<string, unknown> {
  const fields = text.startsWith('{') ? (JSON.parse(text) as object) : { plan: text };
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));
}
