/** Runs Weir on a faulty Redis, and compares its listing with a tally of the allowed hits. */
import { expect, onTestFinished, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { type ServiceOptions, startService } from '../../support/service.ts';
import { until } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { JOURNAL_KEY, type Server, startLaggingReplica, startServers } from './faulty-redis.ts';

const LIMITS = `domain: shop
customer_key: customer
charge: all_or_nothing
costs: upfront
descriptors:
  - { key: customer, rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 100000, keep_periods: 3 } }
  - { key: ip, rate_limit: { unit: day, requests_per_unit: 100 } }
`;
/** Enough for several pages. */
export const CUSTOMERS = 200;
const DESCRIPTORS_PER_CALL = 20;
/** The hits of one call of `spend`. */
export const ROUND = CUSTOMERS * 100;

interface Listing {
  readonly usages: readonly { readonly allowed: number; readonly notes: readonly string[] }[];
  readonly notes: readonly string[];
  readonly gaps: readonly { note: string; startTime?: string; endTime?: string; hits?: number }[];
}

export async function startWeir(
  servers: readonly Pick<Server, 'port'>[],
  options: ServiceOptions = {},
) {
  const admin = { ADMIN_PORT: String(await freePort()) };
  const topology = {
    REDIS_TYPE: servers.length > 1 ? 'CLUSTER' : 'SINGLE',
    REDIS_URL: servers.map(({ port }) => `127.0.0.1:${port}`).join(),
  };
  const env = { ...admin, ...topology, ...options.env };
  const service = await startService({
    ...options,
    files: { 'shop.yaml': LIMITS },
    redisPort: 0,
    env,
  });
  onTestFinished(() => service[Symbol.asyncDispose]());
  return {
    service,
    /** Sends 100 hits for each of `count` values, and returns the hits that were allowed. */
    async send(key: string, count: number, prefix = ''): Promise<number> {
      let allowed = 0;
      for (let first = 0; first < count; first += DESCRIPTORS_PER_CALL) {
        const descriptors = Array.from({ length: DESCRIPTORS_PER_CALL }, (_, at) => ({
          entries: [{ key, value: prefix + (first + at) }],
        }));
        const body = JSON.stringify({ domain: 'shop', descriptors, hitsAddend: 100 });
        const response = await fetch(`http://127.0.0.1:${service.ports.http}/json`, {
          method: 'POST',
          body,
        });
        await response.text();
        if (response.ok) allowed += 100 * DESCRIPTORS_PER_CALL;
      }
      return allowed;
    },
    /** Waits until Redis can be listed. */
    async list(): Promise<Listing> {
      const [, ...lines] = await until(
        () => runAdminCli(admin, 'usage shop --limit monthly --json'.split(' ')),
        ([code]) => code === 0,
      );
      return JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join(''));
    },
  };
}

export type Weir = Awaited<ReturnType<typeof startWeir>>;

export const sumAllowed = ({ usages }: Listing): number =>
  usages.reduce((sum, { allowed }) => sum + allowed, 0);

/** Starts with one round of usage, which the journal has. */
export async function setUp(isCluster: boolean, targetIndex = 0) {
  await ensureTimeInWindow(86_400, 300);
  const servers = await startServers(isCluster);
  const weir = await startWeir(servers);
  let tally = 0;
  const spend = async (through = weir): Promise<void> => {
    tally += await through.send('customer', CUSTOMERS);
  };
  const settle = () => (servers[0] as Server).waitFor(`HVALS ${JOURNAL_KEY}`, `,${tally},`);
  await spend();
  await settle();
  const [firstStart] = (await weir.list()).gaps;
  /** Omits the note that every new installation has. */
  const audit = async (through: Weir = weir) => {
    const listing = await through.list();
    const gaps = listing.gaps.filter((gap) => JSON.stringify(gap) !== JSON.stringify(firstStart));
    const notes = listing.notes.filter(
      (note) => note !== 'partial_period' || gaps.some((gap) => gap.note === note),
    );
    return { lost: tally - sumAllowed(listing), notes, gaps };
  };
  /** For notes that a running replica adds in the background. */
  const awaitNote = (note: string, through = weir) =>
    until(
      () => audit(through),
      ({ notes }) => notes.includes(note),
    );
  return { servers, target: servers[targetIndex] as Server, weir, spend, settle, audit, awaitNote };
}

export const COMPLETE = { lost: 0, notes: [], gaps: [] };

/** `index` selects the server that fails. */
export function defineRestartTests(isCluster: boolean, index: number): void {
  test.each(['an empty restart', 'an older RDB file', 'a failover'])(
    '%s under a running Weir has a note',
    async (fault) => {
      const { servers, target, spend, settle, awaitNote } = await setUp(isCluster, index);
      if (fault === 'an older RDB file') await target.call('SAVE');
      const strike =
        fault === 'a failover' ? await startLaggingReplica(target, servers) : target.restart;
      await spend();
      await settle();
      // A further report shows that the process has received the reply to the previous one.
      const readState = () => (servers[0] as Server).call(`HGET ${JOURNAL_KEY} state`);
      const state = await readState();
      await until(readState, (text) => text !== state);
      await strike();
      const { lost, gaps } = await awaitNote('data_loss');
      expect(lost).toBeGreaterThan(0);
      const times = { startTime: expect.any(String), endTime: expect.any(String) };
      const details =
        index === 1
          ? { hits: lost }
          : { ...times, ...(fault !== 'an empty restart' && { hits: ROUND }) };
      expect(gaps.filter(({ note }) => note !== 'unflushed_hits')).toEqual([
        { note: 'data_loss', ...details },
      ]);
    },
  );

  test('an older RDB file and an empty restart have a note although Weir restarted too', async () => {
    const { servers, target, weir, spend, audit } = await setUp(isCluster, index);
    await weir.service.stop();
    await target.call('SAVE');
    let running = await startWeir(servers);
    await spend(running);
    for (const note of ['redis_restarted', 'partial_period']) {
      await running.service.stop();
      if (note === 'partial_period')
        for (const line of ['FLUSHALL', 'SAVE']) await target.call(line);
      await target.restart();
      running = await startWeir(servers);
      const { lost, notes } = await audit(running);
      expect([lost > 0, notes]).toEqual([true, [index === 0 ? note : 'data_loss']]);
    }
  });
}
