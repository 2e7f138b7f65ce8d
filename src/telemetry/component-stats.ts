/**
 * The per-component stats of envoyproxy/ratelimit: Redis connections, the over-limit cache and loads of limits files.
 * Components keep their own counters, which are read on demand.
 */
export type ComponentStatKind = 'counter' | 'gauge';

export interface ComponentStat {
  /** The dotted name, as in /stats. */
  readonly name: string;
  readonly kind: ComponentStatKind;
  readonly value: number;
}

/** Needs no size cap, because all registered names are constants. */
export class ComponentStats {
  readonly #local = new Map<
    string,
    { readonly kind: ComponentStatKind; readonly read: () => number }
  >();
  /** The sums that worker processes have reported. Empty except in their supervisor process. */
  readonly #remote = new Map<string, ComponentStat>();

  register(name: string, kind: ComponentStatKind, read: () => number): void {
    this.#local.set(name, { kind, read });
  }

  /** Adds a delta, which may be negative, from another process. */
  add({ name, kind, value: added }: ComponentStat): void {
    const value = (this.#remote.get(name)?.value ?? 0) + added;
    this.#remote.set(name, { name, kind, value });
  }

  list(): ComponentStat[] {
    const local = [...this.#local].map(([name, { kind, read }]) => ({
      name,
      kind,
      value: read() + (this.#remote.get(name)?.value ?? 0),
    }));
    return [...local, ...[...this.#remote.values()].filter(({ name }) => !this.#local.has(name))];
  }
}
