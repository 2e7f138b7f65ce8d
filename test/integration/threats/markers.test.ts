/**
 * Follows marker values and marker secrets through every kind of limit. A value must appear exactly where the table in
 * the security guide says, and a secret nowhere.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { callMethod } from '../../admin/api/call-method.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { buildRequest, LIMIT_KINDS, type LimitKind, listUncoveredFields } from './limit-kinds.ts';
import { Outputs, PLACES, type Place } from './outputs.ts';
import { type RunningSetup, SETUPS, type Setup, startSetup } from './setups.ts';

const GUIDE = readFileSync(new URL('../../../docs/guides/security.md', import.meta.url), 'utf8');

/** Each marker has a row in the guide, which starts with this text. Markers have only letters, which no output escapes. */
const ROWS = {
  markerrequest: 'Any request',
  markerdetailed: 'A request for a rule with `detailed_metric`',
  markersupplied: 'A request that supplies',
  markerfile: 'A `value` in a limits file',
  markerchange: 'An override',
  markerlookup: 'A lookup',
};
type Marker = keyof typeof ROWS;
const MARKERS = Object.keys(ROWS) as Marker[];

const SECRET = 'markersecret';
const PASSWORD = `${SECRET}redis`;
const TOKEN = `${SECRET}token`;
const AUTHOR = { by: 'ann', reason: 'test' };
/** Reports and sampled decisions take about this long to arrive, so faster polling would only cost CPU time. */
const POLL = { interval: 500 };

/** The request fields with which an operator asks about one client. */
const LOOKUP = {
  domain: 'fixed',
  rules: ['user'],
  target: { domain: 'fixed', entries: [{ key: 'user', value: 'markerlookup' }] },
  descriptor: 'user=markerlookup',
  search: 'markerlookup',
};

const NAMED_KIND: LimitKind = { domain: 'named', file: {} };
/** Weir records only five over-limit events per second, so the kinds with a marker of their own go first. */
const KINDS = [NAMED_KIND, ...LIMIT_KINDS, { domain: 'unknown', file: {} }].toSorted(
  (a, b) => MARKERS.indexOf(selectMarker(b)) - MARKERS.indexOf(selectMarker(a)),
);

function formatNamedFile(requests: number): string {
  const limit = `{ unit: year, requests_per_unit: ${requests} }`;
  return `domain: named\ndescriptors: [{ key: user, value: markerfile, rate_limit: ${limit} }]`;
}

function selectMarker(kind: LimitKind): Marker {
  if (kind === NAMED_KIND) return 'markerfile';
  if (/detailed_metric|value_to_metric/.test(JSON.stringify(kind.file))) return 'markerdetailed';
  return JSON.stringify(buildRequest(kind, '')).includes('"limit"')
    ? 'markersupplied'
    : 'markerrequest';
}

function readDocumentedPlaces(marker: Marker, { hashKey, env }: Setup): Place[] {
  const row = GUIDE.split('\n').find((line) => line.startsWith(`| ${ROWS[marker]}`));
  const cells = row?.split('|') ?? [];
  const cell = cells[hashKey === undefined ? 2 : 3]?.trim().replace(/^also /, '');
  const places = cell === 'nowhere else' ? [] : (cell?.split(', ') as Place[]);
  expect(PLACES, `the guide's row '${ROWS[marker]}'`).toEqual(expect.arrayContaining(places));
  return places.filter((place) => place !== 'request text' || 'TRACING_REQUEST_TEXT' in env);
}

/** Requests carry most markers, so the first row applies to those too. */
function listAllowedPlaces(marker: Marker, setup: Setup): Place[] {
  const isSent = KINDS.some((kind) => selectMarker(kind) === marker);
  return [
    ...readDocumentedPlaces(marker, setup),
    ...(isSent ? readDocumentedPlaces('markerrequest', setup) : []),
  ];
}

function listUnseen(outputs: Outputs, setup: Setup): string[] {
  return MARKERS.flatMap((marker) =>
    readDocumentedPlaces(marker, setup)
      .filter((place) => outputs.find(place, marker) === null)
      .map((place) => `${marker} in ${place}`),
  );
}

/** Sends each kind over gRPC and to /json. Most kinds reject all but their first request. */
async function sendRequests({ client, service }: RunningSetup): Promise<void> {
  const headers = { authorization: `Bearer ${SECRET}caller` };
  for (const kind of KINDS) {
    const request = buildRequest(kind, selectMarker(kind));
    await client.shouldRateLimit(request, `markerrequest${kind.domain}`, headers);
    const init = { method: 'POST', headers, body: JSON.stringify(request) };
    await (await fetch(`http://127.0.0.1:${service.ports.http}/json`, init)).text();
  }
}

async function makeChanges({ adminUrl }: RunningSetup): Promise<void> {
  const target = { domain: 'fixed', entries: [{ key: 'user', value: 'markerchange' }] };
  const requests = {
    SetOverride: { override: { target, limit: '5', ...AUTHOR }, lasts: '3600s' },
    UpdateCustomer: {
      domain: 'customer',
      descriptor: 'customer=markerchange',
      change: { plan: 'pro' },
      ...AUTHOR,
    },
  };
  for (const [method, request] of Object.entries(requests)) {
    expect(await callMethod(adminUrl, method, request, `${SECRET}wrong`)).toMatchObject({
      status: 401,
    });
    expect(await callMethod(adminUrl, method, request, TOKEN)).toMatchObject({ status: 200 });
  }
}

