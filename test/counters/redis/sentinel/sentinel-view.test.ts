import { describe, expect, test } from 'vitest';
import { formatRedisAddress } from '../../../../src/counters/redis/redis-options.ts';
import { parseSentinelReport } from '../../../../src/counters/redis/sentinel/sentinel-replies.ts';
import {
  DISPUTED_MS,
  PRIMARY_REPLY_TIMEOUT_MS,
  REPLICAS_MAX,
  type SentinelReport,
  SentinelView,
  type ServerRole,
} from '../../../../src/counters/redis/sentinel/sentinel-view.ts';

const server = (port: number) => ({ host: 'r', port });

/** Returns a report in which the other two of servers 1, 2 and 3 are replicas. */
function report(primary: number, epoch = 0, isFailingOver = false): SentinelReport {
  const replicas = [1, 2, 3].filter((port) => port !== primary).map(server);
  return { primary: server(primary), epoch, isFailingOver, promoting: null, replicas };
}

/** Adds a failover that has selected its replica. */
function promoting(replica: number, base: SentinelReport): SentinelReport {
  return { ...base, isFailingOver: true, promoting: server(replica) };
}

type Roles = Readonly<Record<number, ServerRole>>;

function createView(reports: readonly SentinelReport[], roles: Roles): SentinelView {
  const view = new SentinelView();
  view.beginSearch(1000);
  for (const [index, sentinelReport] of reports.entries())
    view.recordReport(`s${index}`, sentinelReport, 1000);
  for (const [port, role] of Object.entries(roles)) view.recordRole(`r:${port}`, role);
  return view;
}

/** Returns the port that is chosen immediately and after the primary's reply timeout, or 0 for none. */
function choosePorts(reports: readonly SentinelReport[], roles: Roles): number[] {
  const view = createView(reports, roles);
  return [1000, 1000 + PRIMARY_REPLY_TIMEOUT_MS].map((now) => view.choose(now)?.port ?? 0);
}

const OLD_AND_NEW_CLAIM: Roles = { 1: 'primary', 2: 'primary' };
const TWO_REPLICAS_CLAIM: Roles = { 1: 'failed', 2: 'primary', 3: 'primary' };

test.each<[string, Roles, number[]]>([
  ['waits for it to respond', {}, [0, 0]],
  ['chooses it once it confirms its role', { 1: 'primary' }, [1, 1]],
  ['chooses none if it is a replica', { 1: 'replica', 2: 'replica' }, [0, 0]],
  [
    'chooses none if server 1 is down and no replica is promoted',
    { 1: 'failed', 2: 'replica' },
    [0, 0],
  ],
  ['chooses the promoted replica if server 1 is down', { 1: 'failed', 2: 'primary' }, [2, 2]],
  ['chooses the promoted replica after server 1 times out', { 2: 'primary' }, [0, 2]],
  ['prefers a healthy server 1 to another claim', OLD_AND_NEW_CLAIM, [1, 1]],
  ['chooses none if two replicas claim the role', TWO_REPLICAS_CLAIM, [0, 0]],
])('with server 1 as the reported primary, %s', (_, roles, ports) => {
  expect(choosePorts([report(1)], roles)).toEqual(ports);
});

test.each<[string, SentinelReport[], Roles, number[]]>([
  ['chooses none without a report', [], { 1: 'primary' }, [0, 0]],
  ['follows the newest report', [report(1), report(2, 1), report(1)], OLD_AND_NEW_CLAIM, [2, 2]],
  ['waits for the replicas during a failover', [report(1, 0, true)], { 1: 'primary' }, [0, 1]],
  [
    'keeps the primary during a failover if no replica is promoted',
    [report(1, 0, true)],
    { 1: 'primary', 2: 'replica', 3: 'failed' },
    [1, 1],
  ],
  ['chooses the promoted replica in a failover', [report(1, 1, true)], OLD_AND_NEW_CLAIM, [2, 2]],
  [
    'ignores a claim from a replica that the failover did not select',
    [promoting(3, report(1))],
    { 1: 'failed', 2: 'primary', 3: 'replica' },
    [0, 0],
  ],
])('%s', (_, reports, roles, ports) => {
  expect(choosePorts(reports, roles)).toEqual(ports);
});

test.each([
  ['prefers the selected replica', [promoting(3, report(1)), report(1)], 3],
  ['chooses none if both were selected', [promoting(3, report(1)), promoting(2, report(1))], 0],
  ['ignores a failover from an older epoch', [report(3, 2), promoting(2, report(1))], 3],
  ['prefers a finished failover of the same epoch', [report(1, 2, true), report(3, 2)], 3],
])('if two replicas claim the role, %s', (_, reports, port) => {
  expect(choosePorts(reports, TWO_REPLICAS_CLAIM)).toEqual([port, port]);
});

