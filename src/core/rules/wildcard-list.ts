/**
 * Finds the first wildcard pattern, in file order, that matches a text. Clients control the text, and trying patterns
 * one by one would cost text length × pattern count. Instead, one pass finds the pieces (literal text between `*`s) of
 * many patterns.
 */
import { PieceSearch } from './piece-search.ts';
import { matchesPrefixAndSuffix, matchesWildcard, type Wildcard } from './wildcard.ts';

/** Building an index blocks the event loop, so each index covers only this many patterns. */
const CHUNK_SIZE = 1000;
/** For a few patterns and a short text, trying each pattern is faster. */
const LINEAR_PATTERNS_MAX = 7;
const LINEAR_LENGTH_MAX = 255;

export class WildcardList<T> {
  readonly #chunks: Chunk[] = [];
  readonly #values: T[] = [];

  add(wildcard: Wildcard, value: T): void {
    if (this.#values.length % CHUNK_SIZE === 0) {
      this.#chunks.at(-1)?.getOrBuildIndex();
      this.#chunks.push(new Chunk());
    }
    this.#chunks.at(-1)?.add(wildcard);
    this.#values.push(value);
  }

  /** The values in insertion order. */
  get values(): readonly T[] {
    return this.#values;
  }

  /** Returns the value of the first pattern that matches `text`, or null. */
  find(text: string): T | null {
    for (let chunkIndex = 0; chunkIndex < this.#chunks.length; chunkIndex += 1) {
      const index = (this.#chunks[chunkIndex] as Chunk).find(text);
      if (index !== NONE) return this.#values[chunkIndex * CHUNK_SIZE + index] as T;
    }
    return null;
  }
}

const NONE = -1;

interface PartialMatch {
  readonly index: number;
  readonly wildcard: Wildcard;
  /** The next piece to find, and the earliest position where it may start. */
  next: number;
  from: number;
}

interface PieceIndex {
  readonly search: PieceSearch;
  readonly ids: ReadonlyMap<string, number>;
  /** For each piece, the patterns whose `middle` starts with that piece. */
  readonly patternsByFirstPiece: readonly (readonly number[])[];
}

class Chunk {
  readonly #wildcards: Wildcard[] = [];
  /** The indexes of the patterns that have only a prefix and a suffix. */
  readonly #endsOnlyIndexes: number[] = [];
  #pieceIndex: PieceIndex | null = null;

  add(wildcard: Wildcard): void {
    if (wildcard.middle.length === 0) this.#endsOnlyIndexes.push(this.#wildcards.length);
    this.#wildcards.push(wildcard);
    this.#pieceIndex = null;
  }

  getOrBuildIndex(): PieceIndex {
    this.#pieceIndex ??= buildPieceIndex(this.#wildcards);
    return this.#pieceIndex;
  }

  /** Returns the index of the first matching pattern, or NONE. */
  find(text: string): number {
    const wildcards = this.#wildcards;
    const countWithMiddle = wildcards.length - this.#endsOnlyIndexes.length;
    if (
      countWithMiddle <= 1 ||
      (countWithMiddle <= LINEAR_PATTERNS_MAX && text.length <= LINEAR_LENGTH_MAX)
    ) {
      for (let index = 0; index < wildcards.length; index += 1) {
        if (matchesWildcard(wildcards[index] as Wildcard, text)) return index;
      }
      return NONE;
    }
    let firstKnownMatch = wildcards.length;
    for (const index of this.#endsOnlyIndexes) {
      if (!matchesPrefixAndSuffix(wildcards[index] as Wildcard, text)) continue;
      firstKnownMatch = index;
      break;
    }
    const found = this.#findEarlierMatch(text, firstKnownMatch);
    return found === wildcards.length ? NONE : found;
  }

  /** Returns the index of the first matching pattern before `firstKnownMatch`, or else `firstKnownMatch`. */
  #findEarlierMatch(text: string, firstKnownMatch: number): number {
    const { search, ids, patternsByFirstPiece } = this.getOrBuildIndex();
    const waiting = new Map<number, PartialMatch[]>();
    const getWaiters = (piece: number): PartialMatch[] => {
      const existing = waiting.get(piece);
      if (existing !== undefined) return existing;
      const partialMatches: PartialMatch[] = [];
      for (const index of patternsByFirstPiece[piece] as readonly number[]) {
        const wildcard = this.#wildcards[index] as Wildcard;
        if (matchesPrefixAndSuffix(wildcard, text))
          partialMatches.push({ index, wildcard, next: 0, from: wildcard.prefix.length });
      }
      waiting.set(piece, partialMatches);
      return partialMatches;
    };
    let best = firstKnownMatch;
    search.run(text, (piece, end) => {
      const waiters = getWaiters(piece);
      if (waiters.length === 0) return false;
      waiting.set(piece, []);
      for (const waiter of waiters) {
        const { index, wildcard, next, from } = waiter;
        const { middle, suffix } = wildcard;
        if (index >= best || end > text.length - suffix.length) continue;
        if (end - (middle[next] as string).length >= from) {
          waiter.next += 1;
          waiter.from = end;
        }
        if (waiter.next === middle.length) best = index;
        else getWaiters(ids.get(middle[waiter.next] as string) as number).push(waiter);
      }
      return best === 0;
    });
    return best;
  }
}

function buildPieceIndex(wildcards: readonly Wildcard[]): PieceIndex {
  const pieces = [...new Set(wildcards.flatMap(({ middle }) => middle))];
  const ids = new Map(pieces.map((piece, id) => [piece, id]));
  const patternsByFirstPiece: number[][] = pieces.map(() => []);
  for (const [index, { middle }] of wildcards.entries()) {
    if (middle.length > 0)
      patternsByFirstPiece[ids.get(middle[0] as string) as number]?.push(index);
  }
  return { search: new PieceSearch(pieces), ids, patternsByFirstPiece };
}
