/**
 * Checks that each outage pages, and what `weir status` says about it.
 * Cheaper tests are test/admin/judge/judge.test.ts and test/monitoring/situations/situations.system.test.ts.
 */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { everFired, PAGING } from '../promtool.ts';
import { CUSTOMER_OUTAGES } from './customer-outages.ts';
import { useSimulatedFleet } from './simulated-fleet.ts';
import { OUTAGES } from './situations.ts';

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each([...OUTAGES, ...CUSTOMER_OUTAGES])(
    '$name: a page, with the cause and the way back',
    async (outage) => {
      const [seconds, minutes] = outage.within ?? [60, 7];
      const { onset, end, problems, check } = await play(outage);
      const harms = problems.filter(({ kind }) => kind === 'mass_rejections');
      expect.soft(harms[0]?.seconds).toBeGreaterThanOrEqual(0);
      expect.soft(harms[0]?.seconds).toBeLessThanOrEqual(seconds);
      expect.soft(harms[0]?.text).toContain(outage.says);
      const { command = 'weir override set shop' } = outage;
      if (command === null) expect.soft(harms[0]?.commands).toBeUndefined();
      else expect.soft(harms[0]?.commands?.join('\n')).toContain(command);
      const label = `rule="${outage.rule}"`;
      const complaints = await check([
        [onset, everFired('rule', 'severity="page"')],
        [onset + minutes, PAGING, label],
        [end, PAGING, label],
        [end, 'group(changes(ALERTS_FOR_STATE{severity="page"}[1d]) > 0)'],
        [end, 'group(last_over_time(ALERTS{alertname="WeirRuleQuiet"}[1d]))'],
      ]);
      expect(complaints).toBe('');
    },
  );
});
