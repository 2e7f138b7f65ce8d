/**
 * Tests alert delivery with real services, Prometheus and Alertmanager, using the shipped rules and routes. All fleets
 * have their incidents concurrently.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readRunbooks } from '../../monitoring/shipped.ts';
import { until } from '../../support/child.ts';
import { describeWithAlertmanager, describeWithPrometheus } from '../../support/programs.ts';
import {
  type AlertScenario,
  type StartFleet,
  startIdleFleet,
  startInvalidLimits,
  startRedisOutage,
  startStoppedReplica,
  startStoppedVoters,
  startWithoutPolicies,
} from './fleets.ts';
import { startAlertmanager, startPrometheus } from './servers.ts';
import { type Receiver, Sinks } from './sinks.ts';

interface Case {
  readonly start: StartFleet;
  readonly pages: readonly string[];
  readonly tickets: readonly string[];
  /** Alerts that reach the second-line on-call. */
  readonly escalations: readonly string[];
  /** Alerts that may also fire, depending on how quickly the incident ends. */
  readonly optional?: RegExp;
}

const QUIET = { pages: [], tickets: [], escalations: [] };
/** Keyed by scrape job. */
const CASES: Readonly<Record<string, Case>> = {
  'redis-outage': {
    ...QUIET,
    start: startRedisOutage,
    pages: ['WeirAnswersDegraded'],
    tickets: ['WeirRedisAvoided'],
    optional: /WeirUnresolved/,
  },
  'limits-broken': { ...QUIET, start: startInvalidLimits, tickets: ['WeirLimitsRefused'] },
  'replica-stopped': { ...QUIET, start: startStoppedReplica, tickets: ['WeirReplicaDown'] },
  'voters-stopped': {
    ...QUIET,
    start: startStoppedVoters,
    pages: ['WeirQuotaNoLeader'],
    escalations: ['WeirUnresolved (WeirQuotaNoLeader)'],
    optional: /WeirReplicaDown|WeirQuotaVoterMissing/,
  },
  idle: { ...QUIET, start: startIdleFleet },
  'without-policies': { ...QUIET, start: startWithoutPolicies },
};
const JOBS = Object.keys(CASES);

/** How each receiver identifies the first and second on-call line. */
const LINES = {
  pagerduty: { first: 'first-line', second: 'second-line' },
  opsgenie: { first: 'P2', second: 'P1' },
} as const;

/** Returns the expected notifications: each alert fires once and resolves once. */
function listExpected(job: string, to: Receiver, isNight: boolean): string[] {
  const { pages, tickets, escalations } = CASES[job] as Case;
  const messages = (recipient: string, alerts: readonly string[]): string[] =>
    alerts.flatMap((alert) => [
      `${recipient}${job}: ${alert}`,
      `${recipient}Resolved: ${job}: ${alert}`,
    ]);
  if (to === 'slack' || to === 'teams') {
    return messages('', isNight ? pages : [...pages, ...tickets]).toSorted();
  }
  if (to === 'webhook') {
    return [
      ...messages('page ', pages),
      ...messages('ticket ', isNight ? [] : tickets),
      ...messages('escalate ', escalations),
    ].toSorted();
  }
  const { first, second } = LINES[to];
  return [...messages(`${first} `, pages), ...messages(`${second} `, escalations)].toSorted();
}

/** Returns the received notifications, without the optional ones. */
function listReceived(sinks: Sinks, job: string, to: Receiver): string[] {
  const { optional } = CASES[job] as Case;
  return sinks
    .listReceived(job, to)
    .filter((message) => optional?.test(message) !== true)
    .toSorted();
}

const RECEIVERS: readonly Receiver[] = ['pagerduty', 'opsgenie', 'slack', 'teams', 'webhook'];
/** Takes about 30 s on an idle machine. */
const NOTIFY_MS_MAX = 150_000;
const POLL_MS = 250;
/** Takes about 90 s on an idle machine. */
const INCIDENTS_MS_MAX = 400_000;

describeWithPrometheus('with Prometheus', (prometheus) => {
  describeWithAlertmanager('and Alertmanager', (alertmanager) => {
    const resources = new AsyncDisposableStack();
    let byDay: Sinks;
    let byNight: Sinks;
    let webhookOnly: Sinks;

    /** Lists the notifications still outstanding for a job. */
    const listMissing = (
      sinks: Sinks,
      job: string,
      isNight: boolean,
      receivers = RECEIVERS,
    ): string[] =>
      receivers.flatMap((to) => {
        const known = listReceived(sinks, job, to);
        return listExpected(job, to, isNight)
          .filter((message) => !known.includes(message))
          .map((message) => `${to}: ${message}`);
      });

    beforeAll(async () => {
      byDay = resources.use(await Sinks.start());
      byNight = resources.use(await Sinks.start());
      webhookOnly = resources.use(await Sinks.start());
      const alertmanagers = [
        resources.use(await startAlertmanager(alertmanager, byDay, 'day')),
        resources.use(await startAlertmanager(alertmanager, byNight, 'night')),
        resources.use(await startAlertmanager(alertmanager, webhookOnly, 'webhook-only')),
      ];
      // Starting ten processes concurrently would exceed their startup timeouts.
      const fleets: (AlertScenario & { readonly job: string })[] = [];
      for (const [job, { start }] of Object.entries(CASES)) {
        fleets.push({ job, ...(await start(resources)) });
      }
      const targets = Object.fromEntries(
        fleets.map(({ job, targets: addresses }) => [job, addresses]),
      );
      resources.use(await startPrometheus(prometheus, targets, alertmanagers));
      await Promise.all(
        fleets.map(async ({ job, runIncident }) => {
          await runIncident?.(async (alert) => {
            await until(
              () => byDay.messages.map(({ title }) => title),
              (titles) => titles.some((title) => title.startsWith(`${job}: ${alert}`)),
              NOTIFY_MS_MAX,
              POLL_MS,
            );
          });
          await until(
            () => [
              ...listMissing(byDay, job, false),
              ...listMissing(byNight, job, true),
              ...listMissing(webhookOnly, job, false, ['webhook']),
            ],
            (messages) => messages.length === 0,
            NOTIFY_MS_MAX,
            POLL_MS,
          );
        }),
      );
    }, INCIDENTS_MS_MAX);
    afterAll(() => resources.disposeAsync());

    test.each(JOBS)('%s: notifies each receiver once and then resolves', (job) => {
      for (const to of RECEIVERS) {
        expect(listReceived(byDay, job, to), to).toEqual(listExpected(job, to, false));
        expect(listReceived(byNight, job, to), `${to} at night`).toEqual(
          listExpected(job, to, true),
        );
      }
    });

    test.each(JOBS)('%s: notifies a plain webhook that is the only integration', (job) => {
      expect(listReceived(webhookOnly, job, 'webhook')).toEqual(
        listExpected(job, 'webhook', false),
      );
    });

    test('links each notification to an existing runbook', () => {
      const runbooks = readRunbooks();
      const firing = byDay.messages.filter(({ title }) => !title.startsWith('Resolved: '));
      expect(firing.length).toBeGreaterThan(10);
      for (const { to, title, text } of firing) {
        const [, anchor = ''] = /runbooks\.md#([\w-]+)/.exec(text) ?? [];
        expect(runbooks.has(anchor), `${to}: ${title}: ${anchor}`).toBe(true);
      }
    });
  });
});
