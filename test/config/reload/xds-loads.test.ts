/** How the registry loads xDS responses, and what it tells the feed. test/config/xds covers the feed itself. */
import { create, toBinary } from '@bufbuild/protobuf';
import { expect, test } from 'vitest';
import type { LimitsJob } from '../../../src/config/reload/parse-protocol.ts';
import { DiscoveryResponseSchema } from '../../../src/gen/envoy/service/discovery/v3/ads_pb.ts';
import { findLimit, type RegistryOptions } from '../start-registry.ts';
import { createResource } from '../xds/delta-responses.ts';
import { startAnnouncedRegistry } from './announced-registry.ts';

/** `limits` has each resource's domain and limit. */
function createJob(
  version: string,
  limits: readonly [string, number][],
  overrides = {},
): LimitsJob {
  const resources = limits.map(([domain, limit]) => createResource(domain, '', limit).resource);
  const response = { versionInfo: version, nonce: `nonce ${version}`, resources };
  return {
    kind: 'xds',
    encodedResponse: toBinary(DiscoveryResponseSchema, create(DiscoveryResponseSchema, response)),
    previous: null,
    keepsMissing: false,
    activeHash: '',
    ...overrides,
  };
}

async function start(firstJob: LimitsJob | null, options: RegistryOptions = {}) {
  const started = await startAnnouncedRegistry({}, options, (feed) => void (feed.job = firstJob));
  const load = async (job: LimitsJob) => {
    started.feed.job = job;
    await started.reload();
    return started.feed.results.at(-1);
  };
  return { ...started, load };
}

test('loads nothing before the first response, and is initialized when the feed is', async () => {
  const { registry, feed, threads, events, load } = await start(null);
  expect(registry).toMatchObject({ current: null, attempts: 0, isInitialized: false });
  expect([events, feed.results, threads.started]).toEqual([[], [], []]);
  feed.isInitialized = true;
  expect(registry.isInitialized).toBe(true);
  await load(createJob('1', [['x', 1]]));
  expect(findLimit(registry.current, 'x', 'user')).toBe(1);
});

test('activates a response before it gives the feed what an ACK needs', async () => {
  const { registry, feed, threads, load } = await start(createJob('1', [['x', 1]]), {
    keepsTexts: true,
  });
  expect(findLimit(registry.current, 'x', 'user')).toBe(1);
  const activeAtAck: unknown[] = [];
  const onLoaded = feed.onLoaded.bind(feed);
  feed.onLoaded = (result) => {
    activeAtAck.push(findLimit(registry.current, 'x', 'user'));
    onLoaded(result);
  };
  expect(await load(createJob('2', [['x', 2]]))).toMatchObject({
    outcomes: [{ domains: ['x'] }],
    problem: null,
    xds: { version: '2', nonce: 'nonce 2', snapshot: expect.any(Uint8Array) },
  });
  expect(activeAtAck).toEqual([2]);
  expect(Buffer.from(registry.texts[0]?.text ?? []).toString()).toMatch(/requests_per_unit\W+2/);
  expect([threads.started.length, threads.runningCount]).toEqual([1, 1]);
});

test('acknowledges a repeated response, and leaves the rules alone', async () => {
  const { registry, feed, events, load } = await start(createJob('1', [['x', 1]]));
  const { current } = registry;
  const activeHash = feed.results[0]?.xds?.contentHash;
  expect(await load(createJob('2', [['x', 1]], { activeHash }))).toMatchObject({
    outcomes: [],
    problem: null,
    xds: { version: '2', nonce: 'nonce 2', contentHash: activeHash, snapshot: null },
  });
  expect(registry.current).toBe(current);
  expect(events).toEqual(['loaded']);
  await load(createJob('3', [['x', 3]], { activeHash }));
  expect(findLimit(registry.current, 'x', 'user')).toBe(3);
});

test.each([
  { keepsMissing: true, limit: 1, missingDomainCount: 1 },
  { keepsMissing: false, limit: undefined, missingDomainCount: 0 },
])('an omitted domain with keepsMissing: $keepsMissing', async (row) => {
  const { keepsMissing, limit, missingDomainCount } = row;
  const { registry, feed, load } = await start(createJob('1', [['x', 1]]));
  const previous = feed.results[0]?.xds?.snapshot;
  const result = await load(createJob('2', [['y', 2]], { previous, keepsMissing }));
  expect(result?.xds).toMatchObject({ missingDomainCount });
  expect(findLimit(registry.current, 'x', 'user')).toBe(limit);
});

test.each([
  { merge: false, resourceCount: 2 },
  { merge: true, resourceCount: 1 },
])('two resources with one domain, and merge: $merge', async ({ merge, resourceCount }) => {
  const job = createJob('1', [
    ['x', 1],
    ['x', 2],
  ]);
  const { feed } = await start(job, { merge });
  expect(feed.results[0]?.outcomes).toHaveLength(resourceCount);
});

test('a response that cannot be decoded fails only its load', async () => {
  const { registry, load } = await start(createJob('1', [['x', 1]]));
  const result = await load(createJob('2', [], { encodedResponse: Uint8Array.of(0xff) }));
  expect(result).toMatchObject({ problem: { severity: 'error' }, xds: null });
  expect([findLimit(registry.current, 'x', 'user'), registry.failures]).toEqual([1, 1]);
  await load(createJob('3', [['x', 3]]));
  expect(findLimit(registry.current, 'x', 'user')).toBe(3);
});

test('the parser thread ends after a large response, to free its memory', async () => {
  const { threads, load } = await start(null);
  await load(createJob('v'.repeat(256 * 1024), [['x', 1]]));
  expect([threads.started.length, threads.runningCount]).toEqual([1, 0]);
});
