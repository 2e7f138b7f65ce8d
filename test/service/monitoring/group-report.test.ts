import { status } from '@grpc/grpc-js';
import { describe, expect, it } from 'vitest';
import type { Audit } from '../../../src/core/events/event.ts';
import type { GroupEvent } from '../../../src/quota/peers/group/group-options.ts';
import {
  GroupReporter,
  type GroupReporterOptions,
} from '../../../src/service/monitoring/group-report.ts';
import { createTestLogger } from '../../support/test-logger.ts';

function createReporter(options: Partial<GroupReporterOptions> = {}) {
  const { logger, lines } = createTestLogger();
  const events: Parameters<Audit>[0][] = [];
  const audit: Audit = (event) => events.push(event);
  const merged = { logger, audit, nodeId: 'a', voters: 3, isVoter: true, ...options };
  return { reporter: new GroupReporter(merged), events, lines };
}

const role = (
  name: 'leader' | 'follower' | 'candidate' | 'pre-candidate',
  term: number,
  leader: string | null = null,
): GroupEvent => ({ kind: 'role-changed', role: name, term, leader });
const found = (id: string): GroupEvent => ({ kind: 'peer-found', id });
const lost = (id: string): GroupEvent => {
  return { kind: 'peer-lost', id, code: status.UNAVAILABLE, details: 'gone' };
};

describe('leadership', () => {
  it('reports an election with its term, and a loss of leadership without fencing', () => {
    const { reporter, events } = createReporter();
    const roles = [role('follower', 1), role('pre-candidate', 1), role('candidate', 2)];
    for (const event of roles) reporter.report(event);
    expect(events).toEqual([]);
    reporter.report(role('leader', 2, 'a'));
    reporter.report(role('follower', 3, 'b'));
    reporter.report(role('follower', 4, 'c'));
    expect(events).toEqual([
      { name: 'leader-elected', details: { leader: 'a' }, term: 2 },
      { name: 'leader-lost', details: { term: 3, successor: 'b' } },
    ]);
  });
});

describe('splits', () => {
  it('reports losing and regaining a majority', () => {
    const { reporter, events } = createReporter({ voters: 5 });
    for (const id of ['b', 'c', 'd', 'e']) reporter.report(found(id));
    reporter.report(lost('b'));
    reporter.report(lost('c'));
    expect(events).toEqual([]);
    reporter.report(lost('d'));
    reporter.report(lost('e'));
    reporter.report(found('e'));
    reporter.report(found('d'));
    expect(events).toEqual([
      { name: 'split-detected', details: { reached: 2, voters: 5 } },
      { name: 'split-healed', details: { reached: 3, voters: 5 } },
    ]);
  });

  it('reports no split during startup or on a non-voter', () => {
    const starting = createReporter();
    starting.reporter.report(lost('b'));
    expect(starting.events).toEqual([]);
    const lessee = createReporter({ isVoter: false });
    for (const event of [found('a'), found('b'), lost('a'), lost('b')])
      lessee.reporter.report(event);
    expect(lessee.events).toEqual([]);
  });
});

const stoppedLine = 'level=error msg="quota voter stopped: ';
const failed = { name: 'voter-failed', details: { error: 'EIO' } };

it.each<[GroupEvent, string, object?]>([
  [role('follower', 2, 'b'), 'level=info msg="quota voter changed" role=follower term=2 leader=b'],
  [role('candidate', 2), 'level=debug msg="quota voter changed"'],
  [role('pre-candidate', 2), 'level=debug msg="quota voter changed"'],
  [{ kind: 'voter-failed', error: new Error('EIO') }, stoppedLine, failed],
  [
    { kind: 'disk-lost', error: new Error('EIO') },
    'level=error msg="quota voter lost its data: ',
    failed,
  ],
  [
    { kind: 'voter-waiting', reason: 'why' },
    'level=warning msg="quota voter is waiting" reason=why',
  ],
  [{ kind: 'voter-rejoined' }, 'level=warning msg="quota voter rejoined: '],
  [
    { kind: 'dropped', from: 'b', reason: 'second-leader' },
    'level=warning msg="dropped a message from a quota voter" from=b reason=second-leader',
  ],
  [found('b'), 'level=info msg="quota voter connected" peer=b'],
  [lost('b'), 'level=warning msg="quota voter disconnected" peer=b text=gone'],
  [
    {
      kind: 'caller-refused',
      cause: 'name',
      caller: 'x',
      address: '10.0.0.9:4711',
      subject: 'CN=billing',
      reason: 'no name',
    },
    'level=warning msg="denied a quota peer" peer=x address=10.0.0.9:4711 reason="no name" subject="CN=billing"',
  ],
  [{ kind: 'storage-note', note: 'torn' }, 'level=warning msg="quota storage warning" note=torn'],
  [
    { kind: 'storage-opened', isNew: true, incarnation: 1 },
    'level=info msg="quota storage is open" isNew=true incarnation=1',
  ],
  [{ kind: 'leaseless', reason: 'refused', failure: '' }, 'level=error msg="lease request denied'],
  [
    { kind: 'leaseless', reason: 'unanswered', failure: 'a: gone' },
    'level=error msg="this replica has no leases: ',
  ],
  [
    { kind: 'diverged', id: 'b', index: 4096 },
    'level=error msg="two quota voters have different ledgers: one of them is corrupt" peer=b index=4096',
    { name: 'ledgers-differ', details: { peer: 'b', index: 4096 } },
  ],
  [
    { kind: 'clock', id: null, state: 'off', skewMs: 501.7 },
    'level=warning msg="clock skew detected" host="this one" skewMs=502',
    { name: 'clock-changed', details: { host: 'a', isOwn: true, state: 'off', skewMs: 502 } },
  ],
  [
    { kind: 'clock', id: 'b', state: 'good', skewMs: 0 },
    'level=info msg="clock skew resolved" host=b skewMs=0',
    { name: 'clock-changed', details: { host: 'b', isOwn: false, state: 'good', skewMs: 0 } },
  ],
  [
    { kind: 'session-expired', instance: 'c', session: 9, term: 4 },
    'level=info msg="lease session expired" holder=c session=9',
    { name: 'session-expired', details: { instance: 'c', session: 9 }, term: 4 },
  ],
])('logs and audits %o', (event, line, recorded) => {
  const { reporter, events, lines } = createReporter();
  reporter.report(event);
  expect(lines).toEqual([expect.stringContaining(line)]);
  expect(events).toEqual(recorded === undefined ? [] : [recorded]);
});

it('a standalone replica audits only voter failures', () => {
  const { reporter, events, lines } = createReporter({ voters: 0, isVoter: false });
  for (const event of [role('leader', 1, 'a'), role('follower', 2, 'a')]) reporter.report(event);
  reporter.reportSession(5);
  expect(events).toEqual([]);
  expect(lines.every((line) => line.includes('level=debug'))).toBe(true);
  reporter.report({ kind: 'voter-failed', error: new Error('EIO') });
  expect(events).toEqual([failed]);
});

it('audits the start and end of each session', () => {
  const { reporter, events } = createReporter();
  for (const session of [0, 5, 5, 0, 0, 7, 8]) reporter.reportSession(session);
  expect(events.map(({ name, details }) => `${name} ${details['session']}`)).toEqual([
    'session-opened 5',
    'session-lost 5',
    'session-opened 7',
    'session-lost 7',
    'session-opened 8',
  ]);
});