describe('after choosing a primary', () => {
  test('switches to another primary only for a newer epoch', () => {
    const view = createView([report(1, 4)], { 1: 'primary' });
    view.commit(server(1), 1000);
    expect(view.findSuccessor(1000)).toBeNull();
    view.recordReport('s0', report(2, 4), 1000);
    expect(view.findSuccessor(1000)).toBeNull();
    view.recordReport('s0', report(2, 5), 1000);
    expect(view.findSuccessor(1000)).toEqual(server(2));
  });

  test('keeps a promoted replica until the Sentinels report it', () => {
    const view = createView([report(1, 4), report(1, 4)], { 1: 'failed', 2: 'primary' });
    view.commit(server(2), 1000);
    // The leading Sentinel raises its epoch before it reports the new primary.
    view.recordReport('s0', report(1, 5, true), 1000);
    expect(view.findSuccessor(1000)).toBeNull();
    view.recordReport('s0', report(2, 5), 1000);
    view.recordReport('s1', report(1, 4), 1000);
    expect(view.findSuccessor(1000)).toBeNull();
    view.recordReport('s1', report(3, 6), 1000);
    expect(view.findSuccessor(1000)).toEqual(server(3));
  });

  test('prefers the promoted replica to an old primary that has resumed', () => {
    const view = createView([report(1, 4)], { 1: 'failed', 2: 'primary' });
    view.commit(server(2), 1000);
    view.beginSearch(2000);
    view.recordRole('r:1', 'primary');
    expect([view.choose(2000), view.choose(9000)]).toEqual([null, null]);
    view.recordRole('r:3', 'primary');
    expect([view.choose(2000), view.choose(9000)]).toEqual([null, server(3)]);
    view.recordRole('r:2', 'primary');
    expect(view.choose(2000)).toEqual(server(2));
    view.recordRole('r:2', 'failed');
    expect(view.choose(2000)).toEqual(server(1));
    // A search does not wait for a server that the Sentinels no longer list.
    view.commit(server(4), 2000);
    expect(view.choose(2000)).toEqual(server(1));
  });

  test("ignores the old primary's stale claim", () => {
    const view = createView([report(1, 4)], { 1: 'primary' });
    view.commit(server(1), 1000);
    view.recordReport('s0', report(2, 5), 1000);
    view.beginSearch(2000);
    view.recordRole('r:1', 'primary');
    view.recordRole('r:2', 'failed');
    expect(view.choose(3000)).toBeNull();
    // Once it is reported again, its claim is no longer stale.
    view.recordReport('s0', report(1, 6), 1000);
    expect(view.choose(3000)).toEqual(server(1));
  });

  test('ignores a superseded claim until the server has reported the replica role', () => {
    const view = createView([report(1, 4)], { 1: 'failed', 2: 'primary' });
    view.commit(server(2), 1000);
    view.recordReport('s0', report(3, 5), 2000);
    expect(view.findNewPrimary(2000)).toEqual(server(3));
    view.commit(server(3), 2000);
    view.beginSearch(2000);
    view.recordRole('r:2', 'primary');
    view.recordRole('r:3', 'failed');
    expect(view.choose(3000)).toBeNull();
    view.recordRole('r:2', 'replica');
    view.recordRole('r:2', 'primary');
    expect(view.choose(3000)).toEqual(server(2));
  });

  test('accepts a former primary that a new failover promotes', () => {
    const view = createView([report(1, 4)], { 1: 'primary' });
    view.commit(server(1), 1000);
    view.recordReport('s0', report(2, 5), 2000);
    view.commit(server(2), 2000);
    view.recordReport('s0', promoting(1, report(2, 5)), 9000);
    view.beginSearch(9000);
    view.recordRole('r:2', 'failed');
    view.recordRole('r:1', 'primary');
    expect(view.choose(9000)).toEqual(server(1));
  });

  test('stays with the current primary until a failover promotes another', () => {
    const view = createView([report(1, 4)], { 1: 'primary' });
    view.commit(server(1), 1000);
    expect(view.findNewPrimary(2000)).toBeNull();
    view.recordReport('s0', promoting(2, report(1, 4)), 2000);
    expect(view.findNewPrimary(2000)).toBeNull();
    view.recordRole('r:2', 'primary');
    expect(view.findNewPrimary(2000)).toEqual(server(2));
    view.commit(server(2), 2000);
    expect(view.findNewPrimary(2000)).toBeNull();
  });

  test('uses the last report while no Sentinel responds', () => {
    const view = createView([report(1)], {});
    view.recordReport('s0', null, 1000);
    expect(view.newest).toBeNull();
    expect(view.candidates.map(formatRedisAddress)).toEqual(['r:1', 'r:2', 'r:3']);
    view.recordRole('r:1', 'failed');
    view.recordRole('r:3', 'primary');
    expect(view.choose(1000)).toEqual(server(3));
  });
});

