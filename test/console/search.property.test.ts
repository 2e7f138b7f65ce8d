/** The ranking of the console's search, against a replica whose clients and limits have names that are prefixes of each other. */
import { join } from 'node:path';
import { createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { expect, test } from 'vitest';
import { findSuggestions, type SearchSources } from '../../src/console/search/find-suggestions.ts';
import { stripPort } from '../../src/console/search/query.ts';
import { hasEvidence, Rank, rankSuggestions } from '../../src/console/search/ranking.ts';
import { suggestClient } from '../../src/console/search/suggest-clients.ts';
import { CustomerService } from '../../src/gen/weir/admin/v1/customer_pb.ts';
import { RejectionService } from '../../src/gen/weir/admin/v1/rejection_pb.ts';
import { RuleService } from '../../src/gen/weir/admin/v1/rule_pb.ts';
import { createLimitsDirectory } from '../config/support.ts';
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

function connect(url: string, domains: readonly string[]) {
  const transport = createConnectTransport({ baseUrl: new URL(url).origin, useBinaryFormat: true });
  return {
    domains,
    customerKeys: {},
    ruleApi: createClient(RuleService, transport),
    rejectionApi: createClient(RejectionService, transport),
    customerApi: createClient(CustomerService, transport),
    signal: new AbortController().signal,
  } satisfies SearchSources;
}

test('Enter opens a name or the only client with evidence', { tags: 'slow' }, async () => {
  const files = Object.fromEntries(DOMAINS.map((name) => [`${name}.yaml`, buildLimits(name)]));
  const anyWorld = fc.array(anyClient, { minLength: 20, maxLength: 40 });
  for (const clients of await fc.sample(anyWorld, { numRuns: WORLDS })) {
    const replica = await startAdminReplica({ files, redisPort: (await startOwnRedis()).port });
    const sources = connect(replica.url, DOMAINS);
    for (const { domain, name, hasRecord, requests } of clients) {
      const own = formatClient(name);
      const author = { by: 'ann', reason: 'test', change: { blocked: true } };
      if (hasRecord)
        await sources.customerApi.updateCustomer({ domain, descriptor: own, ...author });
      const request = formatRequest(domain, ADDRESSES.includes(name) ? `route=login,${own}` : own);
      for (let sent = 0; sent < requests; sent += 1) await replica.json(request);
    }

    for (const name of [...IDS, ...ADDRESSES]) {
      const own = formatClient(name);
      const known = clients.filter((it) => it.name === name && (it.hasRecord || it.requests > 0));
      const text = ADDRESSES.includes(name) ? `${name}:51234` : name;
      for (const searched of [DOMAINS, ['shop']]) {
        const query = searched === DOMAINS ? text : `shop ${text}`;
        const { suggestions, hasDefault, failures } = await findSuggestions(query, sources);
        const expected = searched.filter((domain) => known.some((it) => it.domain === domain));
        const found = suggestions.filter(hasEvidence);
        expect([failures, hasDefault], query).toEqual([[], expected.length === 1]);
        expect([...new Set(found.map(({ params }) => params.domain))].sort()).toEqual(expected);
        expect(found.filter(({ title }) => !title.endsWith(own))).toEqual([]);
        expect(suggestions.slice(0, found.length), query).toEqual(found);
        // A client without evidence can still be chosen, in each domain.
        const exact = suggestions.filter(({ title }) => title === own);
        expect(exact.map(({ params }) => params.domain).sort(), query).toEqual(searched);
      }
    }
    for (const name of LIMIT_NAMES)
      for (const query of [name, name.toUpperCase()]) {
        const { suggestions, hasDefault } = await findSuggestions(query, sources);
        const first = suggestions.slice(0, DOMAINS.length);
        expect(first.map(({ view, params }) => [view, params.domain, params.search])).toEqual(
          DOMAINS.map((domain) => ['limits', domain, name]),
        );
        expect(hasDefault).toBe(true);
      }
    await replica.stop();
  }
});

const TENANTS = `domain: shop
descriptors:
  - key: tenant
    rate_limit: { name: per-tenant, unit: year, requests_per_unit: 2 }
    descriptors:
      - { key: user, rate_limit: { name: per-user, unit: year, requests_per_unit: 9 } }
`;

/** The tenant's limit has rejected `tenant=acme,user=bob`. */
async function startTenants(env = {}) {
  const replica = await startAdminReplica({ files: { 'shop.yaml': TENANTS }, env });
  for (let sent = 0; sent < 3; sent += 1)
    await replica.json(formatRequest('shop', 'tenant=acme + tenant=acme,user=bob'));
  const sources = { ...connect(replica.url, ['shop']), customerApi: null };
  /** Returns the page that Enter opens, and the titles of one rank. */
  const search = async (query: string, replaced: Partial<SearchSources> = {}) => {
    const result = await findSuggestions(query, { ...sources, ...replaced });
    const { suggestions, hasDefault } = result;
    const list = (wanted: Rank): string[] =>
      suggestions.filter(({ rank }) => rank === wanted).map(({ title }) => title);
    return { ...result, list, opened: hasDefault ? suggestions[0]?.params.descriptor : null };
  };
  return { replica, search };
}

test('a rejection or an override finds a descriptor with a second open value', async () => {
  const { replica, search } = await startTenants();
  const bob = await search('bob');
  expect([bob.opened, bob.list(Rank.IDLE)]).toEqual(['tenant=acme,user=bob', ['tenant=bob']]);
  expect(bob.suggestions.map(({ title }) => title)).not.toContain('tenant=acme');
  expect((await search('user=bob')).opened).toBe('tenant=acme,user=bob');
  // The tenant has usage, but is not what was typed.
  expect((await search('tenant=acme,usr=bob')).opened).toBeNull();
  expect((await search('ann')).opened).toBeNull();
  await replica.weir(
    ...'override set shop tenant=bits,user=ann --scale 2 --reason test'.split(' '),
  );
  expect((await search('ann')).opened).toBe('tenant=bits,user=ann');
});

test('a typed descriptor is sought in every domain, but in few at once', {
  tags: 'slow',
}, async () => {
  const domains = Array.from({ length: 8 }, (_, index) => `d${index}`);
  const replica = await startAdminReplica({
    files: Object.fromEntries(domains.map((name) => [`${name}.yaml`, buildLimits(name)])),
  });
  const sources = { ...connect(replica.url, domains), customerApi: null };
  const allFound = Promise.withResolvers<void>();
  let [found, asked, open, openMax] = [0, 0, 0, 0];
  const findDescriptors: SearchSources['ruleApi']['findDescriptors'] = async (request) => {
    const response = await sources.ruleApi.findDescriptors(request);
    if (++found === domains.length) allFound.resolve();
    await allFound.promise;
    return response;
  };
  const listRejections: SearchSources['rejectionApi']['listRejections'] = async (request) => {
    if (!request.descriptor) return await sources.rejectionApi.listRejections(request);
    asked += 1;
    openMax = Math.max(openMax, ++open);
    const response = await sources.rejectionApi.listRejections(request);
    open -= 1;
    return response;
  };
  const ruleApi = { ...sources.ruleApi, findDescriptors };
  await findSuggestions('user=ann', { ...sources, ruleApi, rejectionApi: { listRejections } });
  expect([asked, openMax]).toEqual([8, 3]);
});

test('with hashed values, Enter opens a page that has no hash', async () => {
  const folder = createLimitsDirectory({ 'hash.key': 'a secret of at least 16 bytes' });
  const { search } = await startTenants({ VALUE_HASH_KEY_FILE: join(folder, 'hash.key') });
  expect((await search('bob')).opened).toBe('user=bob');
});

test('without the rejections, Enter opens no client, and none is called idle', async () => {
  const { replica, search } = await startTenants();
  await replica.json(formatRequest('shop', 'tenant=bob'));
  // The replica serves no methods under this path.
  const baseUrl = new URL('/missing', replica.url).href;
  const rejectionApi = createClient(RejectionService, createConnectTransport({ baseUrl }));
  const [bob, ann] = [await search('bob', { rejectionApi }), await search('ann', { rejectionApi })];
  expect([bob.opened, bob.list(Rank.USED), bob.failures.length]).toEqual([null, ['tenant=bob'], 1]);
  expect(ann.list(Rank.IDLE)).toEqual([]);
  expect(ann.list(Rank.UNKNOWN)).toContain('tenant=ann');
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

const { IDLE, KNOWN, REJECTED, UNKNOWN, USED } = Rank;

function rankClients(
  text: string,
  clients: Readonly<Record<string, Rank>>,
  request: string[] = [],
) {
  const found = Object.entries(clients).map(([title, state]) => ({
    ...suggestClient('shop', title, text, { detail: '', rank: state }),
    request,
  }));
  return rankSuggestions(found, text);
}

test('guesses follow the partial matches, which follow the evidence', () => {
  const { suggestions } = rankClients('ac', { 'a=ac': IDLE, 'a=acme': USED, 'b=ac': KNOWN });
  expect(suggestions.map(({ title }) => title)).toEqual(['b=ac', 'a=acme', 'a=ac']);
});

test.each([
  ['evidence before a guess', { 'tenant=ann': IDLE, 'tenant=a,user=ann': REJECTED }, 1],
  ['the shorter descriptor', { 'user=ann,route=export': REJECTED, 'user=ann': USED }, 1],
  ['no idle shorter descriptor', { 'user=ann,route=export': REJECTED, 'user=ann': IDLE }, 0],
  ['neither of two tenants', { 'tenant=a,user=ann': REJECTED, 'tenant=b,user=ann': KNOWN }, null],
  ['neither of two keys', { 'tenant=ann': USED, 'tenant=a,user=ann': REJECTED }, null],
  ['no guess', { 'user=ann': IDLE }, null],
  ['no client whose usage is unknown', { 'user=ann': UNKNOWN }, null],
  ['no other letter case', { 'user=ann': IDLE, 'user=Ann': REJECTED }, null],
  ['no longer name', { 'user=anna': REJECTED }, null],
])('after an ID, Enter opens %s', (_name, clients, expected) => {
  const { suggestions, hasDefault } = rankClients('ann', clients);
  expect(hasDefault ? Object.keys(clients).indexOf(suggestions[0]?.title ?? '') : null).toBe(
    expected,
  );
});

test('the descriptors of one request, and the forms of one address, are one client', () => {
  const ofRequest = { 'user=ann': USED, 'login=ann': REJECTED };
  const ofAddress = {
    'remote_address=192.0.2.1': USED,
    'a=b,masked_remote_address=192.0.2.0/24': REJECTED,
  };
  for (const [ranking, title] of [
    [rankClients('ann', ofRequest, Object.keys(ofRequest)), 'login=ann'],
    [rankClients('192.0.2.1', ofAddress), 'a=b,masked_remote_address=192.0.2.0/24'],
  ] as const)
    expect([ranking.hasDefault, ranking.suggestions[0]?.title]).toEqual([true, title]);
});
