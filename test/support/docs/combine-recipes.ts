/** Follows "Add a recipe to your list" in docs/guides/everyday-limits.md, and "Combine recipes" in docs/guides/recipes.md. */
import { isDeepStrictEqual } from 'node:util';
import { parse, stringify } from 'yaml';
import { ADDRESS_FILTER, FILTER, parseRecipeConfig } from '../servers/envoy-listeners.ts';
import { readCodeBlock } from './code-blocks.ts';
import { type Example, findRecipe } from './limits-page.ts';

type Node = ReturnType<typeof parse>;
export type Configuration = Pick<Example, 'envoy' | 'limits'>;

const LIST_BLOCKS = {
  envoy: { page: 'getting-started/envoy.md', text: 'virtual_hosts:' },
  'envoy-gateway': { page: 'guides/everyday-limits.md', text: 'ratelimit/weir' },
};

/** Returns the block that shows where a platform has its list. */
export const readListBlock = (platform: keyof typeof LIST_BLOCKS): Node =>
  parse(readCodeBlock(LIST_BLOCKS[platform].page, LIST_BLOCKS[platform].text));

/** Returns a copy of an Envoy configuration, in which `edit` has replaced every `rate_limits` list. */
export const editLists = (config: Node, edit: (items: Node[]) => Node[]): Node =>
  JSON.parse(JSON.stringify(config), (key, value) => (key === 'rate_limits' ? edit(value) : value));

/** Appends `added` to `own`. Where both have an element with the same identity, `merge` combines the two. */
function append(
  own: readonly Node[],
  added: readonly Node[],
  identify: (node: Node) => unknown,
  merge = (first: Node, second: Node): Node => ({ ...first, ...second }),
): Node[] {
  const all = [...own];
  for (const node of added) {
    const index = own.findIndex((other) => isDeepStrictEqual(identify(other), identify(node)));
    if (index === -1) all.push(node);
    else all[index] = merge(all[index], node);
  }
  return all;
}

export const appendItems = (own: readonly Node[], added: readonly Node[] = []): Node[] =>
  append(own, added, (item) => [item.actions, item.apply_on_stream_done]);

/** Of two numbers for one window, this reader chooses the lower. */
function mergeRules(own: Node, added: Node): Node {
  const listLimits = (rule: Node): Node[] => rule.rate_limits ?? [rule.rate_limit ?? []].flat();
  const limits = append(
    listLimits(own),
    listLimits(added),
    (limit) => [limit.unit, limit.unit_multiplier, limit.algorithm, limit.shadow_mode],
    (first, second) => ({
      ...first,
      ...second,
      requests_per_unit: Math.min(first.requests_per_unit, second.requests_per_unit),
    }),
  );
  const descriptors = appendRules(own.descriptors, added.descriptors);
  return {
    ...own,
    ...added,
    rate_limit: limits.length === 1 ? limits[0] : undefined,
    rate_limits: limits.length > 1 ? limits : undefined,
    descriptors: descriptors.length > 0 ? descriptors : undefined,
  };
}

const appendRules = (own: readonly Node[] = [], added: readonly Node[] = []): Node[] =>
  append(own, added, ({ key, value, cidr }) => [key, value, cidr], mergeRules);

/** Adds a recipe's parsed limits file to the reader's own. */
export const appendLimits = (own: Node, added: Node): Node => ({
  charge: 'all_or_nothing',
  ...added,
  ...own,
  descriptors: appendRules(own.descriptors, added.descriptors),
});

/** Merges maps and joins lists. Of two other values, the first stays. */
function mergeDeeply(first: Node, second: Node): Node {
  if (first === undefined) return second;
  if (Array.isArray(first)) return [...first, ...second];
  if (typeof first !== 'object') return first;
  const merged = Object.keys(second).map((key) => [key, mergeDeeply(first[key], second[key])]);
  return { ...first, ...Object.fromEntries(merged) };
}

/** Combines recipes on plain Envoy, with the list on the virtual host. A string is a recipe's title. */
export function combineRecipes(...sources: (string | Configuration)[]): Configuration {
  const recipes = sources.map((own) => (typeof own === 'string' ? findRecipe(own) : own));
  const configs: Node[] = recipes.map(({ envoy }) => parseRecipeConfig(envoy));
  const collectItems = (key: string): Node[] =>
    configs.reduce((all, config) => appendItems(all, config[key]), []);
  const collect = (lists: (Node[] | undefined)[], key: string): Node[] =>
    lists.reduce<Node[]>(
      (all, list = []) => append(all, list, (node) => node[key], mergeDeeply),
      [],
    );

  const [items, addressItems] = [collectItems('rate_limits'), collectItems(ADDRESS_FILTER)];
  const [host] = editLists(readListBlock('envoy'), () => items).virtual_hosts;
  host.routes = collect([...configs.map(({ routes }) => routes), host.routes], 'match').toSorted(
    (a, b) => b.match.prefix.length - a.match.prefix.length,
  );
  for (const { typed_per_filter_config: lists = {} } of host.routes) {
    for (const [filter, shared] of [
      [FILTER, items],
      [ADDRESS_FILTER, addressItems],
    ] as const) {
      if (filter in lists)
        lists[filter] = editLists(lists[filter], (own) => appendItems(own, shared));
    }
  }
  const filters = configs.map(({ http_filters }) => http_filters);
  return {
    envoy: stringify({
      virtual_hosts: [host],
      http_filters: collect(filters, 'name'),
      ...(addressItems.length > 0 && { [ADDRESS_FILTER]: addressItems }),
    }),
    limits: stringify(recipes.map(({ limits }) => parse(limits)).reduce(appendLimits)),
  };
}