describe("after the Sentinels' epochs are reset", () => {
  const createDisputedView = () => {
    const view = createView([report(1, 9), report(1, 9)], { 1: 'primary' });
    view.commit(server(1), 1000);
    view.recordReport('s0', report(2, 0), 1200);
    view.recordRole('r:2', 'primary');
    return view;
  };

  test('switches if all Sentinels keep reporting another server that claims the role', () => {
    const view = createDisputedView();
    expect(view.isDisputed).toBe(false);
    view.recordReport('s1', report(2, 0), 1300);
    expect(view.isDisputed).toBe(true);
    expect(view.findSuccessor(1200 + DISPUTED_MS - 1)).toBeNull();
    expect(view.findSuccessor(1200 + DISPUTED_MS)).toEqual(server(2));
    view.clearRoles();
    expect(view.findSuccessor(1200 + DISPUTED_MS)).toBeNull();
  });

  test('stays while a Sentinel reports the current primary or a failover', () => {
    const view = createDisputedView();
    expect(view.findSuccessor(9000)).toBeNull();
    view.recordReport('s1', report(2, 0, true), 1300);
    expect(view.isDisputed).toBe(false);
    expect(view.findSuccessor(9000)).toBeNull();
    view.recordReport('s0', null, 1400);
    view.recordReport('s1', null, 1400);
    expect(view.isDisputed).toBe(false);
  });
});

test('a new search discards the roles from the previous one', () => {
  const view = createView([report(1)], { 1: 'primary' });
  expect(view.formatRole(server(1))).toBe('primary');
  view.beginSearch(2000);
  expect(view.choose(2000)).toBeNull();
  expect(view.formatRole(server(1))).toBe('no reply yet');
});

describe('parseSentinelReport', () => {
  const primary = ['name', 'rl', 'ip', 'r', 'port', '1', 'flags', 'master', 'config-epoch', '7'];
  const replica = ['name', 'r:2', 'ip', 'r', 'port', '2', 'flags', 'slave'];

  test('parses the primary, epoch, flags and replicas', () => {
    const expectedReport = { ...report(1, 7), replicas: [server(2)] };
    expect(parseSentinelReport(primary, [replica])).toEqual(expectedReport);
    const failing = [...primary, 'flags', 'master,o_down,failover_in_progress'];
    expect(parseSentinelReport(failing, [])).toMatchObject({ isFailingOver: true, replicas: [] });
  });

  const promoted = ['ip', 'r', 'port', '3', 'flags', 'slave,promoted'];
  test.each([
    ['select_slave', [replica], { ...report(1, 7, true), replicas: [server(2)] }],
    ['wait_promotion', [replica, promoted], promoting(3, report(1, 7))],
    ['reconf_slaves', [replica, promoted], { ...report(3, 7), replicas: [1, 2, 3].map(server) }],
    ['update_config', [promoted], { ...report(3, 7), replicas: [1, 3].map(server) }],
    // The failover finished between the two replies.
    ['reconf_slaves', [replica], { ...report(1, 7, true), replicas: [server(2)] }],
  ])('parses a failover in state %s', (state, replicas, expected) => {
    const flags = ['flags', 'master,o_down,failover_in_progress', 'failover-state', state];
    expect(parseSentinelReport([...primary, ...flags], replicas)).toEqual(expected);
  });

  test.each([
    [null],
    ['OK'],
    [[]],
    [['ip', '', 'port', '1']],
    [['ip', 'a b', 'port', '1']],
    [['ip', 'r', 'port', '0']],
    [['ip', 'r', 'port', '70000']],
    [['ip', 'r'.repeat(254), 'port', '1']],
  ])('rejects %j as having no address', (reply) => {
    expect(() => parseSentinelReport(reply, [])).toThrow(
      'the Sentinel returned no valid primary address',
    );
  });

  test.each(['slave,s_down', 'slave,disconnected'])(
    'keeps the promoted and the live replicas behind 40 that are %s',
    (flags) => {
      const dead = Array.from({ length: 40 }, (_, i) => [
        'ip',
        'r',
        'port',
        `${100 + i}`,
        'flags',
        flags,
      ]);
      const failing = [...primary, 'flags', 'master,failover_in_progress'];
      const parsed = parseSentinelReport(failing, [...dead, replica, promoted]);
      expect(parsed.promoting).toEqual(server(3));
      expect(parsed.replicas.slice(0, 3)).toEqual([3, 2, 100].map(server));
    },
  );

  test('drops invalid fields and caps the number of replicas', () => {
    const malformed = [null, ['ip', 'r'], ['ip', 'r', 'port', 'x'], replica];
    expect(parseSentinelReport(primary, malformed).replicas).toEqual([server(2)]);
    expect(parseSentinelReport(primary, 'none').replicas).toEqual([]);
    expect(parseSentinelReport([...primary, 'config-epoch', 'x'], []).epoch).toBe(0);
    const many = Array.from({ length: 99 }, (_, i) => ['ip', 'r', 'port', `${i + 1}`]);
    expect(parseSentinelReport(primary, many).replicas).toHaveLength(REPLICAS_MAX);
  });
});
