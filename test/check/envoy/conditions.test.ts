/** How many of a later route's requests an earlier route takes. In doubt, the answer is `some`. */
import { expect, test } from 'vitest';
import { listRoutes, type Route } from '../../../src/check/envoy/routes.ts';
import { toMessage } from './support.ts';

type Share = 'all' | 'some' | 'none';

function findLastRoute(...matches: unknown[]): Route {
  const host = toMessage({ routes: matches.map((match) => ({ match })) });
  return [...listRoutes(host, host)].at(-1) as Route;
}

function findShare(earlier: unknown, later: object): Share {
  const route = findLastRoute(earlier, later);
  if (route.shadowedBy !== undefined) return 'all';
  return route.earlier.length > 0 ? 'some' : 'none';
}

const having = (...tests: object[]): object => ({
  prefix: '/',
  headers: tests.map((own) => ({ name: 'x-a', ...own })),
});

const ACCEPTS: Record<string, (value: string, text: string) => boolean> = {
  exact: (value, text) => value === text,
  prefix: (value, text) => value.startsWith(text),
  suffix: (value, text) => value.endsWith(text),
  contains: (value, text) => value.includes(text),
  path: (value, text) => value === text,
  path_separated_prefix: (value, text) => value === text || value.startsWith(`${text}/`),
};
const spell = (length: number): string[] =>
  length === 0
    ? []
    : ['', ...spell(length - 1)].flatMap((a) => 'aAbB/'.split('').map((b) => a + b));
const VALUES = spell(4);

/** Returns a row for each matcher, with the share that it takes from each other one, judged by the values that both accept. */
function compareValues(kinds: string[], texts: string[], build: (a: object, b: boolean) => object) {
  const matchers = kinds.flatMap((kind) =>
    texts.flatMap((text) =>
      [false, true].map((ignoresCase) => {
        const fold = (own: string): string => (ignoresCase ? own.toLowerCase() : own);
        const values = new Set(VALUES.filter((value) => ACCEPTS[kind]?.(fold(value), fold(text))));
        return { match: build({ [kind]: text }, ignoresCase), values };
      }),
    ),
  );
  return matchers.map((earlier): [object, Record<Share, object[]>] => {
    const shares: Record<Share, object[]> = { all: [], some: [], none: [] };
    for (const { match, values } of matchers) {
      const taken = [...values].filter((value) => earlier.values.has(value)).length;
      shares[taken === values.size ? 'all' : taken > 0 ? 'some' : 'none'].push(match);
    }
    return [earlier.match, shares];
  });
}

const prefix = (text: string, case_sensitive = true): object => ({ prefix: text, case_sensitive });
const path = (text: string, case_sensitive = true): object => ({ path: text, case_sensitive });
const regex = (text: string, more = {}): object => ({ safe_regex: { regex: text }, ...more });
const like = (text: string): object => having({ string_match: regex(text) });
const query = (...names: string[]): object => ({
  prefix: '/',
  query_parameters: names.map((name) => ({ name })),
});
const [ROOT, SEGMENT] = [prefix('/'), { path_separated_prefix: '/a' }];
const [A, B] = [having({ exact_match: 'a' }), having({ name: 'X-A', exact_match: 'b' })];
const [PRESENT, ABSENT] = [having({}), having({ present_match: false })];
const NOT_A = having({ exact_match: 'a', invert_match: true });
const RANGE = having({ range_match: { end: 5 } });
const many = (count: number): object =>
  having(...Array.from({ length: count }, () => ({ exact_match: 'a' })));

test.each<[unknown, Partial<Record<Share, object[]>>]>([
  ...compareValues(
    ['exact', 'prefix', 'suffix', 'contains'],
    ['a', 'A', 'ab', 'b'],
    (own, ignore_case) => having({ string_match: { ...own, ignore_case } }),
  ),
  ...compareValues(
    ['path', 'prefix', 'path_separated_prefix'],
    ['/a', '/A', '/a/', '/ab'],
    (own, ignoresCase) => ({ ...own, case_sensitive: !ignoresCase }),
  ),
  [regex('/a(/.*)?'), { all: [SEGMENT, prefix('/a/b')], some: [prefix('/a')] }],
  [regex('^(/a.*)$'), { all: [prefix('/ab')], some: [prefix('/a', false), ROOT] }],
  [regex('/a/.*'), { some: [SEGMENT], none: [prefix('/b')] }],
  [regex('/a[^b]*'), { some: [prefix('/a')] }],
  [regex('/a(.*/.)?'), { some: [prefix('/a')] }],
  [regex('/a.'), { all: [path('/ab'), regex('/a.')], some: [regex('/a.+')], none: [path('/abc')] }],
  [regex('/a.', { case_sensitive: false }), { some: [path('/Ab', false)], none: [path('/Ab')] }],
  [regex('/a('), { none: [path('/a')] }],
  [path('/abc'), { some: [regex('/a.+')], none: [regex('/a.')] }],
  [
    prefix('/ab'),
    { all: [regex('^/ab+')], some: ['/ab?', '/ab|/c', '.*/ab'].map((a) => regex(a)) },
  ],
  [prefix('/1'), { all: [prefix('/1a', false)], none: [regex('/2.')] }],
  [ROOT, { all: [regex('.*'), A], some: [{ connect_matcher: {} }] }],
  [{ connect_matcher: {} }, { all: [{ connect_matcher: {} }], some: [ROOT] }],
  [undefined, { none: [ROOT] }],
  [query('a', 'b'), { all: [query('c', 'b', 'a')], some: [query('a'), ROOT] }],
  [PRESENT, { all: [A, like('a')], some: [ROOT, NOT_A], none: [ABSENT] }],
  [ABSENT, { all: [ABSENT], some: [ROOT, NOT_A], none: [A, RANGE] }],
  [having({ present_match: false, invert_match: true }), { all: [A], none: [ABSENT] }],
  [A, { some: [PRESENT, like('b|a'), having({ name: 'x-b', exact_match: 'a' })], none: [B] }],
  [A, { all: [many(98)], some: [many(99)], none: [NOT_A] }],
  [many(99), { all: [many(99)], some: [ROOT] }],
  [NOT_A, { all: [NOT_A], some: [ROOT, PRESENT], none: [A] }],
  [like('a'), { all: [like('a')], some: [like('a|b'), PRESENT, RANGE] }],
  [having({ safe_regex_match: { regex: 'a' } }), { some: [PRESENT] }],
  [having({ regex_match: 'a' }), { some: [PRESENT] }],
  [having({ exact_match: '' }), { some: [PRESENT] }],
  [RANGE, { all: [RANGE], some: [PRESENT] }],
])('the requests that the route %j takes', (earlier, shares) => {
  const rows = Object.entries(shares).flatMap(([share, list]) =>
    list.map((own) => ({ own, share })),
  );
  expect(rows.map(({ own }) => ({ own, share: findShare(earlier, own) }))).toEqual(rows);
});

test('a route is compared with 50 earlier routes at its path, and 50 below it', () => {
  const earlier = Array.from({ length: 51 }, (_, i) => [query(`${i}`), path(`/${i}`)]).flat();
  expect(findLastRoute(...earlier, ROOT).earlier).toHaveLength(100);
});
