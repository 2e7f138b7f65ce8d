/** Valid parts of an xDS response apply, and invalid parts keep their previous version. */
import { create, toBinary } from '@bufbuild/protobuf';
import { anyPack } from '@bufbuild/protobuf/wkt';
import { describe, expect, test } from 'vitest';
import { formatProblem } from '../../src/config/problem.ts';
import { readResponseIdentity, XdsLimits } from '../../src/config/xds-limits.ts';
import { DiscoveryResponseSchema } from '../../src/gen/envoy/service/discovery/v3/ads_pb.ts';
import {
  RateLimitConfigSchema,
  RateLimitUnit,
} from '../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import type { Resource } from './xds/control-plane.ts';

const limit = (requestsPerUnit: number, unit: RateLimitUnit = RateLimitUnit.HOUR) => ({
  unit,
  requestsPerUnit,
});

function encodeResponse(...resources: Resource[]): Uint8Array {
  const packed = resources.map((resource) =>
    anyPack(RateLimitConfigSchema, create(RateLimitConfigSchema, resource)),
  );
  return toBinary(DiscoveryResponseSchema, create(DiscoveryResponseSchema, { resources: packed }));
}

function read(
  response: Uint8Array,
  previous: Uint8Array | null = null,
  keepsMissing = false,
  merge = false,
) {
  const limits = new XdsLimits({ encodedResponse: response, previous, keepsMissing }, merge);
  const readable = limits.outcomes.filter(({ fingerprint }) => fingerprint !== '');
  const rules = Object.fromEntries(
    readable.map(({ file }) => [
      file,
      limits
        .parse(file)
        .config?.descriptors.map(
          ({ depth, key, value, limit: config }) =>
            `${'-'.repeat(depth)}${key}=${value} ${config?.requestsPerUnit ?? ''}`,
        ),
    ]),
  );
  const problems = limits.outcomes.flatMap((outcome) => outcome.problems.map(formatProblem));
  return {
    rules,
    problems,
    snapshot: limits.snapshot,
    contentHash: readResponseIdentity(response).contentHash,
  };
}

const shop = (...descriptors: NonNullable<Resource['descriptors']>): Resource => ({
  name: 'shop',
  domain: 'shop',
  descriptors,
});

describe('an invalid top-level descriptor', () => {
  const invalid = { key: 'a', value: 'x', rateLimit: limit(9, RateLimitUnit.UNKNOWN) };

  test('does not block its siblings', () => {
    const { rules, problems } = read(
      encodeResponse(shop(invalid, { key: 'b', rateLimit: limit(2) })),
    );
    expect(rules).toEqual({ shop: ['b= 2'] });
    expect(problems).toEqual([
      expect.stringMatching(/^shop: a_x\.rate_limit\.unit invalid rate limit unit 'UNKNOWN'/),
    ]);
  });

  test('keeps its last valid version across responses', () => {
    const first = read(encodeResponse(shop({ key: 'a', value: 'x', rateLimit: limit(1) })));
    const second = read(encodeResponse(shop(invalid)), first.snapshot);
    expect(second.rules).toEqual({ shop: ['a=x 1'] });
    const third = read(
      encodeResponse(shop(invalid, { key: 'b', rateLimit: limit(2) })),
      second.snapshot,
    );
    expect(third.rules).toEqual({ shop: ['a=x 1', 'b= 2'] });
    expect(read(encodeResponse(shop()), third.snapshot).rules).toEqual({ shop: [] });
  });
});

test('merges siblings with the same key and value, and uses the first limit', () => {
  const duplicates = shop(
    { key: 'ip', value: '10.0.0.0/8', descriptors: [{ key: 'each', rateLimit: limit(1) }] },
    { key: 'ip', value: '10.0.0.0/8', rateLimit: limit(100) },
    { key: 'ip', value: '10.0.0.0/8', rateLimit: limit(200) },
  );
  const { rules, problems } = read(encodeResponse(duplicates));
  expect(rules).toEqual({ shop: ['ip=10.0.0.0/8 100', '-each= 1'] });
  expect(problems).toEqual([
    'shop: ip_10.0.0.0/8 warning: 2 descriptors with this key and value have a limit: only the first limit applies',
  ]);
});

test('merges nested siblings too', () => {
  const ip = { key: 'ip', value: '10.0.0.0/8' };
  const duplicates = [
    { ...ip, rateLimit: limit(1) },
    { ...ip, descriptors: [{ key: 'each' }] },
  ];
  const { rules, problems } = read(
    encodeResponse(shop({ key: 'a', descriptors: duplicates }, { key: 'b' })),
  );
  expect(rules).toEqual({ shop: ['a= ', '-ip=10.0.0.0/8 1', '--each= ', 'b= '] });
  expect(problems).toEqual([]);
});

test('names the route and rule in a problem, even if they contain special characters', () => {
  const route = 'httproute/shop/$&/rule/0/match/0/*';
  const rule = { key: 'rule-1-match-0', value: 'rule-1-match-0', rateLimit: limit(1, 0) };
  const children = [{ key: 'rule-0-match-0', rateLimit: limit(1) }, rule];
  const { problems } = read(
    encodeResponse(shop({ key: route, value: route, descriptors: children })),
  );
  expect(problems).toEqual([
    expect.stringContaining(`shop: ${route}.rule-1-match-0.rate_limit.unit invalid rate limit`),
  ]);
});

