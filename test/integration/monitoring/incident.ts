/** Puts the real fleet behind Envoy, records it before and during an incident, and checks the alerts and panels. */
import { expect } from 'vitest';
import { PROBLEM_KINDS, type ProblemKind } from '../../../src/core/problem-kinds.ts';
import { UNRELATED_TO_DELAYS } from '../../monitoring/delay-alerts.ts';
import { type Check, everFired, queryPanel } from '../../monitoring/promtool.ts';
import {
  type EnvoyOptions,
  type FleetOptions,
  type RealFleet,
  startFleet,
} from '../../monitoring/real-fleet.ts';
import { expectTiming } from '../../support/timing.ts';
import { EVENT_MS_MAX, until } from '../../support/waiting.ts';

/** Sends one request for each of 40 clients, who are named in this header. */
type Send = (header?: string) => Promise<unknown>;

export interface Incident extends FleetOptions {
  readonly envoy?: EnvoyOptions;
  readonly begin?: (fleet: RealFleet) => Promise<unknown>;
  /** One minute's worth of requests during the incident. */
  readonly traffic?: (send: Send, fleet: RealFleet) => Promise<unknown>;
  /** How long the incident lasts, after 5 healthy minutes. Defaults to 20. */
  readonly minutes?: number;
  /** Every alert that fires at any time. */
  readonly alerts: readonly string[];
  /** Whether a busy machine can add problems, and alerts about delays. Those fail as a timing assertion. */
  readonly isTimed?: boolean;
  /** What the log and the panel Problems report. */
  readonly problems?: readonly ProblemKind[];
  /** The line with this legend, or else any line, meets the condition, for a series with this label. */
  readonly panel?: readonly [title: string, condition: string, label: string, legend?: string];
}

/** Returns promtool's complaints, which are empty if the alerts and panels are as expected. */
export async function runIncident(envoyPath: string, incident: Incident): Promise<string> {
  const { traffic = (send) => send(), minutes = 20, alerts, problems = [], panel } = incident;
  await using fleet = await startFleet(incident);
  const envoy = await fleet.addEnvoy(envoyPath, incident.envoy);
  const send: Send = async (header = 'x-user') => {
    for (let n = 0; n < 40; n++) await envoy.get('/', { [header]: `u${n}` });
  };
  // The recording would repeat each replica's slow first call every minute.
  for (const _ of fleet.replicas) await envoy.get('/', { 'x-user': 'first' });
  await fleet.record(5, send);
  await incident.begin?.(fleet);
  await until(
    () => traffic(send, fleet).then(() => fleet.a.child?.output ?? ''),
    (log) => problems.every((kind) => log.includes(`msg="problem started" kind=${kind}`)),
    EVENT_MS_MAX,
    1000,
  );
  await fleet.record(minutes, () => traffic(send, fleet));
  const summaries = problems.map((kind) => `summary="${PROBLEM_KINDS[kind].summary}"`);
  const end = 5 + minutes;
  const checks: Check[] = [
    [
      end,
      everFired('alertname, namespace'),
      ...alerts.map((name) => `alertname="${name}",namespace="limits"`),
    ],
    [
      end,
      queryPanel('Problems', 'summary'),
      ...(problems.length > 0 ? summaries : ['summary="None"']),
    ],
  ];
  const shown: Check[] = panel
    ? [[end, queryPanel(panel[0], panel[2].replace(/=.*/, ''), panel[1], panel[3]), panel[2]]]
    : [];
  if (incident.isTimed !== true) return await fleet.check([...checks, ...shown]);
  const complaints = await fleet.check(checks);
  expectTiming(() => expect(complaints).toBe(''));
  const unexpected = `${UNRELATED_TO_DELAYS},alertname!~"${alerts.join('|')}"`;
  return await fleet.check([...shown, [end, everFired('alertname', unexpected)]]);
}
