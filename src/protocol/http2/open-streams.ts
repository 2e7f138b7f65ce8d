/**
 * Maps stream IDs to open streams. IDs are sequential, so their low bits index an array. A long-lived stream moves to a
 * Map when a newer stream needs its slot.
 *
 * Using only a Map would slow down garbage collection. As entries come and go, V8 replaces a Map's hash table and links
 * the old table to the new one. One long-lived old table then keeps all later tables, and the closed streams in them,
 * alive until a full collection. That can be a sixth of all allocated memory.
 */
interface HasStreamId {
  /** Always odd, as for all client-initiated streams. */
  readonly id: number;
}

/** Both must be powers of two. The largest array takes 8 KiB. */
const SLOTS_MIN = 64;
const SLOTS_MAX = 1024;

export class OpenStreams<Stream extends HasStreamId> {
  /** Indexed by the ID without its lowest bit. Empty until the first stream opens. */
  #slots: (Stream | null)[] = [];
  /** Streams whose slot a newer stream has taken. */
  readonly #displaced = new Map<number, Stream>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): Stream | undefined {
    const stream = this.#slots[this.#computeSlot(id)];
    if (stream !== undefined && stream !== null && stream.id === id) return stream;
    return this.#displaced.size === 0 ? undefined : this.#displaced.get(id);
  }

  /** The ID must not be present. */
  add(stream: Stream): void {
    if (this.#slots.length === 0) this.#slots = new Array<Stream | null>(SLOTS_MIN).fill(null);
    let index = this.#computeSlot(stream.id);
    while (this.#slots[index] !== null && this.#slots.length < SLOTS_MAX) {
      this.#grow();
      index = this.#computeSlot(stream.id);
    }
    const occupant = this.#slots[index] as Stream | null;
    if (occupant !== null) this.#displaced.set(occupant.id, occupant);
    this.#slots[index] = stream;
    this.#size += 1;
  }

  delete(stream: Stream): void {
    const index = this.#computeSlot(stream.id);
    if (this.#slots[index] === stream) this.#slots[index] = null;
    else if (!this.#displaced.delete(stream.id)) return;
    this.#size -= 1;
  }

  *values(): Generator<Stream> {
    yield* this.#displaced.values();
    for (const stream of this.#slots) if (stream !== null) yield stream;
  }

  #computeSlot(id: number): number {
    return (id >>> 1) & (this.#slots.length - 1);
  }

  /** Doubles the array. Streams in distinct slots cannot collide afterward. */
  #grow(): void {
    const oldSlots = this.#slots;
    this.#slots = new Array<Stream | null>(oldSlots.length * 2).fill(null);
    for (const stream of oldSlots) {
      if (stream !== null) this.#slots[this.#computeSlot(stream.id)] = stream;
    }
  }
}
