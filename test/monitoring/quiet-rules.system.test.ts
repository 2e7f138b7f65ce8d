/** Evaluates WeirRuleQuiet on deployments whose limits all stop counting, with and without an exemption as the cause. */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../support/programs.ts';
import { type Check, evaluate, everFired, GROUPS } from './promtool.ts';

/** The rates per second before and after the onset. */
type Rates = readonly [before: number, after: number];

interface Deployment {
  /** The hits of the rule `user`. The default is [40, 0]. */
  readonly hits?: Rates;
  readonly ok: Rates;
  /** The rates of further series. */
  readonly others?: Readonly<Record<string, Rates>>;
  readonly mode?: 'open';
  /** The rule was also quiet this many hours before the onset. */
  readonly quietHoursAgo?: number;
}

const STEP_MINUTES = 5;
const DEGRADED = 'weir_answers_total{answer="ok",degraded="true"';
const REJECTED = 'weir_answers_total{answer="over_limit",degraded="false"';
const formatHits = (domain: string, rule: string, outcome = 'within'): string =>
  `weir_rule_hits_total{domain="${domain}",rule="${rule}",outcome="${outcome}"`;

const TICKETS: Readonly<Record<string, Deployment>> = {
  'everyone is exempt': { ok: [41, 41] },
  'everyone is exempt, and fewer call': { ok: [41, 30] },
  'only a ban still counts': {
    ok: [41, 41],
    others: { [formatHits('shop', 'ban', 'over')]: [2, 2], [REJECTED]: [2, 2] },
  },
  'replaces leaves a concurrency limit': {
    ok: [41, 41],
    others: { [formatHits('shop', 'slots')]: [5, 5] },
  },
};

const NO_TICKETS: Readonly<Record<string, Deployment>> = {
  'users leave beside a little exempt traffic': { ok: [41, 1] },
  'users leave beside much exempt traffic': { ok: [140, 100] },
  'users with large costs leave': { hits: [4000, 0], ok: [41, 1] },
  'one domain goes quiet beside another': {
    ok: [440, 440],
    others: { [formatHits('blog', 'reader')]: [400, 440] },
  },
  'the domain is open': { ok: [41, 41], mode: 'open' },
  'Redis is down': { ok: [140, 100], others: { [DEGRADED]: [0, 40] } },
};

function buildScrapes(
  deployments: Readonly<Record<string, Deployment>>,
  onset: number,
): Map<string, number>[] {
  const scrapes = Array.from({ length: (onset + 60) / STEP_MINUTES + 1 }, () => new Map());
  for (const [namespace, deployment] of Object.entries(deployments)) {
    const { hits = [40, 0], ok, others, mode = 'enforced', quietHoursAgo = 0 } = deployment;
    const labels = `job="weir",namespace="${namespace}"`;
    const counters: Record<string, Rates> = {
      [formatHits('shop', 'user')]: hits,
      'weir_answers_total{answer="ok",degraded="false"': ok,
      ...others,
    };
    const earlier = onset - 60 * quietHoursAgo;
    for (const [series, [before, after]] of Object.entries(counters)) {
      let total = 0;
      for (const [step, scrape] of scrapes.entries()) {
        const minute = step * STEP_MINUTES;
        const isAfter = minute >= onset || (minute >= earlier && minute < earlier + 60);
        scrape.set(`${series},${labels}}`, total);
        scrape.set(`weir_rule_limit{${labels},domain="shop",rule="user",mode="${mode}"}`, 1);
        total += (isAfter ? after : before) * 60 * STEP_MINUTES;
      }
    }
  }
  return scrapes;
}

async function expectTickets(
  tickets: Readonly<Record<string, Deployment>>,
  others: Readonly<Record<string, Deployment>>,
  onset: number,
): Promise<void> {
  const expected = Object.keys(tickets).map((name) => `namespace="${name}"`);
  const checks: Check[] = [
    [onset + 15, 'group by (namespace) (ALERTS)', ...expected],
    [onset + 60, 'group by (namespace) (ALERTS)', ...expected],
    [onset + 60, everFired('namespace').replace('[1d]', '[2h]'), ...expected],
  ];
  const { rules = [] } = GROUPS.find(({ name }) => name === 'weir-quiet-rules') ?? {};
  const seconds = 60 * STEP_MINUTES;
  const options = {
    groups: [{ name: 'quiet', rules }],
    scrapeSeconds: seconds,
    evaluationSeconds: seconds,
  };
  expect(await evaluate(buildScrapes({ ...tickets, ...others }, onset), checks, options)).toBe('');
}

describeWithPrometheus('with promtool', () => {
  test('calls that no limit counts open a ticket, and traffic that ends does not', () =>
    expectTickets(TICKETS, NO_TICKETS, 60));

  test('a rule that was also quiet yesterday or last week opens no ticket', () =>
    expectTickets(
      { 'quiet three days ago': { ok: [41, 41], quietHoursAgo: 72 } },
      {
        'quiet yesterday': { ok: [41, 41], quietHoursAgo: 24 },
        'quiet last week': { ok: [41, 41], quietHoursAgo: 168 },
      },
      170 * 60,
    ));
});