test('allows the same descriptor depth as a limits file', () => {
  let deep: NonNullable<Resource['descriptors']>[number] = { key: 'k', rateLimit: limit(1) };
  for (let level = 1; level < 160; level += 1) deep = { key: 'k', descriptors: [deep] };
  expect(read(encodeResponse(shop(deep))).problems).toEqual([]);
  const { rules, problems } = read(
    encodeResponse(shop({ key: 'top', descriptors: [deep] }, { key: 'b', rateLimit: limit(2) })),
  );
  expect(rules).toEqual({ shop: ['b= 2'] });
  expect(problems).toEqual(['shop: top descriptors are nested deeper than 160 levels']);
});

test('drops only the rule if it has every condition that Envoy Gateway allows', () => {
  let deep: NonNullable<Resource['descriptors']>[number] = { key: 'k', rateLimit: limit(1) };
  for (let level = 1; level < 8 * 148; level += 1) deep = { key: 'k', descriptors: [deep] };
  const { rules, problems } = read(encodeResponse(shop(deep, { key: 'b', rateLimit: limit(2) })));
  expect(rules).toEqual({ shop: ['b= 2'] });
  expect(problems).toEqual(['shop: k descriptors are nested deeper than 160 levels']);
});

test('loads the other resources and removes no domain if one resource is unreadable', () => {
  const { snapshot } = read(encodeResponse(shop({ key: 'a', rateLimit: limit(1) })));
  const other = anyPack(RateLimitConfigSchema, create(RateLimitConfigSchema, { domain: 'other' }));
  const broken = { ...other, value: Uint8Array.of(0xff) };
  const wrongType = { ...other, typeUrl: 'type.googleapis.com/x.Y' };
  const resources = [broken, other, wrongType];
  const now = toBinary(DiscoveryResponseSchema, create(DiscoveryResponseSchema, { resources }));
  const { rules, problems } = read(now, snapshot);
  expect(rules).toMatchObject({ other: [], shop: ['a= 1'] });
  expect(problems).toEqual([
    expect.stringMatching(/^resource 1: cannot decode the resource as RateLimitConfig: /),
    "resource 3: cannot decode the resource as RateLimitConfig: unexpected type 'type.googleapis.com/x.Y'",
  ]);
});

test('names unnamed resources after their domains', () => {
  const unnamed = (domain: string, hits: number): Resource => ({
    domain,
    descriptors: [{ key: 'k', rateLimit: limit(hits) }],
  });
  const { rules } = read(encodeResponse(unnamed('one', 1), unnamed('two', 2)));
  expect(rules).toEqual({ one: ['k= 1'], two: ['k= 2'] });
});

test('merges the resources of one domain in name order with MERGE_DOMAIN_CONFIG', () => {
  const part = (name: string, ...descriptors: NonNullable<Resource['descriptors']>): Resource => ({
    name,
    domain: 'shop',
    descriptors,
  });
  const parts = encodeResponse(
    part('z', { key: 'a', rateLimit: limit(9) }, { key: 'c', rateLimit: limit(3) }),
    part('b', { key: 'a', rateLimit: limit(1) }),
  );
  const { rules, problems } = read(parts, null, false, true);
  expect(rules).toEqual({ 'b, z': ['a= 1', 'c= 3'] });
  expect(problems).toEqual([
    expect.stringMatching(/^b, z: a warning: 2 descriptors with this key and value have a limit/),
  ]);
});

test('keeps omitted domains only during the initial sync', () => {
  const other = {
    name: 'other',
    domain: 'other',
    descriptors: [{ key: 'k', rateLimit: limit(3) }],
  };
  const { snapshot } = read(encodeResponse(shop({ key: 'a' }), other));
  expect(Object.keys(read(encodeResponse(shop({ key: 'a' })), snapshot, true).rules)).toEqual([
    'other',
    'shop',
  ]);
  expect(Object.keys(read(encodeResponse(shop({ key: 'a' })), snapshot, false).rules)).toEqual([
    'shop',
  ]);
});

test('keeps the previous rules of a domain that two resources declare', () => {
  const { snapshot } = read(encodeResponse(shop({ key: 'a', rateLimit: limit(1) })));
  const two = encodeResponse(shop({ key: 'b' }), { ...shop({ key: 'c' }), name: 'copy' });
  const now = read(two, snapshot);
  expect(now.problems).toHaveLength(2);
  expect(read(now.snapshot).rules).toEqual({ shop: ['a= 1'] });
});

test('computes a content hash that ignores resource order', () => {
  const [a, b] = [shop({ key: 'a' }), { name: 'z', domain: 'z' }];
  expect(read(encodeResponse(a, b)).contentHash).toBe(read(encodeResponse(b, a)).contentHash);
  expect(read(encodeResponse(a, b)).contentHash).not.toBe(read(encodeResponse(a)).contentHash);
});
