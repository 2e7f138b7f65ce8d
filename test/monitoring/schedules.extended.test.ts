/**
 * Evaluates the alerts that compare with the past on two weeks of traffic that follows a schedule.
 * A cheaper test is test/monitoring/rules.system.test.ts.
 */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../support/programs.ts';
import { type Check, evaluate, GROUPS } from './promtool.ts';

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

const MIXED: Readonly<Record<string, Schedule>> = {
  steady: always,
  weekdays,
  daytime,
  office: (hour) => weekdays(hour) && daytime(hour),
  nightly: (hour) => Math.floor(hour % 24) === 2,
  hourly: (hour) => Math.round(60 * hour) % 60 < 10,
  'broken-steady': breaking(always),
  'broken-daytime': breaking(daytime),
};

/** The other deployments' whole traffic follows one schedule, and they always reject a fifth of it. */
function buildScrapes(): Map<string, number>[] {
  const scrapes = Array.from({ length: (END_HOUR * 60) / STEP_MINUTES + 1 }, () => new Map());
  const addCounter = (series: string, perSecond: number, schedule: Schedule): void => {
    let total = 0;
    for (const [step, scrape] of scrapes.entries()) {
      scrape.set(series, total);
      if (schedule((step * STEP_MINUTES) / 60)) total += perSecond * 60 * STEP_MINUTES;
    }
  };
  const addRule = (namespace: string, rule: string, schedule: Schedule): void => {
    const labels = `job="weir",namespace="${namespace}",domain="shop",rule="${rule}"`;
    addCounter(`weir_rule_hits_total{${labels},outcome="within"}`, 15, schedule);
    for (const scrape of scrapes) scrape.set(`weir_rule_limit{${labels}}`, 1);
  };
  for (const [rule, schedule] of Object.entries(MIXED)) addRule('mixed', rule, schedule);
  for (const [namespace, schedule] of Object.entries({ weekdays, daytime })) {
    const answers = `weir_answers_total{job="weir",namespace="${namespace}"`;
    addRule(namespace, 'user', schedule);
    addCounter(`${answers},answer="ok"}`, 60, schedule);
    addCounter(`${answers},answer="over_limit"}`, 15, schedule);
  }
  return scrapes;
}

const fire = (fromHour: number, toHour: number, ...rules: string[]): Check => [
  60 * toHour,
  `group by (alertname, namespace, rule) (last_over_time(ALERTS{alertstate="firing"}[${60 * (toHour - fromHour)}m]))`,
  ...rules.map((rule) => `alertname="WeirRuleQuiet",namespace="mixed",rule="${rule}"`),
];

describeWithPrometheus('with promtool', () => {
  test('weekends, office hours and scheduled jobs open no ticket, but a rule that stops off schedule does', async () => {
    const rules = GROUPS.flatMap((group) => group.rules).filter(({ expr }) =>
      /offset \d+[hdw]/.test(expr),
    );
    const checks = [
      // Beside other traffic, the first pause of its kind looks like a fault.
      fire(0, 24, 'daytime', 'office', 'nightly', 'broken-daytime'),
      fire(34, 120),
      fire(120, WEEK_HOURS, 'weekdays'),
      fire(WEEK_HOURS + 1, SECOND_WEDNESDAY_NOON),
      fire(SECOND_WEDNESDAY_NOON, SECOND_WEDNESDAY_NOON + 0.5, 'broken-steady', 'broken-daytime'),
      fire(SECOND_WEDNESDAY_NOON, END_HOUR, 'broken-steady', 'broken-daytime'),
    ];
    const steps = { scrapeSeconds: 60 * STEP_MINUTES, evaluationSeconds: 180 * STEP_MINUTES };
    const groups = [{ name: 'comparisons', rules }];
    expect(await evaluate(buildScrapes(), checks, { groups, ...steps })).toBe('');
  });
});
