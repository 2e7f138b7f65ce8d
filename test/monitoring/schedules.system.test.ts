/** Evaluates the alerts that compare with the past on two weeks of traffic that follows a schedule. */
import { expect, test } from 'vitest';
import { runPromtool } from '../integration/monitoring/replay.ts';
import { describeWithPrometheus } from '../support/programs.ts';
import { readRules } from './shipped.ts';

/** Hours count from Monday at 0:00. */
type Schedule = (hour: number) => boolean;

const STEP_MINUTES = 5;
const WEEK_HOURS = 168;
const END_HOUR = 2 * WEEK_HOURS + 12;
const SECOND_WEDNESDAY_NOON = WEEK_HOURS + 60;

const always: Schedule = () => true;
const weekdays: Schedule = (hour) => hour % WEEK_HOURS < 120;
const daytime: Schedule = (hour) => hour % 24 >= 9 && hour % 24 < 17;
const breaking =
  (schedule: Schedule): Schedule =>
  (hour) =>
    schedule(hour) && hour < SECOND_WEDNESDAY_NOON;

function buildCounter(series: string, perSecond: number, schedule: Schedule) {
  let total = 0;
  const values = Array.from({ length: (END_HOUR * 60) / STEP_MINUTES + 1 }, (_, step) => {
    if (step > 0 && schedule(((step - 1) * STEP_MINUTES) / 60))
      total += perSecond * 60 * STEP_MINUTES;
    return total;
  });
  return { series, values: values.join(' ') };
}

function buildRule(namespace: string, rule: string, schedule: Schedule) {
  const labels = `job="weir",namespace="${namespace}",domain="shop",rule="${rule}"`;
  return [
    buildCounter(`weir_rule_hits_total{${labels},outcome="within"}`, 15, schedule),
    { series: `weir_rule_limit{${labels}}`, values: `1x${(END_HOUR * 60) / STEP_MINUTES}` },
  ];
}

/** A deployment whose whole traffic follows the schedule, and which always rejects a fifth of it. */
function buildDeployment(namespace: string, schedule: Schedule) {
  const labels = `job="weir",namespace="${namespace}"`;
  return [
    ...buildRule(namespace, 'user', schedule),
    buildCounter(`weir_answers_total{${labels},answer="ok"}`, 60, schedule),
    buildCounter(`weir_answers_total{${labels},answer="over_limit"}`, 15, schedule),
  ];
}

describeWithPrometheus('with promtool', () => {
  test('weekends, office hours and scheduled jobs open no ticket, but a rule that stops off schedule does', async () => {
    const rules = readRules()
      .groups.flatMap((group) => group.rules)
      .filter(({ expr }) => /offset \d+[hdw]/.test(expr));
    const expectFiring = (fromHour: number, toHour: number, ...ruleNames: string[]) => ({
      expr: `group by (alertname, namespace, rule) (last_over_time(ALERTS{alertstate="firing"}[${60 * (toHour - fromHour)}m]))`,
      eval_time: `${60 * toHour}m`,
      exp_samples: ruleNames.map((rule) => ({
        labels: `{alertname="WeirRuleQuiet",namespace="mixed",rule="${rule}"}`,
        value: 1,
      })),
    });
    const complaints = await runPromtool(
      {
        interval: `${STEP_MINUTES}m`,
        input_series: [
          ...buildDeployment('weekdays', weekdays),
          ...buildDeployment('daytime', daytime),
          ...Object.entries<Schedule>({
            steady: always,
            weekdays,
            daytime,
            office: (hour) => weekdays(hour) && daytime(hour),
            nightly: (hour) => Math.floor(hour % 24) === 2,
            hourly: (hour) => Math.round(60 * hour) % 60 < 10,
            'broken-steady': breaking(always),
            'broken-daytime': breaking(daytime),
          }).flatMap(([rule, schedule]) => buildRule('mixed', rule, schedule)),
        ],
        promql_expr_test: [
          // Beside other traffic, the first pause of its kind looks like a fault.
          expectFiring(0, 24, 'daytime', 'office', 'nightly', 'broken-daytime'),
          expectFiring(34, 120),
          expectFiring(120, WEEK_HOURS, 'weekdays'),
          expectFiring(WEEK_HOURS + 1, SECOND_WEDNESDAY_NOON),
          expectFiring(
            SECOND_WEDNESDAY_NOON,
            SECOND_WEDNESDAY_NOON + 0.5,
            'broken-steady',
            'broken-daytime',
          ),
          expectFiring(SECOND_WEDNESDAY_NOON, END_HOUR, 'broken-steady', 'broken-daytime'),
        ],
      },
      [{ name: 'comparisons', rules }],
      `${3 * STEP_MINUTES}m`,
    );
    expect(complaints).toBe('');
  });
});
