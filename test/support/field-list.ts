import type { HeaderField } from '../../src/protocol/http2/hpack/header-field.ts';

/**
 * Collects the fields of one header block, up to a total size. Further fields are only measured, because a small block
 * can expand to a huge list (an HPACK bomb) and must still be decoded completely to keep the tables in sync.
 */
export class FieldList {
  readonly fields: HeaderField[] = [];
  readonly bytesMax: number;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  get isTooLarge(): boolean {
    return this.#bytes > this.bytesMax;
  }

  add(field: HeaderField): void {
    this.#bytes += field.size;
    if (this.#bytes <= this.bytesMax) this.fields.push(field);
  }

  clear(): void {
    this.fields.length = 0;
    this.#bytes = 0;
  }
}
