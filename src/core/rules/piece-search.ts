/**
 * An Aho-Corasick automaton (1975). It finds the pieces (literal text between `*`s) of many wildcard patterns in one
 * pass over a text, so the cost does not grow with the number of patterns. Each state is a prefix of a piece. The
 * current state is the longest prefix that ends at the current position in the text.
 */

/** A low load factor keeps failed lookups short. */
const LOAD_FACTOR_MAX = 1 / 4;
const ROOT = 0;
const NONE = -1;

export class PieceSearch {
  /** An open-addressing hash table. The keys are `state * 65536 + charCode`, and `#targets` has the next states. */
  readonly #transitionKeys: Float64Array;
  readonly #targets: Int32Array;
  /** For each state, its longest proper suffix that is also a state. */
  readonly #failureLinks: Int32Array;
  /** For each state, the piece that ends there, or NONE. */
  readonly #pieces: Int32Array;
  /** For each state, its longest proper suffix that is a complete piece, or ROOT. */
  readonly #outputLinks: Int32Array;
  /** The ASCII transitions from the root, which are the most common ones. */
  readonly #rootTransitions = new Int32Array(128);

  /** The pieces must be distinct and not empty. */
  constructor(pieces: readonly string[]) {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const size = 2 ** Math.ceil(Math.log2(length / LOAD_FACTOR_MAX + 1));
    this.#transitionKeys = new Float64Array(size).fill(NONE);
    this.#targets = new Int32Array(size);
    this.#failureLinks = new Int32Array(length + 1);
    this.#pieces = new Int32Array(length + 1).fill(NONE);
    this.#outputLinks = new Int32Array(length + 1);
    this.#build(pieces);
  }

  /** Builds the trie breadth first, because failure links point to shorter prefixes. */
  #build(pieces: readonly string[]): void {
    const states = new Int32Array(pieces.length);
    let stateCount = 1;
    let unfinishedPieces = [...pieces.keys()];
    for (let position = 0; unfinishedPieces.length > 0; position += 1) {
      const created: (readonly [state: number, parent: number, code: number])[] = [];
      for (const index of unfinishedPieces) {
        const parent = states[index] as number;
        const code = (pieces[index] as string).charCodeAt(position);
        const slot = this.#findSlot(parent, code);
        if (this.#transitionKeys[slot] === NONE) {
          this.#transitionKeys[slot] = parent * 65_536 + code;
          this.#targets[slot] = stateCount;
          if (parent === ROOT && code < this.#rootTransitions.length)
            this.#rootTransitions[code] = stateCount;
          created.push([stateCount, parent, code]);
          stateCount += 1;
        }
        states[index] = this.#targets[slot] as number;
      }
      unfinishedPieces = unfinishedPieces.filter((index) => {
        const isComplete = (pieces[index] as string).length === position + 1;
        if (isComplete) this.#pieces[states[index] as number] = index;
        return !isComplete;
      });
      for (const [state, parent, code] of created) {
        const failureLink =
          parent === ROOT ? ROOT : this.#step(this.#failureLinks[parent] as number, code);
        this.#failureLinks[state] = failureLink;
        this.#outputLinks[state] =
          this.#pieces[failureLink] === NONE
            ? (this.#outputLinks[failureLink] as number)
            : failureLink;
      }
    }
  }

  /** Returns the slot that holds the transition, or the empty slot where it belongs. */
  #findSlot(state: number, code: number): number {
    const mask = this.#transitionKeys.length - 1;
    const key = state * 65_536 + code;
    let slot = (Math.imul(state, 0x9e37_79b1) ^ Math.imul(code, 0x85eb_ca6b)) >>> 7;
    for (;;) {
      slot &= mask;
      const stored = this.#transitionKeys[slot];
      if (stored === key || stored === NONE) return slot;
      slot += 1;
    }
  }

  #step(from: number, code: number): number {
    let state = from;
    while (state !== ROOT || code >= this.#rootTransitions.length) {
      const slot = this.#findSlot(state, code);
      if (this.#transitionKeys[slot] !== NONE) return this.#targets[slot] as number;
      if (state === ROOT) return ROOT;
      state = this.#failureLinks[state] as number;
    }
    return this.#rootTransitions[code] as number;
  }

  /**
   * Calls `onMatch` for each occurrence of a piece, ordered by end position and then longest first. The search stops if
   * `onMatch` returns true.
   */
  run(text: string, onMatch: (piece: number, end: number) => boolean): void {
    let state = ROOT;
    for (let position = 0; position < text.length; position += 1) {
      state = this.#step(state, text.charCodeAt(position));
      if (state === ROOT) continue;
      let matchState = this.#pieces[state] === NONE ? (this.#outputLinks[state] as number) : state;
      for (; matchState !== ROOT; matchState = this.#outputLinks[matchState] as number) {
        if (onMatch(this.#pieces[matchState] as number, position + 1)) return;
      }
    }
  }
}
