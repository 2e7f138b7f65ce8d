/** Causes an incident on the real fleet, follows the runbook, and records every phase for the alert rules. */
import { expect } from 'vitest';
import type { ProblemKind } from '../../../src/core/problem-kinds.ts';
import { StallWatch } from '../../support/runner/stall-watch.ts';
import { expectUnlessStalled } from '../../support/timing.ts';
import { pause, until } from '../../support/waiting.ts';
import { UNRELATED_TO_DELAYS } from '../delay-alerts.ts';
import type { Check } from '../promtool.ts';
import type { EnvoyOptions, FleetOptions } from '../real-fleet.ts';
import type { FollowsAdvice } from './advice.ts';
import { Scene } from './scene.ts';

export type Step = (scene: Scene) => Promise<unknown>;

export interface RealFix extends FollowsAdvice {
  readonly fleet?: FleetOptions;
  readonly envoy?: EnvoyOptions;
  /** Runs before Envoy starts. */
  readonly prepare?: Step;
  readonly cause: Step;
  /** One minute's worth of requests from the incident on. Defaults to one for each client. */
  readonly traffic?: Step;
  /** Replaces `traffic` in the minutes that must page. */
  readonly incidentTraffic?: Step;
  /** What the first replica reports before the operator acts. */
  readonly problems?: readonly ProblemKind[];
  /** What the runbook says to do until the cause is repaired. */
  readonly meanwhile?: Step;
  readonly repair: Step;
  /** Alerts that start because the operator acts. */
  readonly announced?: readonly string[];
  /** How long the pages outlast the repair. */
  readonly endsWithinMinutes?: number;
}

const HEALTHY_MINUTES = 5;
/** Longer than any page's delay. */
const PHASE_MINUTES = 9;
/** The rules take rates over 5 minutes, and each group can see another group's previous result. */
const ENDS_WITHIN_MINUTES = 8;
/** A replica looks for problems every 5 s, and no event says that it has found none. */
const NEXT_POLL_MS = 5500;
/** A verdict of harm outlasts its cause by up to a minute. */
const SETTLE_MS_MAX = 120_000;
const ROUND_MS = 1000;
/** The rules recognize a new process by process_start_time_seconds, which is rounded to a second. */
const START_TIME_RESOLUTION_MS = 1000;

