/** The ranking of the console's search, against a replica whose clients and limits have names that are prefixes of each other. */
import { create } from '@bufbuild/protobuf';
import { createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { expect, test } from 'vitest';
import { findSuggestions } from '../../src/console/search/find-suggestions.ts';
import { stripPort } from '../../src/console/search/query.ts';
import {
  Activity,
  isSafeDefault,
  matchClient,
  promoteOtherCase,
  rankSuggestions,
  type Suggestion,
} from '../../src/console/search/ranking.ts';
import { RefusedKeySchema } from '../../src/gen/weir/admin/v1/admin_pb.ts';
import { CustomerService } from '../../src/gen/weir/admin/v1/customer_pb.ts';
import { RuleService } from '../../src/gen/weir/admin/v1/rule_pb.ts';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import { formatRequest } from '../support/replica-pair.ts';
import { fc } from '../support/seeded.ts';

const WORLDS = 3;
const DOMAINS = ['billing', 'gw', 'shop'];
const IDS = ['a', 'A', 'ab', 'aB', 'abc', 'abc-corp', 'b', 'ba', 'bab', 'api-bot', 'login-bot'];
const ADDRESSES = ['192.0.2.1', '192.0.2.10', '192.0.2.100', '192.0.2.11', '92.0.2.1'];
const LIMIT_NAMES = ['api', 'api1', 'login'];
const LIMIT = 'unit: year, requests_per_unit: 1';

/** More rules than one call returns contain `api`, and they come before the limit with that name. */
function buildLimits(domain: string): string {
  const paths = [11, 12, 13, 14, 15, 1].map(
    (n) => `  - { key: path, value: /api/${n}, rate_limit: { name: api${n}, ${LIMIT} } }`,
  );
  return `domain: ${domain}
descriptors:
${paths.join('\n')}
  - { key: user, rate_limit: { name: api, ${LIMIT} } }
  - { key: masked_remote_address, rate_limit: { ${LIMIT} } }
  - key: route
    value: login
    descriptors:
      - { key: masked_remote_address, rate_limit: { name: login, ${LIMIT}, block_for: 1h } }
`;
}

const formatClient = (name: string): string =>
  ADDRESSES.includes(name) ? `masked_remote_address=${name}/32` : `user=${name}`;

const anyClient = fc.record({
  domain: fc.constantFrom(...DOMAINS),
  name: fc.constantFrom(...IDS, ...ADDRESSES),
  hasRecord: fc.boolean(),
  requests: fc.nat(2),
});

test('an exact match comes first, and is never cut', { tags: 'slow' }, async () => {
  const files = Object.fromEntries(DOMAINS.map((name) => [`${name}.yaml`, buildLimits(name)]));
  const anyWorld = fc.array(anyClient, { minLength: 30, maxLength: 60 });
  for (const clients of await fc.sample(anyWorld, { numRuns: WORLDS })) {
    const replica = await startAdminReplica({ files, redisPort: (await startOwnRedis()).port });
    const baseUrl = new URL(replica.url).origin;
    const transport = createConnectTransport({ baseUrl, useBinaryFormat: true });
    const [ruleApi, customerApi] = [
      createClient(RuleService, transport),
      createClient(CustomerService, transport),
    ];
    const rejected = [];
    for (const { domain, name, hasRecord, requests } of clients) {
      const own = formatClient(name);
      const author = { by: 'ann', reason: 'test', change: { blocked: true } };
      if (hasRecord) await customerApi.updateCustomer({ domain, descriptor: own, ...author });
      const descriptor = ADDRESSES.includes(name) ? `route=login,${own}` : own;
      const request = formatRequest(domain, descriptor);
      const { entries } = JSON.parse(request).descriptors[0];
      for (let sent = 0; sent < requests; sent += 1)
        if ((await replica.json(request)).status === 429)
          rejected.push(create(RefusedKeySchema, { target: { domain, entries } }));
    }
    const { signal } = new AbortController();
    const sources = { domains: DOMAINS, ruleApi, customerApi, rejected, signal };
    const search = async (query: string): Promise<readonly Suggestion[]> => {
      const { suggestions, failures } = await findSuggestions(query, sources);
      expect(failures).toEqual([]);
      return suggestions;
    };

    for (const name of [...IDS, ...ADDRESSES]) {
      const own = formatClient(name);
      const active = clients.filter((other) => other.name === name && other.requests > 0);
      /** Drops a first suggestion in another letter case, which requires that the exact name is unknown. */
      const searchExact = async (query: string, domains: readonly string[]) => {
        const [first, ...others] = await search(query);
        if (first?.title === own || first?.title.toLowerCase() !== own.toLowerCase())
          return [first as Suggestion, ...others];
        const known = clients.filter(({ hasRecord, requests }) => hasRecord || requests > 0);
        expect(
          known.filter((other) => other.name === name && domains.includes(other.domain)),
        ).toEqual([]);
        return others;
      };
      const suggestions = await searchExact(
        ADDRESSES.includes(name) ? `${name}:51234` : name,
        DOMAINS,
      );
      const exact = suggestions.filter(({ title }) => title === own);
      expect(exact.map(({ params }) => params.domain).sort(), name).toEqual(DOMAINS);
      expect(suggestions[0]?.title, name).toBe(own);
      const opened = suggestions.filter((item) => item.view === 'customer' && isSafeDefault(item));
      expect(opened.filter(({ title }) => !title.endsWith(own))).toEqual([]);
      expect(suggestions.slice(0, opened.length), name).toEqual(opened);
      const isBlocked = clients.some((other) => other.name === name && other.hasRecord);
      if (active.length > 0 && !isBlocked)
        expect(active.map(({ domain }) => domain)).toContain(suggestions[0]?.params.domain);
      const text = own.slice(own.indexOf('=') + 1);
      const [first] = await searchExact(`shop ${text}`, ['shop']);
      expect(first?.params, name).toEqual({ domain: 'shop', descriptor: own });
    }
    for (const name of LIMIT_NAMES) {
      const first = (await search(name)).slice(0, DOMAINS.length);
      expect(first.map(({ view, params }) => [view, params.domain, params.search])).toEqual(
        DOMAINS.map((domain) => ['limits', domain, name]),
      );
    }
    await replica.stop();
  }
});

test.each([
  ['192.0.2.7:51234', '192.0.2.7'],
  ['[2001:db8:1:2::abcd]', '2001:db8:1:2::abcd'],
  ['[2001:db8::1]:443', '2001:db8::1'],
  ['2001:db8::1:443', '2001:db8::1:443'],
  ['[admin]', '[admin]'],
  ['1.2:3', '1.2:3'],
])('%s is searched as %s', (text, expected) => {
  expect(stripPort(text)).toBe(expected);
});

const { IDLE, KNOWN, UNKNOWN, USED } = Activity;

function suggest(title: string, text: string, activity: Activity): Suggestion {
  const [params, match] = [{ domain: 'shop', descriptor: title }, matchClient(title, text)];
  return { view: 'customer', params, title, detail: '', match, activity };
}

test('idle clients under many keys do not hide a partial match', () => {
  const guesses = Array.from('abcde', (key) => suggest(`${key}=ac`, 'ac', IDLE));
  const { suggestions } = rankSuggestions([suggest('a=acme', 'ac', KNOWN), ...guesses], 'ac');
  expect(suggestions.map(({ title }) => title).join(' ')).toBe('a=ac b=ac c=ac a=acme d=ac e=ac');
});

test.each([
  ['the only known client', { 'user=ACME': IDLE, 'user=acme': KNOWN }, 'user=acme'],
  ['an exact client with usage', { 'user=ACME': USED, 'user=acme': KNOWN }, 'user=ACME'],
  ['an unreadable exact client', { 'user=ACME': UNKNOWN, 'user=acme': KNOWN }, 'user=ACME'],
  ['neither of two', { 'user=ACME': IDLE, 'user=acme': KNOWN, 'user=Acme': KNOWN }, 'user=ACME'],
  ['no part of a client', { 'user=acme,path=/': KNOWN }, undefined],
  ['no longer name', { 'user=acme-corp': KNOWN }, undefined],
])('in another letter case, Enter opens %s', (_name, clients, expected) => {
  const found = Object.entries(clients).map(([title, activity]) =>
    suggest(title, 'ACME', activity),
  );
  const { suggestions } = rankSuggestions(promoteOtherCase(found, 'ACME'), 'ACME');
  expect(suggestions.slice(0, 1).find(isSafeDefault)?.title).toBe(expected);
});
