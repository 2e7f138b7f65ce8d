/** Follows "Combine recipes" in docs/guides/recipes.md. */
import { parse, stringify } from 'yaml';
import { type Example, findRecipe } from '../../../support/docs/limits-page.ts';
import type { Resource } from '../../gateways/scenarios.ts';

export type Configuration = Pick<Example, 'envoy' | 'limits'>;

/** Merges maps and joins lists. Of two other values, the first stays. */
function merge(first: Resource, second: Resource): Resource {
  if (first === undefined) return second;
  if (Array.isArray(first)) return [...first, ...second];
  if (typeof first !== 'object') return first;
  const merged = Object.keys(second).map((key) => [key, merge(first[key], second[key])]);
  return { ...first, ...Object.fromEntries(merged) };
}

/** Gives each path one route, which has the items that each recipe alone would send for that path. */
function combineRoutes(lists: readonly Resource[][]): Resource[] {
  const paths = new Set<string>(lists.flat().map(({ match }) => match.prefix));
  return [...paths]
    .toSorted((a, b) => b.length - a.length)
    .map((prefix) =>
      lists
        .map((routes) => routes.find(({ match }) => prefix.startsWith(match.prefix)))
        .reduce(merge, { match: { prefix } }),
    );
}

export function combineRecipes(...titles: string[]): Configuration {
  const recipes = titles.map(findRecipe);
  const configs: Resource[] = recipes.map(({ envoy }) => parse(envoy));
  const filters = new Map<string, Resource>();
  for (const filter of configs.flatMap(({ http_filters = [] }) => http_filters))
    filters.set(filter.name, merge(filters.get(filter.name), filter));
  return {
    envoy: stringify({
      routes: combineRoutes(configs.map(({ routes }) => routes)),
      http_filters: [...filters.values()],
    }),
    limits: stringify(recipes.map(({ limits }) => parse(limits)).reduce(merge)),
  };
}
