/**
 * Checks that harmless situations open at most a ticket.
 * Cheaper tests are test/admin/judge/judge.test.ts and test/monitoring/situations/situations.system.test.ts.
 */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { everFired } from '../promtool.ts';
import { HARMLESS } from './harmless.ts';
import { useSimulatedFleet } from './simulated-fleet.ts';

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each(HARMLESS)('$name: no page', async (situation) => {
    const { end, problems, check } = await play(situation);
    expect.soft(problems.filter(({ kind }) => kind === 'mass_rejections').slice(0, 1)).toEqual([]);
    // A fresh edit is judged on seconds of traffic, which may leave a passing doubt.
    const doubts = problems.filter(
      ({ kind, seconds }) => kind === 'doubtful_rejections' && seconds > 30,
    );
    expect
      .soft(doubts[0]?.text)
      .toEqual(situation.ticket && expect.stringContaining(situation.ticket));
    const rejecting = 'group(max_over_time(weir_rule_rejections_total[1d]) > 1000)';
    expect(
      await check([
        [end, everFired('rule', 'severity="page"')],
        [end, rejecting, ''],
        [end, everFired('', 'kind="doubtful_rejections"'), ...(situation.ticket ? [''] : [])],
      ]),
    ).toBe('');
  });
});
