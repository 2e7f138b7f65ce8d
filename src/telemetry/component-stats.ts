/**
 * The per-component stats of envoyproxy/ratelimit: Redis connections, the over-limit cache and the loading of limits
 * files. Components keep their own counters, which are read on demand.
 */
export type ComponentStatKind = 'counter' | 'gauge';

export interface ComponentStat {
  /** The dotted name, as in /stats. */
  readonly name: string;
  readonly kind: ComponentStatKind;
  readonly value: number;
}

/** The maps cannot grow without bound, because all stat names are constants. */
export class ComponentStats {
  readonly #local = new Map<
    string,
    { readonly kind: ComponentStatKind; readonly read: () => number }
  >();
  /** In the supervisor process, the totals that the workers have reported. Empty in other processes. */
  readonly #workerTotals = new Map<string, ComponentStat>();

  register(name: string, kind: ComponentStatKind, read: () => number): void {
    this.#local.set(name, { kind, read });
  }

  /** Adds a delta, which may be negative, from another process. */
  add({ name, kind, value: added }: ComponentStat): void {
    const value = (this.#workerTotals.get(name)?.value ?? 0) + added;
    this.#workerTotals.set(name, { name, kind, value });
  }

  list(): ComponentStat[] {
    const local = [...this.#local].map(([name, { kind, read }]) => ({
      name,
      kind,
      value: read() + (this.#workerTotals.get(name)?.value ?? 0),
    }));
    return [
      ...local,
      ...[...this.#workerTotals.values()].filter(({ name }) => !this.#local.has(name)),
    ];
  }
}