const UNSETTLED =
  /^(?:weir_problem\{kind="(?:mass_rejections|not_ready)"|weir_rule_edit_harm_ratio\{.*\} (?!0$)|weir_breaker_closed\{.* 0$).*/gm;

/** Counts what Envoy's clients do not see: requests without a decision, or with an approximate one. */
async function countFaults({ fleet, envoy }: Scene): Promise<number> {
  let faults = await envoy.stat('cluster.application.ratelimit.error');
  for (const { service } of fleet.replicas)
    faults += await service.metricSum('weir_answers_total', 'degraded="true"');
  return faults;
}

/** Sends a round of requests, and returns what is still wrong. */
async function listSymptoms(scene: Scene): Promise<string[]> {
  const before = await countFaults(scene);
  const failures = (await scene.send()).filter((status) => status !== 200);
  const symptoms = [...new Set(failures)].map((status) => `status ${status}`);
  if ((await countFaults(scene)) > before) symptoms.push('missing or approximate decisions');
  const pages = await Promise.all(scene.fleet.replicas.map(({ metrics }) => metrics()));
  // A voter without requests does not count, and a replica has no count until Redis has told it.
  const serving = pages.filter((page) => /^weir_answers_total\{.*\} [1-9]/m.test(page));
  for (const page of pages) symptoms.push(...(page.match(UNSETTLED) ?? []));
  if (
    serving.some(
      (page) => Number(/^weir_store_replicas (\d+)/m.exec(page)?.[1] ?? 0) < serving.length,
    )
  )
    symptoms.push('an uncounted replica');
  return symptoms;
}

const awaitService = (scene: Scene) =>
  until(
    () => listSymptoms(scene),
    ({ length }) => length === 0,
    SETTLE_MS_MAX,
    ROUND_MS,
  );

/**
 * Between a repair's edit and its `weir override clear`, a replica rightly finds a leftover override. If it learns of
 * the clear just after a poll, it needs one more poll to end the report.
 */
const awaitNoLeftover = ({ fleet }: Scene) =>
  until(
    () => Promise.all(fleet.replicas.map(({ metrics }) => metrics())),
    (pages) => pages.every((page) => !page.includes('weir_problem{kind="leftover_override"')),
    NEXT_POLL_MS,
    ROUND_MS,
  );

/** A pending alert counts, so that the recording need not outlast the longest delay. */
const listAlerts = (range: string, selector = ''): string =>
  `group by (alertname, severity, kind) (last_over_time(ALERTS{${selector}}${range}))`;

const FIRING_PAGE = 'severity="page",alertstate="firing"';

/** Checks that no alert that matches `selector` pages before the incident or at the end, or starts unannounced. */
function buildQuietChecks(fix: RealFix, pagedAt: number, end: number, selector = ''): Check[] {
  const { announced = [] } = fix;
  const since = `${end - pagedAt + 1}m`;
  const started = `${listAlerts('[1d]', selector)} unless ${listAlerts(`[1d] offset ${since}`)}`;
  return [
    [HEALTHY_MINUTES - 1, listAlerts('[1d]', `${FIRING_PAGE},${selector}`)],
    [end, listAlerts('[1m]', `severity="page",${selector}`)],
    [end, `(${started}) unless ${listAlerts('[1d]', `alertname=~"${announced.join('|')}"`)}`],
  ];
}

/**
 * Returns promtool's complaints, which are empty if the pages fire, end after the repair, and no other alert starts. With
 * `isTimed`, errors and alerts about delays are asserted here instead, because a stall of the machine can cause them.
 */
export async function runFix(
  envoyPath: string,
  fix: RealFix,
  { isTimed = false } = {},
): Promise<string> {
  const { problems = [], meanwhile, endsWithinMinutes = ENDS_WITHIN_MINUTES } = fix;
  await using scene = await Scene.start(envoyPath, fix.fleet);
  const startedAt = Date.now();
  await using stalls = isTimed ? new StallWatch() : null;
  const { fleet } = scene;
  const traffic = () => (fix.traffic ? fix.traffic(scene) : scene.send());
  await fix.prepare?.(scene);
  await scene.deployEnvoy(fix.envoy);
  await awaitService(scene);
  await fleet.record(HEALTHY_MINUTES, () => scene.send());

  await pause(Math.max(0, startedAt + START_TIME_RESOLUTION_MS - Date.now()));
  await fix.cause(scene);
  await until(
    () => traffic().then(() => fleet.a.child?.output ?? ''),
    (log) => problems.every((kind) => log.includes(`msg="problem started" kind=${kind}`)),
    SETTLE_MS_MAX,
    ROUND_MS,
  );
  await pause(NEXT_POLL_MS);
  await fleet.record(PHASE_MINUTES, () => fix.incidentTraffic?.(scene) ?? traffic());
  const pagedAt = HEALTHY_MINUTES + PHASE_MINUTES;

  if (meanwhile) {
    await meanwhile(scene);
    await traffic();
    await pause(NEXT_POLL_MS);
    await fleet.record(PHASE_MINUTES, traffic);
  }
  await fix.repair(scene);
  await awaitService(scene);
  await pause(NEXT_POLL_MS);
  await awaitNoLeftover(scene);
  await fleet.record(endsWithinMinutes + 1, traffic);

  // Allowing everything would pass the other checks too.
  expect(await scene.envoy.statuses(2, '/', { 'x-user': 'probe' })).toEqual([200, 429]);
  const end = pagedAt + (meanwhile ? PHASE_MINUTES : 0) + endsWithinMinutes;
  const paged = fix.pages.map(
    (page): Check => [pagedAt - 1, `group(ALERTS{alertname="${page}",${FIRING_PAGE}})`, ''],
  );
  const recovered: Check[] = [
    ...buildQuietChecks(fix, pagedAt, end),
    [end, 'group by (slo) (weir_slo:errors:rate5m > 0)'],
  ];
  if (stalls === null) return await fleet.check([...paged, ...recovered]);
  const { wasStalled } = stalls;
  const complaints = await fleet.check(recovered);
  expectUnlessStalled(wasStalled, () => expect(complaints).toBe(''));
  return await fleet.check([...paged, ...buildQuietChecks(fix, pagedAt, end, UNRELATED_TO_DELAYS)]);
}
