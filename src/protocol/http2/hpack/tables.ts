/** The static and dynamic HPACK tables (RFC 7541, 2.3). The dynamic table is a ring buffer of the newest fields. */
import { HeaderField } from './header-field.ts';

/** Appendix A: `name` or `name=value`, index 1 first. */
const STATIC_ENTRIES =
  ':authority|:method=GET|:method=POST|:path=/|:path=/index.html|:scheme=http|:scheme=https|' +
  ':status=200|:status=204|:status=206|:status=304|:status=400|:status=404|:status=500|' +
  'accept-charset|accept-encoding=gzip, deflate|accept-language|accept-ranges|accept|' +
  'access-control-allow-origin|age|allow|authorization|cache-control|content-disposition|' +
  'content-encoding|content-language|content-length|content-location|content-range|content-type|' +
  'cookie|date|etag|expect|expires|from|host|if-match|if-modified-since|if-none-match|if-range|' +
  'if-unmodified-since|last-modified|link|location|max-forwards|proxy-authenticate|' +
  'proxy-authorization|range|referer|refresh|retry-after|server|set-cookie|' +
  'strict-transport-security|transfer-encoding|user-agent|vary|via|www-authenticate';

export const STATIC_FIELDS: readonly HeaderField[] = STATIC_ENTRIES.split('|').map((text) => {
  const separator = text.indexOf('=');
  return separator < 0
    ? new HeaderField(text, '')
    : new HeaderField(text.slice(0, separator), text.slice(separator + 1));
});

/** The ring starts small and doubles, so that idle connections use little memory. */
const INITIAL_SLOTS = 16;

export class DynamicTable {
  /** The server's SETTINGS_HEADER_TABLE_SIZE. The peer chooses `#bytesMax`, which may not exceed this value. */
  readonly bytesAllowed: number;
  #bytesMax: number;
  #bytes = 0;
  #ring: (HeaderField | undefined)[] = [];
  /** Slot of the newest field. */
  #newest = 0;
  #count = 0;
  #generation = 0;

  constructor(bytesAllowed: number) {
    this.bytesAllowed = bytesAllowed;
    this.#bytesMax = bytesAllowed;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Increases with every change. Within one generation, an index always means the same field. */
  get generation(): number {
    return this.#generation;
  }

  /** Age 0 is the newest field. Returns undefined past the oldest. */
  get(age: number): HeaderField | undefined {
    if (age >= this.#count) return undefined;
    return this.#ring[(this.#newest - age) & (this.#ring.length - 1)];
  }

  /** Evicts the oldest fields until the new one fits. A field larger than the table empties it (RFC 7541, 4.4). */
  add(field: HeaderField): void {
    this.#generation++;
    this.#evict(this.#bytesMax - field.size);
    if (field.size > this.#bytesMax) return;
    if (this.#count === this.#ring.length) this.#grow();
    this.#newest = (this.#newest + 1) & (this.#ring.length - 1);
    this.#ring[this.#newest] = field;
    this.#count++;
    this.#bytes += field.size;
  }

  /** Applies a size update (RFC 7541, 6.3). Returns false if it exceeds `bytesAllowed`. */
  resize(bytesMax: number): boolean {
    if (bytesMax > this.bytesAllowed) return false;
    this.#generation++;
    this.#bytesMax = bytesMax;
    this.#evict(bytesMax);
    return true;
  }

  #evict(targetBytes: number): void {
    while (this.#count > 0 && this.#bytes > targetBytes) {
      const oldest = (this.#newest - this.#count + 1) & (this.#ring.length - 1);
      this.#bytes -= (this.#ring[oldest] as HeaderField).size;
      this.#ring[oldest] = undefined;
      this.#count--;
    }
  }

  /** Growth is bounded, because every entry counts at least 32 bytes against the table size. */
  #grow(): void {
    const ring = new Array<HeaderField | undefined>(
      Math.max(INITIAL_SLOTS, this.#ring.length * 2),
    ).fill(undefined);
    for (let i = 0; i < this.#count; i++) ring[i] = this.get(this.#count - 1 - i);
    this.#ring = ring;
    this.#newest = Math.max(this.#count - 1, 0);
  }
}
