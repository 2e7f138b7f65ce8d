/** Generates proxies whose routes and rules overlap, and compares the check's rows with the calls that Envoy made. */
import type { DescriptorReport } from '../../../src/check/envoy/check-envoy.ts';
import { header, item, type Report, rule, type Setup, shop, typedList } from './support.ts';

type Pick = <T>(...choices: T[]) => T;

interface Request {
  readonly path: string;
  readonly headers: Record<string, string>;
}

export interface Observation {
  readonly request: Request;
  /** The name of the route that Envoy chose. */
  readonly route: string;
}

interface Rule {
  readonly key: string;
  readonly value?: string;
  readonly rate_limit?: object;
  readonly descriptors?: readonly Rule[];
}

interface Proxy {
  readonly setup: Setup;
  readonly limits: object;
  readonly rules: readonly Rule[];
  readonly matchers: ReadonlyMap<string, (request: Request) => boolean>;
}

/** This host sends a descriptor for every request. */
export const LAST_HOST = 'last.example';
/** Each request has its own API key and query string, which identify its descriptors. */
export const REQUESTS: readonly Request[] = ['/', '/a', '/ab', '/a/b', '/a/b/c', '/A/b']
  .flatMap((path) => ['free', 'pro'].map((plan) => ({ path, plan })))
  .flatMap((own) => [{}, { 'x-team': 'ads' }].map((team) => ({ ...own, team })))
  .map(({ path, plan, team }, index) => ({
    path: `${path}?${index}`,
    headers: { 'x-api-key': `u${index}`, 'x-plan': plan, ...team },
  }));

