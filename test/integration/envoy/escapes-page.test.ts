/** Reproduces each bypass in docs/reference/bypasses.md behind a real Envoy and checks its documented signal. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WEIR_METRICS } from '../../../src/telemetry/metric-table.ts';
import { REFERENCE_METRICS } from '../../../src/telemetry/reference-metrics.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import type { EdgeName } from './escapes-page/edges.ts';
import { type BypassFixture, startBypassFixture } from './escapes-page/fixture.ts';
import { PAGE, type Row, readAlert, readRows } from './escapes-page/page.ts';
import { computeIncrease, findMismatch, readAll } from './escapes-page/readings.ts';
import { SCENARIOS, type Scenario } from './escapes-page/scenarios.ts';

const START_MS_MAX = 180_000;
const SCENARIO_MS_MAX = 120_000;
const OVER_LIMIT = [200, 200, 200, 429];

const rank = ({ way }: Row): number => (SCENARIOS[way]?.runsLast === true ? 1 : 0);
const rows = readRows().toSorted((a, b) => rank(a) - rank(b));

test('has exactly one scenario for each row of the page', () => {
  expect(rows.length).toBeGreaterThan(20);
  expect(Object.keys(SCENARIOS).toSorted()).toEqual(rows.map(({ way }) => way).toSorted());
});

test('names only Weir metrics that exist', () => {
  const known = new Set<string>([...WEIR_METRICS, ...REFERENCE_METRICS].map(({ name }) => name));
  const named = PAGE.match(/\b(weir|ratelimit_service)_[\w<>]+/g) ?? [];
  expect(named.length).toBeGreaterThan(20);
  expect(named.filter((name) => !known.has(name))).toEqual([]);
});

async function collectStatuses(
  fixture: BypassFixture,
  edge: EdgeName,
  user: string,
): Promise<number[]> {
  const seen: number[] = [];
  for (const _ of OVER_LIMIT) seen.push(await fixture.get(edge, user));
  return seen;
}

async function useUp(fixture: BypassFixture, scenario: Scenario, user: string): Promise<void> {
  if (scenario.usedUpAt === null) return;
  if (scenario.useUp !== undefined) await scenario.useUp(fixture, user);
  else
    expect(await collectStatuses(fixture, scenario.usedUpAt ?? scenario.edge, user)).toEqual(
      OVER_LIMIT,
    );
}

async function runScenario(
  fixture: BypassFixture,
  { passes, claims, isInAlert }: Row,
  scenario: Scenario,
  user: string,
) {
  await useUp(fixture, scenario, user);
  const before = await readAll(fixture);
  await scenario.begin?.(fixture, user);
  const status = passes ? 200 : 429;
  if (scenario.usedUpAt === null) {
    expect(await collectStatuses(fixture, scenario.edge, user)).toEqual(
      OVER_LIMIT.map(() => status),
    );
  } else {
    const alias = scenario.alias === undefined ? user : scenario.alias(user);
    expect(await fixture.get(scenario.edge, alias)).toBe(status);
  }
  await scenario.answered?.(fixture);
  const after = await readAll(fixture);
  expect(claims.length).toBeGreaterThan(0);
  expect(claims.map((claim) => findMismatch(claim, scenario.edge, [before, after]))).toEqual(
    claims.map(() => null),
  );
  expect(computeIncrease(readAlert(), before, after) > 0).toBe(passes && isInAlert);
}

describeWithEnvoy('a user who is over the limit', (envoyPath) => {
  let fixture: BypassFixture;
  beforeAll(async () => {
    fixture = await startBypassFixture(envoyPath);
  }, START_MS_MAX);
  afterAll(() => fixture[Symbol.asyncDispose]());

  describe('gets the documented result', () => {
    test.each(rows.map((row, index) => ({ ...row, user: `user${index}x` })))(
      '$way',
      async ({ user, ...row }) => {
        const scenario = SCENARIOS[row.way] as Scenario;
        try {
          await runScenario(fixture, row, scenario, user);
        } finally {
          await scenario.end?.(fixture);
        }
      },
      SCENARIO_MS_MAX,
    );
  });
});
