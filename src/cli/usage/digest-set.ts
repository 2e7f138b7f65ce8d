/**
 * A set of strings that stores only a digest of each. A million strings take about 13 MiB, a fifth of what a Set needs.
 * The digest has 72 bits, so the chance that any two of a million strings collide is 1 in 10^10.
 */
import { hash } from 'node:crypto';

/** The digest's first byte selects a shard. Each shard grows separately, so a resize never copies the whole set. */
const SHARDS = 256;
const SLOTS_MIN = 16;
const LOAD_FACTOR_MAX = 0.8;
const GROWTH_FACTOR = 1.5;

/** An open-addressing table. Each slot has two 32-bit words. A slot is free if its first word is 0. */
interface Shard {
  words: Uint32Array;
  size: number;
}

export class DigestSet {
  readonly #shards: readonly Shard[] = Array.from({ length: SHARDS }, () => ({
    words: new Uint32Array(2 * SLOTS_MIN),
    size: 0,
  }));

  /** Returns false if the text was already present. */
  add(text: string): boolean {
    const hex = hash('sha256', text);
    const readBits = (start: number, end: number): number =>
      Number.parseInt(hex.slice(start, end), 16);
    const shard = this.#shards[readBits(0, 2)] as Shard;
    if (2 * shard.size > shard.words.length * LOAD_FACTOR_MAX) shard.words = grow(shard.words);
    const isNew = insert(shard.words, readBits(2, 10) || 1, readBits(10, 18));
    if (isNew) shard.size += 1;
    return isNew;
  }
}

function insert(words: Uint32Array, first: number, second: number): boolean {
  for (let at = (2 * second) % words.length; ; at = (at + 2) % words.length) {
    if (words[at] === first && words[at + 1] === second) return false;
    if (words[at] !== 0) continue;
    words[at] = first;
    words[at + 1] = second;
    return true;
  }
}

function grow(old: Uint32Array): Uint32Array {
  const words = new Uint32Array(2 * Math.ceil((old.length / 2) * GROWTH_FACTOR));
  for (let at = 0; at < old.length; at += 2) {
    if (old[at] !== 0) insert(words, old[at] as number, old[at + 1] as number);
  }
  return words;
}
