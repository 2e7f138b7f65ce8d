import { expect, test, vi } from 'vitest';
import { TrafficHistory } from '../../../src/admin/judge/traffic-history.ts';
import {
  ProblemMonitor,
  type ProblemMonitorDependencies,
} from '../../../src/admin/problems/problem-monitor.ts';
import type { Diagnosis } from '../../../src/admin/replica/replica.ts';
import type { ProblemSource, ServiceProblem } from '../../../src/core/problem-kinds.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import {
  createWorld,
  expectLines,
  formatProblem,
  OPEN,
  type Row,
  refuse,
  type Setup,
  scale,
  times,
} from './fixtures.ts';

/** The replica's state at a poll. Polls are 40 s apart. */
interface Poll extends Partial<Diagnosis> {
  readonly whyNotReady?: string;
  readonly limitsProblem?: string;
  readonly messages?: string[];
  readonly totals?: [degraded: number, requests: number];
  readonly fails?: true;
}

function start(setup: Setup = {}) {
  const [world, { logger, lines }] = [createWorld(setup), createTestLogger()];
  const sources: ProblemSource[] = [];
  const telemetry = { addProblemSource: (source: ProblemSource) => sources.push(source) };
  const [replica, health] = [{}, {}];
  const [traffic, replication] = [new TrafficHistory(world), { health }];
  const deps = { ...world, telemetry, replica, replication, logger, traffic, listEdits: () => [] };
  const monitor = new ProblemMonitor(deps as unknown as ProblemMonitorDependencies);
  const poll = ({
    whyNotReady = null,
    messages = [],
    totals = [0, 0],
    ...rest
  }: Omit<Poll, 'whyNotReady'> & { whyNotReady?: string | null }) => {
    world.clock.now += 40_000;
    const problems = sources.flatMap((source) => source());
    const diagnosis = {
      problems,
      unmatched: [],
      traffic: [],
      watched: [],
      missingKeys: [],
      calls: [],
      ...rest,
    };
    const diagnose = rest.fails ? refuse : async () => diagnosis;
    Object.assign(replica, { diagnose, whyNotReady: () => whyNotReady });
    Object.assign(telemetry, { totals: { degraded: totals[0], requests: totals[1] } });
    Object.assign(world.ruleSource, { problem: rest.limitsProblem });
    Object.assign(health, { messages });
    return monitor.poll();
  };
  return { monitor, poll, lines };
}

const lost = (domain: string): ServiceProblem => ({ kind: 'limit_lost', domain, text: 'lost' });
const LOST = { problems: [lost('shop')] };
const TWENTY_TWO = { problems: times(22, (n) => lost(`d${31 - n}`)) };
const UNMATCHED = times(6, (n) => ({ domain: n < 5 ? 'shop' : 'blog', keys: [`k${n}`], ageMs: n }));

test.each<Row<Poll[]>>([
  ['nothing wrong', [{}]],
  ['a problem that has ended', [LOST, {}]],
  ['two problems of one kind', [{ problems: times(2, lost('shop')) }], /^limit_lost shop/],
  ['a note', [{ problems: [{ kind: 'second_call_awaited', text: '' }] }]],
  ['22 affected domains', [TWENTY_TWO], ...times(20, /^limit_lost d[12]/), /^limit_lost: more/],
  ['no readiness', [{ whyNotReady: 'loading' }], /^not_ready: this replica .*loading$/],
  ['a shutdown', [LOST, { isDraining: true, whyNotReady: 'closing' }], /^limit_lost/],
  ['invalid limits', [{ limitsProblem: 'line 3' }], /^invalid_limits: .*line 3$/],
  ['records at risk', [{ messages: ['behind'] }], /^replication: this replica: behind$/],
  ['1% fallback in a minute', [{ totals: [2, 100] }, { totals: [2, 200] }], /^fallback: .* 1% /],
  ['one stray timeout', [{ totals: [1, 5] }]],
  ['less fallback', [{ totals: [2, 100] }, { totals: [2, 201] }]],
  ['earlier fallback', times(3, { totals: [9, 9] })],
  ['more unknown keys than status shows', [{ unmatched: UNMATCHED }], /keys blog/, /keys shop/],
])('the gauge of a replica with %s', async (_, polls, ...expected) => {
  const { monitor, poll } = start();
  for (const state of polls) await poll(state);
  expectLines([...monitor.problems].map(formatProblem), expected);
});

test('the gauge includes forced modes and leftover overrides', async () => {
  const { monitor, poll } = start({ overrides: [OPEN, scale(2, 'gone')] });
  for (const state of [{}, {}]) await poll(state);
  expectLines([...monitor.problems].map(formatProblem), [/^leftover_override/, /^mode_override/]);
});

test('the log has each start, end and failure once, and polls do not overlap', async () => {
  const { monitor, poll, lines } = start();
  const found = { problems: [{ ...lost('shop'), commands: ['a', 'b'] }] };
  for (const state of [found, found, { fails: true } as const, {}]) await poll(state);
  const update = vi.spyOn(monitor.limits, 'update');
  await Promise.all([poll({}), poll({})]);
  expect(update).toHaveBeenCalledOnce();
  expectLines(lines, [
    /problem started.*limit_lost.*shop.*lost.*a && b.*docs\/runbooks.md#lost-limit/,
    /cannot check for problems.*refused/,
    /problem ended.*limit_lost.*shop/,
  ]);
});
