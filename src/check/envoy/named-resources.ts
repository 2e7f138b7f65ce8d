/** Resolves the name of a cluster, route configuration or filter, which several proxies in one input may use. */
import type { Findings } from './findings.ts';
import type { Message } from './message.ts';

/** Where a resource was found, from the outside in: directories, a file, and perhaps a ConfigMap and its key. */
export type Place = readonly string[];

export const toPlace = (file: string): Place => file.split(/[\\/]/).filter((name) => name !== '.');

const locate = ({ location }: Message): string => `${location.file}:${location.line}`;

function countShared(a: Place, b: Place): number {
  const index = a.findIndex((name, depth) => name !== b[depth]);
  return index < 0 ? a.length : index;
}

export class NamedResources {
  readonly #byName = new Map<string, { readonly resource: Message; readonly place: Place }[]>();
  readonly #users: ReadonlySet<Place>;
  readonly #findings: Findings;

  /** `users` are the places of the listeners or patches that refer to the resources. */
  constructor(users: ReadonlySet<Place>, findings: Findings) {
    this.#users = users;
    this.#findings = findings;
  }

  add(resource: Message, place: Place): void {
    const name = resource.getText('name');
    this.#byName.getOrInsertComputed(name, () => []).push({ resource, place });
  }

  /**
   * Returns the resources that are nearest to `from`, and those that are no nearer to another user, such as an overlay's.
   * The caller checks each of them. `reference` gets a note if the choice is a guess.
   */
  find(name: string, from: Place, reference: Message): Message[] {
    const all = this.#byName.get(name) ?? [];
    const nearest = all.reduce((most, { place }) => Math.max(most, countShared(place, from)), 0);
    const isForeign = (place: Place): boolean =>
      [...this.#users].some((user) => countShared(place, user) > countShared(place, from));
    const found = all.filter(
      ({ place }) =>
        countShared(place, from) === nearest || (nearest < from.length && !isForeign(place)),
    );
    const [first, ...others] = found;
    if (first === undefined) return [];
    const rival = others.find(
      ({ resource }) => JSON.stringify(resource) !== JSON.stringify(first.resource),
    );
    const doubt = rival
      ? `${locate(first.resource)} and ${locate(rival.resource)} define '${name}' differently, and this proxy may load either`
      : isForeign(first.place.slice(0, -1)) &&
        `'${name}' is defined only in ${locate(first.resource)}, which may belong to another proxy`;
    if (doubt)
      this.#findings.add('assumed', reference, `${doubt}. To be sure, check one proxy at a time`);
    return found.map(({ resource }) => resource);
  }
}
