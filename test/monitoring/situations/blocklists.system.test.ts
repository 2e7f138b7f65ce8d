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
  prepend,
  sendUsers,
} from './blocklists.ts';
import { useSimulatedFleet } from './simulated-fleet.ts';
import { file } from './situations.ts';

const KINDS = { page: 'mass_rejections', ticket: 'doubtful_rejections' } as const;
const REPORTS_PER_MINUTE = 2 * 12;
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
