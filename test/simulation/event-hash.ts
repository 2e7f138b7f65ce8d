/** Hashes every event and its time with two FNV-1a-style lanes, to compare runs. Not cryptographic. */
const PRIME = 0x01000193;

export class EventHash {
  #high = 0x811c9dc5;
  #low = 0x9e3779b9;

  /** `at` is hashed at a resolution of 1/1024 ms. */
  add(at: number, first: number, second: number): void {
    this.#mix(Math.floor(at * 1024) | 0);
    this.#mix(first);
    this.#mix(second | 0);
  }

  addText(text: string): void {
    for (let i = 0; i < text.length; i += 1) this.#mix(text.charCodeAt(i));
  }

  /** 16 hexadecimal digits. */
  get text(): string {
    return hex(this.#high) + hex(this.#low);
  }

  #mix(word: number): void {
    this.#high = Math.imul(this.#high ^ word, PRIME);
    this.#low = Math.imul(((this.#low << 5) | (this.#low >>> 27)) ^ word, PRIME);
  }
}

function hex(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0');
}