const MATCHES: readonly (readonly [object, RegExp])[] = [
  [{ prefix: '/' }, /^/],
  [{ prefix: '/a' }, /^\/a/],
  [{ prefix: '/a/b' }, /^\/a\/b/],
  [{ prefix: '/A/', case_sensitive: false }, /^\/a\//i],
  [{ path: '/a' }, /^\/a\?/],
  [{ path: '/a/b' }, /^\/a\/b\?/],
  [{ path_separated_prefix: '/a' }, /^\/a[/?]/],
  [{ path_separated_prefix: '/a/b' }, /^\/a\/b[/?]/],
  [{ safe_regex: { regex: '/a(/.*)?' } }, /^\/a[/?]/],
  [{ safe_regex: { regex: '/a/[^/]+' } }, /^\/a\/[^/]+\?/],
  [{ safe_regex: { regex: '/ab?' } }, /^\/ab?\?/],
];
const IDENTITIES = [header('api-key'), header('path', { header_name: ':path' })];
const PLAN = header('plan');
const TEAM = header('team', { skip_if_absent: true });
const UNDER_A_B = {
  header_value_match: {
    descriptor_key: 'under',
    descriptor_value: '/a/b',
    headers: [{ name: ':path', string_match: { prefix: '/a/b' } }],
  },
};
const COST = { generic_key: { descriptor_key: 'weir_cost', descriptor_value: 'reported' } };
const setKey = (append_action: string): object => ({
  request_headers_to_add: [{ header: { key: 'x-api-key', value: 'upstream' }, append_action }],
});
const CHANGES = [
  {},
  setKey('OVERWRITE_IF_EXISTS_OR_ADD'),
  setKey('APPEND_IF_EXISTS_OR_ADD'),
  { request_headers_to_remove: ['x-api-key'] },
  {
    route: {
      cluster: 'application',
      regex_rewrite: { pattern: { regex: '^/' }, substitution: '/v1/' },
    },
  },
];

export function generateProxy(pick: Pick, routeCount: number): Proxy {
  const leaves = [rule('api-key'), rule('path')] as Rule[];
  const generateTeams = (): Rule[] =>
    pick(
      leaves,
      [...leaves, { key: 'team', descriptors: leaves }],
      [{ key: 'team', descriptors: leaves }],
    );
  const rules = [
    ...generateTeams(),
    { key: 'under', descriptors: leaves },
    { key: 'plan', ...pick({}, {}, { value: 'pro' }), descriptors: generateTeams() },
    ...pick(
      [],
      [rule('plan', { value: 'free' }) as Rule],
      [{ key: 'plan', value: 'free', descriptors: generateTeams() }],
    ),
  ];
  const change = pick(...CHANGES);
  const matchers = new Map<string, (request: Request) => boolean>();
  const routes = Array.from({ length: routeCount }, (_, index) => {
    const name = `r${index}`;
    const [match, pattern] = pick(...MATCHES);
    const plan = pick(undefined, undefined, 'free');
    matchers.set(
      name,
      ({ path, headers }) =>
        pattern.test(path) && (plan ?? headers['x-plan']) === headers['x-plan'],
    );
    const actions = [...pick([], [PLAN], [TEAM], [PLAN, TEAM], [UNDER_A_B]), pick(...IDENTITIES)];
    const after = { ...item(...actions, COST), apply_on_stream_done: true };
    return {
      name,
      match: { ...match, headers: plan && [{ name: 'x-plan', string_match: { exact: plan } }] },
      response_headers_to_add: [{ header: { key: 'x-route', value: name } }],
      ...change,
      ...pick({}, typedList(item(...actions)), typedList(item(...actions), after)),
    };
  });
  const [all, last] = [routes, [{ match: { prefix: '/' }, ...typedList(item(COST)) }]].map((list) =>
    list.map((route) => ({ route: { cluster: 'application' }, ...route })),
  );
  const virtual_hosts = [
    { name: 'all', domains: ['*'], routes: all },
    { name: 'last', domains: [LAST_HOST], routes: last },
  ];
  return { setup: { routeConfig: { virtual_hosts } }, limits: shop(...rules), rules, matchers };
}

type Entries = readonly (readonly [key: string, value: string])[];

const parseEntries = (text: string): Entries =>
  text.split(',').map((entry) => entry.replaceAll(/[[\]]/g, '').split('=') as [string, string]);
const format = (entries: Entries): string => entries.map((entry) => entry.join('=')).join();

/** Fills in the values of the request as the client sent it. */
function fillEntries(descriptor: string, { path, headers }: Request): Entries {
  return parseEntries(descriptor).flatMap(([key, value]) => {
    const own = key === 'path' ? path : headers[`x-${key}`];
    if (value !== '*') return [[key, value] as const];
    return own === undefined ? [] : [[key, own] as const];
  });
}

function hasLimit(rules: readonly Rule[], [entry, ...rest]: Entries): boolean {
  const siblings = rules.filter(({ key }) => key === entry?.[0]);
  const node =
    siblings.find(({ value }) => value === entry?.[1]) ?? siblings.find(({ value }) => !value);
  return rest.length === 0
    ? node?.rate_limit !== undefined
    : hasLimit(node?.descriptors ?? [], rest);
}

/** Whether the row names the branch that these entries take. */
function isNamed({ escapes }: DescriptorReport, entries: Entries): boolean {
  return escapes.some((text) => {
    const pattern = text.replaceAll(/\[(\w+=\*)\],/g, '(?:$1,)?').replaceAll('*', '[^,]+');
    return new RegExp(`^${pattern}(?:,weir_cost=reported)?$`).test(format(entries));
  });
}

/** `received` has the descriptors of all requests. `confirmed` counts the promised descriptors that arrived and have a limit. */
export function findDisagreements(
  { rules, matchers }: Proxy,
  report: Report,
  observations: readonly Observation[],
  received: ReadonlySet<string>,
): { confirmed: number; disagreements: string[] } {
  const result = { confirmed: 0, disagreements: [] as string[] };
  const isWarned = report.codes.includes('missing-input');
  const isAssumed = report.notes.some(({ message }) => message.startsWith('unless both calls'));
  for (const { request, route } of observations) {
    const rows = report.routes.filter((row) => matchers.get(row.route)?.(request));
    const own = rows.find((row) => row.route === route)?.descriptors ?? [];
    const ends = [`api-key=${request.headers['x-api-key']}`, `path=${request.path}`];
    const listed = own.map(({ descriptor }) => `shop ${format(fillEntries(descriptor, request))}`);
    for (const text of received)
      if (ends.some((end) => text.endsWith(end)) && !listed.includes(text))
        result.disagreements.push(`unlisted: ${route} sent ${text}`);
    const promised = rows
      .flatMap((row) => row.descriptors)
      .filter(({ limitCount }) => limitCount > 0)
      .filter(
        ({ descriptor }) => !descriptor.startsWith('under') || request.path.startsWith('/a/b'),
      );
    for (const row of promised) {
      const entries = fillEntries(row.descriptor, request);
      const fault = (cause: string): number =>
        result.disagreements.push(`${cause}: ${format(entries)} on ${route} for ${request.path}`);
      const matched = entries.filter(([key]) => key !== 'weir_cost');
      if (received.has(`shop ${format(entries)}`)) {
        if (hasLimit(rules, matched)) result.confirmed++;
        else if (!isNamed(row, entries)) fault('no rule');
      } else if (row.afterResponse && own.some((other) => other.descriptor === row.descriptor)) {
        // A matcher may survive a rewrite, so the check only notes that it assumes so.
        const isNoted = row.descriptor.startsWith('under') && isAssumed;
        if (!isWarned && !isNoted) fault('changed request');
      } else if (!row.earlierRoutes.includes(route)) fault('earlier route');
    }
  }
  return result;
}
