/**
 * Checks the promises of docs/guides/multi-region.md. Windows last a year, and clients are paced by the delivery of
 * reports instead of a clock, so the results don't depend on the machine's speed.
 */
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { describeWithEnvoy } from '../../support/programs.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { EVENT_MS_MAX, pause, until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { YEARLY_LIMITS } from './fixture.ts';
import { PEER_CLUSTERS, type Region, ROUND_TRIP_MS, startRegions } from './regions.ts';

const YEAR_SECONDS = 365 * 86_400;
const POLL_MS = 100;
/** The shipped limits. */
const LIMIT = 100;
const SLOTS = 5;
/** Keeps the partition tests short. */
const SMALL_LIMIT = 10;
const ALGORITHMS = ['fixed_window', 'sliding_window', 'token_bucket', 'multiple'];

/** The regions to which a steady client sends its six requests of each round trip. */
const PATTERNS: Readonly<Record<string, (round: number) => number[]>> = {
  stays: () => [0, 0, 0, 0, 0, 0],
  spreads: () => [0, 1, 2, 0, 1, 2],
  moves: (round) => (round < 9 ? [0, 0, 0, 0, 1, 2] : [2, 2, 2, 2, 1, 0]),
};
const ROUNDS = 19;

/** The shipped file, plus a variant of its `user` rule for users whose names start with `ALGORITHM/LIMIT/`. */
function buildLimits(): string {
  const file = parse(YEARLY_LIMITS['multi-region.yaml'] as string);
  const { rate_limit: shipped, ...rule } = file.descriptors[0];
  for (const algorithm of ALGORITHMS) {
    for (const requests_per_unit of [shipped.requests_per_unit, SMALL_LIMIT]) {
      const limit = { ...shipped, requests_per_unit };
      const limits =
        algorithm === 'multiple'
          ? {
              rate_limits: [
                limit,
                { ...shipped, requests_per_unit: 1000, algorithm: 'token_bucket' },
              ],
            }
          : { rate_limit: { ...limit, algorithm } };
      file.descriptors.push({ ...rule, value: `${algorithm}/${requests_per_unit}/*`, ...limits });
    }
  }
  return JSON.stringify(file);
}

const repeat = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value);
const sum = (values: readonly number[]): number => values.reduce((a, b) => a + b, 0);
const countAllowed = (statuses: readonly number[]): number =>
  statuses.filter((status) => status === 200).length;

/** Returns the user's count in one region's Redis. */
async function readCount({ weir }: Region, user: string): Promise<number> {
  const text = await weir.get('debug', `/explain?domain=multi-region&descriptor=user=${user}`);
  return Number(/^count.*?: (\d+)/m.exec(text)?.[1]);
}

