/** Counts the unmatched descriptors that a recently removed limit would have matched. */
import { compilePatterns } from '../../core/rules/entry-patterns.ts';
import type { Entry } from '../../core/rules/request.ts';
import type { WatchedDescriptor } from '../replica/replica.ts';

interface Watch {
  readonly id: string;
  readonly domain: string;
  readonly matches: (entries: readonly Entry[]) => boolean;
  total: number;
}

export class WatchedDescriptors {
  #watches: readonly Watch[] = [];

  /** A descriptor that is already watched keeps its total. */
  replace(descriptors: readonly WatchedDescriptor[]): void {
    this.#watches = descriptors.map(
      ({ id, domain, entries }) =>
        this.#watches.find((watch) => watch.id === id) ?? {
          id,
          domain,
          matches: compilePatterns(entries),
          total: 0,
        },
    );
  }

  record(domain: string, entries: readonly Entry[]): void {
    for (let index = 0; index < this.#watches.length; index += 1) {
      const watch = this.#watches[index] as Watch;
      if (watch.domain === domain && watch.matches(entries)) watch.total += 1;
    }
  }

  listTotals(): [id: string, total: number][] {
    return this.#watches.map(({ id, total }) => [id, total]);
  }
}
