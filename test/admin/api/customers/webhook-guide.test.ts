/** Runs the webhook handler of docs/guides/customer-limits.md against a model of a billing system. */
// @module-tag slow
import { compileFunction } from 'node:vm';
import { expect, test } from 'vitest';
import { changeRecord } from '../../../../src/customers/records/change-record.ts';
import type { CustomerChange } from '../../../../src/customers/records/customer-change.ts';
import { EMPTY_RECORD } from '../../../../src/customers/records/customer-record.ts';
import { resolveRecord } from '../../../../src/customers/records/record-timeline.ts';
import { startOwnRedis } from '../../../support/admin-replica.ts';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { parseTestDescriptors } from '../../../support/limits-text.ts';
import { compileDomain } from '../../../support/rules.ts';
import { startShop } from './support.ts';

const LIMITS = `domain: shop
descriptors:
  - key: customer
    rate_limit: { name: monthly, unit: month, starts_on: 1, requests_per_unit: 1, plans: { basic: 2, pro: 3 } }
`;
const EVENTS_MAX = 4;
const PERIOD_MS = 30 * 86_400_000;

interface Subscription {
  /** The time of the latest event. */
  readonly at: number;
  readonly periodEnd: number;
  readonly paid: string;
  readonly isTrial: boolean;
  /** The plan that the customer has chosen for the next period. A cancellation hides it. */
  readonly chosen: string;
  readonly isCanceled: boolean;
}

const findNextPlan = ({ chosen, isCanceled }: Subscription): string => (isCanceled ? '' : chosen);

/** Returns what each event changes, or false if it cannot happen. */
const EVENTS: Record<string, (state: Subscription) => Partial<Subscription> | false> = {
  trial: ({ isTrial, paid }) => !isTrial && paid !== 'pro' && { isTrial: true },
  endTrial: (state) => state.isTrial && { isTrial: false, paid: findNextPlan(state) },
  chooseBasic: ({ chosen }) => chosen !== 'basic' && { chosen: 'basic', isCanceled: false },
  upgrade: ({ paid }) =>
    paid !== 'pro' && { paid: 'pro', chosen: 'pro', isTrial: false, isCanceled: false },
  cancel: ({ chosen, isCanceled }) => chosen !== '' && !isCanceled && { isCanceled: true },
  undo: ({ isCanceled }) => isCanceled && { isCanceled: false },
  renew: (state) => ({
    at: state.periodEnd,
    periodEnd: state.periodEnd + PERIOD_MS,
    paid: findNextPlan(state),
    chosen: findNextPlan(state),
    isTrial: false,
    isCanceled: false,
  }),
};

interface BillingEvent {
  readonly name: string;
  readonly state: Subscription;
}

function* listHistories(state: Subscription, past: BillingEvent[] = []): Generator<BillingEvent[]> {
  if (past.length > 0) yield past;
  if (past.length === EVENTS_MAX) return;
  for (const [name, apply] of Object.entries(EVENTS)) {
    const change = apply(state);
    const next = { ...state, at: state.at + 1000, ...change };
    if (change) yield* listHistories(next, [...past, { name, state: next }]);
  }
}

function permute<Item>(items: readonly Item[]): Item[][] {
  if (items.length <= 1) return [[...items]];
  return items.flatMap((item, index) =>
    permute(items.toSpliced(index, 1)).map((rest) => [item, ...rest]),
  );
}

function createSubscription(at: number, periodEnd: number): Subscription {
  return { at, periodEnd, paid: '', isTrial: false, chosen: '', isCanceled: false };
}

type Update = (request: { eventTime: string; change: CustomerChange }) => unknown;
const createHandler = compileFunction(
  `return ${readCodeBlock('guides/customer-limits.md', 'onSubscriptionEvent')}`,
  ['updateCustomer'],
) as (update: Update) => (event: object) => Promise<void>;

function buildPayload(customer: string, state: Subscription): object {
  const end = new Date(state.periodEnd).toISOString();
  const next = findNextPlan(state);
  return {
    customer,
    eventTime: new Date(state.at).toISOString(),
    plan: state.paid,
    trial: state.isTrial ? { plan: 'pro', end } : undefined,
    next: next === state.paid ? undefined : { plan: next, start: end },
  };
}

const RULES = compileDomain('shop', parseTestDescriptors(LIMITS)).rules;

/** Delivers each event when it happens, or just after a newer one. Returns the plans before and after the period ends. */
async function deliver(events: readonly BillingEvent[], periodEnd: number): Promise<string[]> {
  let [record, now] = [EMPTY_RECORD, 0];
  const history: { eventAtMs: number; fields: string[] }[] = [];
  const handle = createHandler(({ eventTime, change }) => {
    const eventAtMs = Date.parse(eventTime);
    now = Math.max(now, eventAtMs);
    const newer = history.flatMap((entry) => (entry.eventAtMs > eventAtMs ? entry.fields : []));
    const result = changeRecord(record, change, { rules: RULES, now, eventAtMs, newer });
    record = result.record;
    history.push({ eventAtMs, fields: result.fields });
  });
  for (const { state } of events) await handle(buildPayload('acme', state));
  return [now, periodEnd].map((time) => resolveRecord(record, time).plan);
}

test('every history of up to four events gives the right plans, in every order of delivery', async () => {
  const start = createSubscription(Date.parse('2027-02-01'), Date.parse('2027-03-01'));
  const wrong: string[] = [];
  let deliveries = 0;
  for (const history of listHistories(start)) {
    const { state } = history.at(-1) as BillingEvent;
    const expected = [state.isTrial ? 'pro' : state.paid, findNextPlan(state)];
    for (const order of permute(history)) {
      deliveries += 1;
      // The billing system also repeats the first delivery.
      const plans = await deliver([...order, order[0] as BillingEvent], state.periodEnd);
      if (plans.join() !== expected.join())
        wrong.push(`${order.map((event) => `${history.indexOf(event)} ${event.name}`)}: ${plans}`);
    }
  }
  expect([deliveries, wrong.slice(0, 10)]).toEqual([4720, []]);
});

test.each([
  ['trial,chooseBasic,cancel,undo', /^plan pro until \S+, plan basic from /],
  ['upgrade,chooseBasic,cancel,undo', /^plan pro, plan basic from /],
])(
  '%s keeps the paid plan and a top-up at a replica, in order or reversed',
  async (names, summary) => {
    const { port: redisPort } = await startOwnRedis();
    const shop = await startShop({ redisPort, files: { 'shop.yaml': LIMITS } });
    const handle = createHandler(async (request) => {
      expect((await shop.call('UpdateCustomer', request)).code).toBeUndefined();
    });
    const start = createSubscription(Date.now() - 60_000, Date.parse('2099-03-01'));
    const history = [...listHistories(start)].find(
      (events) => events.map(({ name }) => name).join() === names,
    ) as BillingEvent[];
    for (const [index, order] of [history, history.toReversed()].entries()) {
      const descriptor = `customer=${index}`;
      const change = { limits: [{ name: 'monthly', amount: '+5' }], until: '2099-01-01' };
      const topUp = {
        domain: 'shop',
        descriptor,
        change,
        requestId: 'paid',
        by: 'ann',
        reason: 'paid',
      };
      await shop.call('UpdateCustomer', topUp);
      for (const { state } of order) await handle(buildPayload(String(index), state));
      const reply = await shop.get(descriptor);
      for (const part of [summary, /monthly=\+5 until/])
        expect(reply).toMatchObject({ customer: { summary: expect.stringMatching(part) } });
    }
  },
);
