/**
 * Builds chains from patches, without the configuration that they patch. Each distinct selector stands for one route,
 * which gets every patch that certainly selects it, and is paired with every filter that may run on the same proxy.
 */
import { type Chain, type Clusters, readFilter } from './filters.ts';
import type { Findings } from './findings.ts';
import { findClusterMismatch, findEndpointMismatch, type Objects } from './istio-selectors.ts';
import { InputError, Message, toSnakeCase, type Value } from './message.ts';
import { NamedResources, type Place, toPlace } from './named-resources.ts';

/** Conditions by name, such as `context` or `host`. An absent condition selects everything. */
export type Selector = ReadonlyMap<string, string>;

export interface Patch {
  readonly kind: Exclude<Chain['kind'], 'Listener'>;
  /** The name of the Kubernetes object. */
  readonly owner: string;
  readonly target:
    | 'cluster'
    | 'filters'
    | 'http_filters'
    | 'route_config'
    | 'virtual_hosts'
    | 'routes';
  readonly selector: Selector;
  readonly value: Message;
  /** Whether the lists in `value` extend earlier lists instead of replacing them. */
  readonly appends: boolean;
  /** The patch inserts a filter at the start of the list. */
  readonly isFirst: boolean;
}

/** Every patch is compared with every other. */
const PATCHES_MAX = 2000;
const ROUTE_CONDITIONS = ['routeConfig', 'host', 'route'];

const locate = ({ location }: Message): Place => toPlace(location.file);
const covers = (a: Selector, b: Selector): boolean =>
  [...a].every(([name, value]) => b.get(name) === value);
/** Selectors with different labels overlap, because one pod can have both. */
const overlaps = (a: Selector, b: Selector): boolean =>
  [...a].every(([name, value]) => (b.get(name) ?? value) === value);

/** For each distinct selector, returns one of its patches, and all the patches that apply wherever it does. */
function groupBySelector(patches: readonly Patch[]): [Patch, Patch[]][] {
  const distinct = new Map(patches.map((patch) => [JSON.stringify([...patch.selector]), patch]));
  return [...distinct.values()].map((own) => [
    own,
    patches.filter(({ selector }) => covers(selector, own.selector)),
  ]);
}

/** Objects with one name and namespace in several files, such as those of two environments, are never applied together. */
function separateCopies(patches: readonly Patch[]): Patch[] {
  const identify = ({ owner, selector }: Patch): string =>
    `${selector.get('namespace') ?? ''}/${owner}`;
  const files = new Map<string, string>();
  const copied = new Set<string>();
  for (const patch of patches) {
    const [id, { file }] = [identify(patch), patch.value.location];
    if ((files.get(id) ?? file) !== file) copied.add(id);
    files.set(id, file);
  }
  return patches.map((patch) => {
    const { selector, value } = patch;
    const id = identify(patch);
    return copied.has(id)
      ? { ...patch, selector: new Map([...selector, [`copy ${id}`, value.location.file]]) }
      : patch;
  });
}

export function* buildPatchChains(
  all: readonly Patch[],
  objects: Objects,
  findings: Findings,
): Generator<Chain> {
  const patches = separateCopies(all);
  const excess = patches[PATCHES_MAX];
  if (excess !== undefined)
    throw new InputError(
      excess.value.location,
      `the input has more than ${PATCHES_MAX} patches: check a dump instead`,
    );
  const select = (...targets: Patch['target'][]): Patch[] =>
    patches.filter(({ target }) => targets.includes(target));
  const users = new Set(select('filters', 'http_filters').map(({ value }) => locate(value)));
  const named = new NamedResources(users, findings);
  for (const { value } of select('cluster')) named.add(value, locate(value));
  const clusters: Clusters = {
    find: (name, reference) => named.find(name, locate(reference), reference),
    isComplete: false,
    findMismatch: (name, added) => {
      if (added !== undefined) return findEndpointMismatch(added, objects);
      return name.startsWith('outbound|') ? findClusterMismatch(name, objects) : null;
    },
  };
  for (const { kind, owner, value } of select('filters'))
    yield { kind, name: owner, filters: [value], clusters };

  const routes = groupBySelector(select('route_config', 'virtual_hosts', 'routes')).map(
    ([own, applied]) => ({ ...own, routeConfig: buildRouteConfig(own, applied) }),
  );
  const unpaired = new Set(routes);
  for (const [own, applied] of groupBySelector(
    select('http_filters').filter(({ value }) => readFilter(value)),
  )) {
    const chain = {
      kind: own.kind,
      name: own.owner,
      filters: applied.map(({ value }) => value),
      clusters,
      // The order of the patches of different objects is unknown, so any other filter may come earlier.
      runsFirst:
        applied.every(({ isFirst }) => isFirst) &&
        select('http_filters').every(({ value }) => readFilter(value)),
    };
    const paired = routes.filter(({ selector }) => overlaps(selector, own.selector));
    for (const route of paired) {
      unpaired.delete(route);
      yield { ...chain, routeConfig: route.routeConfig };
    }
    if (paired.every(({ selector }) => ROUTE_CONDITIONS.some((name) => selector.has(name))))
      yield {
        ...chain,
        routeConfig: buildRouteConfig(own, [], paired.length > 0 ? '(other)' : '(any)'),
      };
  }
  for (const { kind, owner, routeConfig } of unpaired)
    yield { kind, name: owner, filters: [], routeConfig, clusters };
}

function buildRouteConfig(
  { selector, value: origin }: Patch,
  applied: readonly Patch[],
  defaultName = '(any)',
): Message {
  const build = (target: Patch['target'], fields: Message['fields']): Message =>
    applied
      .filter((patch) => patch.target === target)
      .reduce(
        (base, { value, appends }) => merge(base, value, appends) as Message,
        origin.derive(fields),
      );
  const route = build('routes', {
    name: selector.get('route') ?? defaultName,
    route: origin.derive({}),
  });
  const name = [selector.get('routeConfig'), selector.get('host')].filter(Boolean).join(' ');
  return build('route_config', {
    virtual_hosts: [build('virtual_hosts', { name: name || '(any)', routes: [route] })],
  });
}

/** As in protobuf, a typed configuration replaces an earlier one as a whole. */
function merge(base: Value | undefined, patch: Value, appends: boolean): Value {
  if (appends && Array.isArray(base) && Array.isArray(patch)) return [...base, ...patch];
  if (!(base instanceof Message && patch instanceof Message) || patch.type !== '') return patch;
  const fields = new Map(Object.entries(base.fields));
  const spellings = new Map([...fields.keys()].map((name) => [toSnakeCase(name), name]));
  for (const [written, value] of Object.entries(patch.fields)) {
    const name = spellings.get(toSnakeCase(written)) ?? written;
    fields.set(name, merge(fields.get(name), value, appends));
  }
  return base.derive(Object.fromEntries(fields));
}
