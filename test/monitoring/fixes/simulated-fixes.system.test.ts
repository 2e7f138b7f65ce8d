/** Follows the runbook for a harmful limit on the simulated fleet. */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { everFired, PAGING } from '../promtool.ts';
import { useSimulatedFleet } from '../situations/simulated-fleet.ts';
import { FIXED_AT, SIMULATED_FIXES } from './simulated-fixes.ts';

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each(SIMULATED_FIXES)('$name', async (fix) => {
    const { end, problems, check } = await play(fix);
    const harm = problems.find(({ kind }) => kind === 'mass_rejections');
    if (fix.command) expect.soft(harm?.commands?.join()).toContain(fix.command);
    const rule = `rule="${fix.rule}"`;
    const since = `[${end - FIXED_AT - (fix.endsWithinMinutes ?? 3)}m]`;
    const complaints = await check([
      [FIXED_AT, PAGING, rule],
      [end, `group(increase(weir_rule_rejections_total{${rule}}${since}) > 0)`],
      [end, `group by (alertname, kind) (last_over_time(ALERTS${since}))`],
      [end, everFired('alertname, rule'), `alertname="WeirRejectsManyClients",${rule}`],
    ]);
    expect(complaints).toBe('');
  });
});
