/**
 * Tests host and operator mistakes with real services: a clock jump, a lost voter disk, a changed voter list and a
 * group recreated beside running replicas.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Fleet, type Replica, waitForMetric } from '../faults/quota/fleet.ts';
import { pause, until } from '../support/child.ts';
import { RlsClient } from '../support/clients/rls-client.ts';
import { freePort } from '../support/free-ports.ts';
import { spawnService } from '../support/service.ts';

const LIMIT = 600;
const FILES = {
  'shop.yaml': `domain: shop
on_store_failure: closed
descriptors:
  - { key: minute, rate_limit: { unit: minute, requests_per_unit: ${LIMIT}, quota: leased } }
  - { key: year, rate_limit: { unit: year, requests_per_unit: ${LIMIT}, quota: leased } }
`,
};
const AHEAD = {
  NODE_OPTIONS: `--import=${fileURLToPath(new URL('../faults/quota/ahead-clock.ts', import.meta.url))}`,
};
/** Allows for starting four processes several times on a busy machine. */
const TEST_MS_MAX = 600_000;
/** The rest of a window, plus 10 s until the ledger time is set back. */
const WINDOW_MS_MAX = 120_000;
const LEASED_MS_MAX = 60_000;
/** Long enough for many elections. */
const LEADERLESS_MS = 10_000;
/** Each poll costs at least 10 requests. */
const POLL_MS = 500;

/** Sends single hits and returns how many were allowed. */
async function spend({ target }: Replica, key: string, hits: number): Promise<number> {
  using client = new RlsClient(target.port);
  let admitted = 0;
  for (let hit = 0; hit < hits; hit += 1) {
    const outcome = await client.shouldRateLimit({
      domain: 'shop',
      descriptors: [{ entries: [{ key, value: 'ann' }] }],
    });
    if ('response' in outcome && outcome.response['overallCode'] === 'OK') admitted += 1;
  }
  return admitted;
}

/** Returns the hits that a voter records as used or permanently granted. */
async function readYearlyTaken(voter: Replica): Promise<number> {
  const [, taken = '0'] = /^limit .* per YEAR, taken=(\d+)$/m.exec(await voter.leases()) ?? [];
  return Number(taken);
}

/** Sets the clock ahead long enough to exhaust a future window. */
async function spendAhead(replica: Replica): Promise<void> {
  process.kill(replica.pid, 'SIGUSR2');
  await until(
    () => spend(replica, 'minute', 100),
    (admitted) => admitted === 0,
  );
  process.kill(replica.pid, 'SIGUSR2');
}

function waitForAdmitted(replica: Replica): Promise<number> {
  return until(
    () => spend(replica, 'minute', 10),
    (admitted) => admitted === 10,
    WINDOW_MS_MAX,
    POLL_MS,
  );
}

// Both tests wait up to a minute for a window to end, so they run concurrently.
test.concurrent(
  'a single replica allows hits again within two minutes after its clock was an hour ahead',
  async () => {
    await using fleet = await Fleet.start({
      voters: 0,
      lessees: 1,
      files: FILES,
      env: () => AHEAD,
    });
    const [alone] = fleet.replicas as [Replica];
    await waitForMetric(alone, 'weir_quota_leased', (leased) => leased === 1, LEASED_MS_MAX);
    await spendAhead(alone);
    await waitForAdmitted(alone);
  },
  TEST_MS_MAX,
);

test.concurrent(
  'a group of three survives a wrong clock, a lost disk, a changed voter list and being recreated',
  async () => {
    const root = mkdtempSync(join(tmpdir(), 'weir-hosts-'));
    const getDataDirectory = (id: string): string => join(root, id);
    const wipe = ({ id }: Replica): void => rmSync(getDataDirectory(id), { recursive: true });
    await using fleet = await Fleet.start({
      voters: 3,
      lessees: 1,
      files: FILES,
      env: () => AHEAD,
      getDataDirectory,
    });
    const lessee = fleet.replicas.at(-1) as Replica;
    await waitForMetric(lessee, 'weir_quota_leased', (leased) => leased === 1, LEASED_MS_MAX);

    // The other clocks are correct, so the ledger does not jump ahead.
    const a = await fleet.leader();
    await spendAhead(a);
    await waitForAdmitted(a);

    // `c` restarts empty and `a` dies, so no running voter knows what they granted.
    const [b, c] = fleet.voters.filter((voter) => voter !== a) as [Replica, Replica];
    await b.stop();
    // A check that times out is rejected, so one pass may not spend half of the limit.
    let admitted = 0;
    await until(
      async () => (admitted += await spend(lessee, 'year', LIMIT / 2 - admitted)),
      (hits) => hits === LIMIT / 2,
    );
    await c.stop();
    wipe(c);
    await c.start();
    await until(() => c.log.includes('has voted in this group before'), Boolean);
    await a.kill();
    await b.start();
    await pause(LEADERLESS_MS);
    expect(await fleet.sum('weir_quota_leader')).toBe(0);
    admitted += await spend(lessee, 'year', 10);
    await a.start();
    await fleet.leader();
    await waitForMetric(lessee, 'weir_quota_leased', (leased) => leased === 1, LEASED_MS_MAX);
    const leader = await fleet.leader();
    // The share held when the session ended stays taken. It can be up to half of the remainder.
    await until(
      async () => {
        admitted += await spend(lessee, 'year', 50);
        return readYearlyTaken(leader);
      },
      (taken) => taken > 0.9 * LIMIT,
    );
    admitted += await spend(lessee, 'year', 100);
    expect(admitted).toBeGreaterThan(0.7 * LIMIT);
    expect(admitted).toBeLessThanOrEqual(LIMIT);

    // An operator shortens the voter list, as if to recover from a lost majority.
    await b.stop();
    await using shortened = await spawnService({
      files: FILES,
      env: {
        QUOTA_PEERS: `${b.id}=127.0.0.1:${await freePort()}`,
        QUOTA_NODE_ID: b.id,
        QUOTA_DATA_DIR: getDataDirectory(b.id),
      },
    });
    const { code } = await shortened.child.exited;
    expect(code).not.toBe(0);
    expect(shortened.child.output).toMatch(
      /has the voters 'voter-1', 'voter-2', 'voter-3', but QUOTA_PEERS/,
    );

    // All voters restart empty under the same group name while a lessee remembers the old ledger.
    for (const voter of [a, c]) await voter.stop();
    for (const voter of fleet.voters) wipe(voter);
    await Promise.all(fleet.voters.map((voter) => voter.start()));
    await fleet.leader();
    await until(
      () => spend(lessee, 'year', 10),
      (hits) => hits === 10,
      LEASED_MS_MAX,
      POLL_MS,
    );
  },
  TEST_MS_MAX,
);