describeWithEnvoy('three regions, 150 ms apart', (envoyPath) => {
  const resources = new AsyncDisposableStack();
  const agent = resources.adopt(new Agent({ keepAlive: true }), (own) => own.destroy());
  /** The unfinished responses to `/upload`. */
  const uploads: ServerResponse[] = [];
  let regions: Region[];

  beforeAll(async () => {
    const application = createServer(KEEP_IDLE_CONNECTIONS, (request, response) => {
      if (request.url !== '/upload') return void response.end();
      response.flushHeaders();
      uploads.push(response);
    });
    await once(application.listen(0, '127.0.0.1'), 'listening');
    resources.use(application);
    const applicationPort = (application.address() as AddressInfo).port;
    regions = await startRegions(resources, { envoyPath, limits: buildLimits(), applicationPort });
    await ensureTimeInWindow(YEAR_SECONDS, 60);
  });
  afterAll(() => resources.disposeAsync());

  /** Returns the status. `node:http` needs a fraction of the CPU that `fetch` does. */
  async function send(region: number, user: string): Promise<number> {
    const { url } = (regions[region] as Region).envoy;
    const request = get(url, { agent, headers: { 'x-user-id': user } });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
    return response.statusCode as number;
  }

  /** Sums a statistic over all clusters that lead to another region. */
  async function readPeerStat(name: string): Promise<number> {
    const reads = regions.flatMap(({ envoy }) =>
      PEER_CLUSTERS.map((cluster) => envoy.stat(`cluster.${cluster}.${name}`)),
    );
    return sum(await Promise.all(reads));
  }

  const countReports = (): Promise<number> => readPeerStat('upstream_rq_200');
  const waitForReports = (count: number): Promise<number> =>
    until(countReports, (reports) => reports >= count, EVENT_MS_MAX, POLL_MS);
  const readCounts = (user: string): Promise<number[]> =>
    Promise.all(regions.map((region) => readCount(region, user)));

  /** Sends twice the small limit to every region, and expects each region to allow exactly the limit. */
  async function expectIsolatedLimits(users: readonly string[]): Promise<void> {
    const expected = [...repeat(SMALL_LIMIT, 200), ...repeat(SMALL_LIMIT, 429)];
    const clients = users.flatMap((user) =>
      regions.map(async (_, region) => {
        const statuses: number[] = [];
        while (statuses.length < expected.length) statuses.push(await send(region, user));
        expect(statuses, user).toEqual(expected);
      }),
    );
    await Promise.all(clients);
  }

  test('steady clients get 1 to 1.05 times their limit wherever they send', async () => {
    const clients = ALGORITHMS.flatMap((algorithm) =>
      Object.entries(PATTERNS).map(([name, route]) => ({
        user: `${algorithm}/${LIMIT}/${name}`,
        route,
        statuses: [] as number[],
      })),
    );
    let allowed = 0;
    for (let round = 0; round < ROUNDS; round++) {
      const requests = clients.flatMap(({ user, route, statuses }) =>
        route(round).map(async (region) => statuses.push(await send(region, user))),
      );
      await Promise.all(requests);
      allowed = countAllowed(clients.flatMap(({ statuses }) => statuses));
      // No report can complete sooner, and polling is expensive.
      await pause(ROUND_TRIP_MS);
      await waitForReports(allowed * PEER_CLUSTERS.length);
    }
    for (const { user, statuses } of clients) {
      expect(countAllowed(statuses), user).toBeGreaterThanOrEqual(LIMIT);
      expect(countAllowed(statuses), user).toBeLessThanOrEqual(1.05 * LIMIT);
      expect(new Set(statuses), user).toEqual(new Set([200, 429]));
    }
    // Rejected requests are not reported.
    expect(await readPeerStat('upstream_rq_total')).toBe(allowed * PEER_CLUSTERS.length);
    expect(await readPeerStat('ssl.handshake')).toBeGreaterThan(0);
  });

  test('no request waits for a stalled link, and late reports count beyond the limit', async () => {
    const users = ALGORITHMS.map((algorithm) => `${algorithm}/${SMALL_LIMIT}/stalled`);
    const reportsBefore = await countReports();
    for (const { link } of regions) link.stall();
    await expectIsolatedLimits(users);
    expect(await countReports()).toBe(reportsBefore);

    for (const { link } of regions) link.restore();
    const allowedPerUser = regions.length * SMALL_LIMIT;
    await waitForReports(reportsBefore + users.length * allowedPerUser * PEER_CLUSTERS.length);
    for (const user of users) {
      // A single fixed window also counts the requests that its own region rejected.
      const count = allowedPerUser + (user.startsWith('fixed_window') ? SMALL_LIMIT : 0);
      expect(await readCounts(user), user).toEqual(repeat(regions.length, count));
    }
    // Every report exceeded its limit, but only the clients' requests were rejected.
    const readRejections = () =>
      (regions[0] as Region).weir.metricSum('weir_rule_rejections_total', `/${SMALL_LIMIT}/`);
    await expect.poll(readRejections).toBe(users.length * SMALL_LIMIT);
  });

  test('a route with plain rate_limits calls only its own region', async () => {
    const region = regions[0] as Region;
    const calls = await readPeerStat('upstream_rq_total');
    expect((await region.envoy.get('/local')).status).toBe(200);
    expect(await readCounts('all')).toEqual([1, 0, 0]);
    expect(await readPeerStat('upstream_rq_total')).toBe(calls);
  });

  test('a concurrency limit applies per region, and releases its slots', async () => {
    const upload = ({ envoy }: Region): Promise<Response> =>
      fetch(`${envoy.url}/upload`, { headers: { 'x-tenant-id': 'acme' } });
    for (let wave = 0; wave < 2; wave++) {
      const readCalls = () =>
        Promise.all(regions.map(({ envoy }) => envoy.stat('cluster.weir.upstream_rq_200')));
      const responses: Response[] = [];
      for (const region of regions) {
        const sent = await Promise.all(repeat(SLOTS + 1, region).map(upload));
        const statuses = sent.map(({ status }) => status).toSorted((a, b) => a - b);
        expect(statuses).toEqual([...repeat(SLOTS, 200), 429]);
        responses.push(...sent);
      }
      const released = (await readCalls()).map((calls) => calls + SLOTS);
      for (const response of uploads.splice(0)) response.end();
      await Promise.all(responses.map((response) => response.text()));
      await expect.poll(readCalls).toEqual(released);
    }
  });

  test('no request fails while the links are cut, and reports resume afterward', async () => {
    for (const { link } of regions) link.cut();
    await expectIsolatedLimits(ALGORITHMS.map((algorithm) => `${algorithm}/${SMALL_LIMIT}/cut`));

    for (const { link } of regions) link.restore();
    // Envoy may not have noticed yet that an old connection is closed, which loses the report sent on it.
    const sendAndRead = async (): Promise<number[]> => {
      await send(0, 'ann');
      return readCounts('ann');
    };
    const counts = await until(sendAndRead, (all) => !all.includes(0), EVENT_MS_MAX, 1_000);
    expect(Math.min(...counts)).toBeGreaterThan(0);
  });
});