/** Sends requests until `weir tail` has shown every kind, and `weir top` a rejected client. */
async function watchTraffic(
  outputs: Outputs,
  { client }: RunningSetup,
  adminUrl: string,
): Promise<void> {
  const call = (method: string, request: object) => outputs.call(adminUrl, TOKEN, method, request);
  const send = (kinds: readonly LimitKind[]) =>
    Promise.all(
      kinds.map((kind) => client.shouldRateLimit(buildRequest(kind, selectMarker(kind)))),
    );
  let unseen = KINDS;
  await expect
    .poll(async () => {
      await call('Tail', { listener: 'one', target: LOOKUP.target });
      await call('TailRequests', { listener: 'requests', domains: ['fixed', 'supplied'] });
      const page = await call('Tail', { listener: 'all', perSecond: 100 });
      unseen = unseen.filter(({ domain }) => !page.includes(`"domain":"${domain}"`));
      await send(unseen);
      return unseen;
    }, POLL)
    .toEqual([]);
  await expect
    .poll(async () => {
      await send(KINDS);
      return call('GetTop', {});
    }, POLL)
    .toContain('"refused":[{');
}

/** Weir drops abuse events beyond its rate, so new clients exceed their limits until each type has been recorded. */
async function causeAbuseEvents(outputs: Outputs, { client }: RunningSetup): Promise<void> {
  const kinds = KINDS.filter(({ file }) => /block_for|warn_near/.test(JSON.stringify(file)));
  let round = 0;
  await expect
    .poll(async () => {
      round += 1;
      for (const kind of kinds)
        await client.collectCodes(buildRequest(kind, `markerrequest${round}`), 2);
      return ['over-limit', 'near-limit', 'blocked'].filter(
        (name) => outputs.find('events', `name ${name}`) === null,
      );
    }, POLL)
    .toEqual([]);
}

/** Stopping flushes the spans and the StatsD counters. */
async function stopAndRead(outputs: Outputs, replica: RunningSetup): Promise<void> {
  await outputs.readPages(replica);
  await replica.service.stop();
  outputs.readExports(replica);
}

test('every key of a limits file is exercised, or listed as irrelevant', () => {
  expect(listUncoveredFields()).toEqual([]);
});

test.for(SETUPS)('values appear only where the guide says with $name', async (setup) => {
  await using redis = await startRedis({ args: ['--requirepass', PASSWORD], password: PASSWORD });
  const outputs = new Outputs();
  await outputs.watchRedis(redis.port, PASSWORD);
  const env = {
    LOG_LEVEL: 'trace',
    METRICS_LIMITED_KEYS_MAX: '100',
    DRAIN_TIMEOUT: '1s',
    REDIS_AUTH: PASSWORD,
    REDIS_PERSECOND: 'true',
    REDIS_PERSECOND_URL: `redis://:${PASSWORD}@127.0.0.1:${redis.port}`,
    ADMIN_TOKEN_FILE: join(createLimitsDirectory({ tokens: `ann change ${TOKEN}` }), 'tokens'),
    OTEL_EXPORTER_OTLP_HEADERS: `authorization=${SECRET}collector`,
  };
  const options = { redisPort: redis.port, env, files: { 'named.yaml': formatNamedFile(1) } };
  // The operator asks another replica, so that reports and sampled decisions pass through Redis.
  const replicas = await Promise.all([startSetup(setup, options), startSetup(setup, options)]);
  const [serving, asked] = replicas;
  await makeChanges(asked);
  await sendRequests(serving);
  await watchTraffic(outputs, serving, asked.adminUrl);
  for (const { service } of replicas) service.write('named.yaml', formatNamedFile(2));
  await outputs.readAdminApi(serving.adminUrl, TOKEN, [
    LOOKUP,
    ...KINDS.map(({ domain }) => ({ domain, target: { domain }, limit: 'yearly' })),
    // The rejections of `user=ann` show the other entry of their descriptor, which is a marker.
    { domain: 'customer', descriptor: 'user=ann' },
  ]);
  expect([...outputs.unreadMethods]).toEqual([]);
  // Each documented place must show its marker, which also proves that the place is being read.
  await expect
    .poll(async () => {
      await outputs.readPages(serving);
      for (const replica of replicas) outputs.readExports(replica);
      return listUnseen(outputs, setup);
    }, POLL)
    .toEqual([]);
  await causeAbuseEvents(outputs, serving);

  // A Redis without AUTH refuses Weir with an error that quotes the password.
  await redis.kill();
  const refusing = await startRedis({
    port: redis.port,
    args: ['--rename-command', 'AUTH', ''],
  });
  onTestFinished(() => refusing[Symbol.asyncDispose]());
  await expect.poll(() => serving.service.child.output).toContain('unknown command');
  await sendRequests(serving);
  await outputs.readAdminApi(serving.adminUrl, TOKEN, [LOOKUP]);
  await Promise.all(replicas.map((replica) => stopAndRead(outputs, replica)));

  expect([
    ...MARKERS.flatMap((marker) => outputs.listLeaks(marker, listAllowedPlaces(marker, setup))),
    ...outputs.listLeaks(SECRET),
    ...(setup.hashKey === undefined ? [] : outputs.listLeaks(setup.hashKey)),
  ]).toEqual([]);
});
