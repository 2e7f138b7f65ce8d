/**
 * Derives a rejected client for every limit of every recipe whose requests identify a client. The descriptors come from the
 * recipe's Envoy actions, so a request has all that Envoy would send with it. A new recipe joins by itself.
 */
import { parse, stringify } from 'yaml';
import { type Example, listRecipes } from './limits-page.ts';

type Node = ReturnType<typeof parse>;

export interface RejectionCase {
  readonly title: string;
  /** No two cases share a domain, an ID or an address. */
  readonly domain: string;
  /** The recipe's limits file, in which the limit allows one request per period, and the others allow plenty. */
  readonly limits: string;
  /** In the notation of `formatRequest`. */
  readonly request: string;
  /** The descriptor of the limit that rejects the request. */
  readonly descriptor: string;
  /** The limit's `name`, or ''. */
  readonly name: string;
  /** Matches the limit's size, such as `1/minute`, and the size of no limit that allows the request. */
  readonly size: RegExp;
  /** Each value by which support may know the client: an ID or an address. */
  readonly ids: readonly string[];
}

/** An entry that Envoy builds. It has a `value` if that is the same for every client. */
interface Action {
  readonly key: string;
  readonly value?: string;
}

/** A limit, and the rules from the top of the file down to its own. */
interface Target {
  readonly path: readonly Node[];
  readonly limit: Node;
}

const PLENTY = 1_000_000;
/** A window of one second can end between two requests, and `quota_mode` has several limits to use up. */
const REQUESTS_MAX = 50;

function parseAction(action: Node): Action {
  const [[kind, fields]] = Object.entries(action) as [[string, Node]];
  if (kind.endsWith('remote_address')) return { key: kind };
  const { descriptor_key: key = kind, descriptor_value: value } = fields.typed_config ?? fields;
  return value === undefined ? { key } : { key, value };
}

/** Returns the descriptors of the call that can reject a request. */
function listItems(envoy: string): Action[][] {
  const items: Action[][] = [];
  parse(envoy, (_, node: Node) => {
    if (node?.actions && !node.apply_on_stream_done)
      items.push(node.actions.map(parseAction).filter(({ key }: Action) => key !== 'weir_cost'));
    return node;
  });
  return items;
}

function listTargets(parent: Node, above: readonly Node[] = []): Target[] {
  return (parent.descriptors ?? []).flatMap((node: Node) => {
    const path = [...above, node];
    const limits = [node.rate_limit, node.rate_limits, node.concurrent].flat().filter(Boolean);
    const enforced = limits.filter((limit) => !limit.shadow_mode);
    return [...enforced.map((limit) => ({ path, limit })), ...listTargets(node, path)];
  });
}

function reaches(item: readonly Action[], path: readonly Node[]): boolean {
  const matches = ({ key, value }: Action, node: Node): boolean =>
    key === node.key && (value === undefined || value === (node.value ?? value));
  return item.length === path.length && item.every((action, at) => matches(action, path[at]));
}

/** A limit of 0 stays. */
function resize(limit: Node, size: number): void {
  for (const field of ['requests_per_unit', 'requests', 'burst']) limit[field] &&= size;
}

/** Leaves out what would lift the limit: a path that is exempt, and the key of a rule that replaces the limit. */
function dropLifting(items: Action[][], file: Node, { limit }: Target): Action[][] {
  const exempt = file.descriptors.filter((node: Node) => node.exempt && node.value);
  const replacing = listTargets(file)
    .filter((other) => other.limit.replaces?.some(({ name }: Node) => name === limit.name))
    .map(({ path }) => path[0].key);
  return items
    .filter((item) => !exempt.some((node: Node) => reaches(item, [node])))
    .filter((item) => !item.some(({ key }) => replacing.includes(key)));
}

/** Returns null if the request identifies no client. */
function buildCase(recipe: Example, index: number, serial: number): RejectionCase | null {
  // The copy separates the limits that share a YAML anchor.
  const file: Node = JSON.parse(JSON.stringify(parse(recipe.limits)));
  const targets = listTargets(file);
  const target = targets[index] as Target;
  const { path, limit } = target;
  const items = dropLifting(listItems(recipe.envoy), file, target);
  const own = items.find((item) => reaches(item, path));
  if (own === undefined) throw new Error(`no action of '${recipe.title}' reaches limit ${index}`);
  for (const other of targets) {
    const isAlternative = path.at(-1).quota_mode && other.path.at(-1).quota_mode;
    resize(other.limit, other === target || isAlternative ? 1 : PLENTY);
  }
  const address = `192.0.2.${serial}`;
  const identify = (key: string): string =>
    key.endsWith('remote_address') ? address : `${key}-${serial}-id`;
  const format = (item: readonly Action[]): string =>
    item
      .map(
        ({ key, value = identify(key) }) =>
          `${key}=${value}${key.startsWith('masked') ? '/32' : ''}`,
      )
      .join();
  // A rule for a particular client becomes one for this case's client.
  for (const [at, node] of path.entries()) {
    if (node.cidr) node.cidr = [address];
    if (node.value && own[at]?.value === undefined) node.value = identify(node.key);
  }
  // Weir keeps no descriptor that matches no rule, unless it is an address.
  const isKept = (item: readonly Action[]): boolean =>
    format(item) === `remote_address=${address}` ||
    targets.some((other) =>
      reaches(
        item.map(({ key, value = identify(key) }) => ({ key, value })),
        other.path,
      ),
    );
  const open = items
    .filter(isKept)
    .flat()
    .filter(({ value }) => value === undefined);
  if (open.length === 0) return null;
  const domain = `recipe-${serial}`;
  return {
    title: `${recipe.title}: ${limit.name ?? `limit ${index + 1}`} of ${format(own)}`,
    domain,
    limits: stringify({ ...file, domain }),
    request: [...new Set(items.map(format))].join(' + '),
    descriptor: format(own),
    name: limit.name ?? '',
    size: /\b[01](?:\/| at once)/,
    ids: [...new Set(open.map(({ key }) => identify(key)))],
  };
}

export function listRejectionCases(): RejectionCase[] {
  return listRecipes()
    .flatMap((recipe) => listTargets(parse(recipe.limits)).map((_, index) => ({ recipe, index })))
    .flatMap(({ recipe, index }, at) => buildCase(recipe, index, at + 1) ?? []);
}

/** Returns the limits files of the cases by name. */
export function buildCaseFiles(cases: readonly RejectionCase[]): Record<string, string> {
  return Object.fromEntries(cases.map(({ domain, limits }) => [`${domain}.yaml`, limits]));
}

/** Repeats the case's request until it is rejected. `send` resolves with the HTTP status. */
export async function exhaustLimit(
  { title, domain, request }: RejectionCase,
  send: (domain: string, request: string) => Promise<number>,
): Promise<void> {
  for (let sent = 0; sent < REQUESTS_MAX; sent += 1)
    if ((await send(domain, request)) === 429) return;
  throw new Error(`'${title}' allowed ${REQUESTS_MAX} requests`);
}
