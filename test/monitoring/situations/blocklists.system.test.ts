/** Checks what each edit of a blocklist raises, and that the replicas report it without a gap. */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { everFired, PAGING } from '../promtool.ts';
import {
  append,
  BLOCKLIST,
  BLOCKLIST_SITUATIONS,
  BOTS,
  edit,
  NETWORK,
  PER_USER,
  prepend,
  sendUsers,
} from './blocklists.ts';
import { useFleetFactory, useSimulatedFleet } from './simulated-fleet.ts';
import { file } from './situations.ts';

const KINDS = { page: 'mass_rejections', ticket: 'doubtful_rejections' } as const;
const REPORTS_PER_MINUTE = 2 * 12;
const createFleet = useFleetFactory();
const play = useSimulatedFleet();

test.each(BLOCKLIST_SITUATIONS)('$name', async (situation) => {
  const { raises, from = 4, until = Infinity, says = '' } = situation;
  const { onset, end, problems } = await play(situation);
  const found = problems.filter(({ kind }) => /rejections|limit_lost/.test(kind));
  expect([...new Set(found.map(({ kind }) => kind))]).toEqual(raises ? [KINDS[raises]] : []);
  if (raises === undefined) return;

  const lastMinute = Math.min(end - onset, until - 2);
  const steady = found.filter(({ seconds }) => seconds > 60 * from && seconds <= 60 * lastMinute);
  expect(steady.length).toBe(REPORTS_PER_MINUTE * (lastMinute - from));
  expect(found[0]?.seconds).toBeGreaterThanOrEqual(0);
  expect(found.at(-1)?.seconds).toBeLessThan(60 * until);
  for (const { text } of found) expect(text).toMatch(says);
});

test("a list's last mark outlasts a removed address and more edits than the record keeps", async () => {
  using fleet = createFleet(file(`${BLOCKLIST}, ${PER_USER}`));
  await fleet.addReplicas(1);
  await append('1::1')(fleet);
  await fleet.reload(', 192.0.2.1', '');
  for (let n = 100; n < 112; n++) await fleet.reload(`: ${n}`, `: ${n + 1}`);
  const monitor = fleet.replicas[0]?.monitor;
  await monitor?.poll();
  expect(monitor?.limits.changes.map(({ change }) => change.change)).toEqual([
    'went from no limit to 0/minute',
    'went from 111/minute to 112/minute',
  ]);
});

describeWithPrometheus('with promtool', () => {
  test('one page lasts through new first entries until the revert, and each edit has its mark', async () => {
    const { check } = await play({
      name: 'page',
      limits: file(BLOCKLIST),
      traffic: [sendUsers(), BOTS],
      events: {
        5: append(NETWORK),
        9: prepend('1::1'),
        12: prepend('1::2'),
        15: edit(`, ${NETWORK}`, ''),
      },
      minutes: [5, 19],
    });
    const marks = 'group by (change) (weir_rule_change_timestamp_seconds{undo!=""})';
    const rule = 'rule="remote_address_192.0.2.0/32+more"';
    expect(
      await check([
        [6, marks, 'change="went from no limit to 0/minute at 13:05 UTC"'],
        [11, PAGING, rule],
        [15, PAGING, rule],
        [18, PAGING],
        [19, everFired('rule', 'severity="page"'), rule],
      ]),
    ).toBe('');
  });
});
