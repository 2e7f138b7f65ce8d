/**
 * Checks that harmless situations open at most a ticket.
 * Cheaper tests are test/admin/judge/judge.test.ts and test/monitoring/situations/situations.system.test.ts.
 */
import { expect, test } from 'vitest';
import { REPORTING_MS } from '../../../src/admin/judge/without-change.ts';
import { describeWithPrometheus } from '../../support/programs.ts';
import { everFired } from '../promtool.ts';
import { HARMLESS } from './harmless.ts';
import { useSimulatedFleet } from './simulated-fleet.ts';

const SECOND_MINUTE_JUDGED_S = 120 + REPORTING_MS / 1000;

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each(HARMLESS)('$name: no page', async (situation) => {
    const { end, problems, check } = await play(situation);
    const lastHarm = problems.findLast(({ kind }) => kind === 'mass_rejections');
    if (situation.isRefuted) expect.soft(lastHarm?.seconds).toBeLessThan(SECOND_MINUTE_JUDGED_S);
    else expect.soft(lastHarm).toBeUndefined();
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
