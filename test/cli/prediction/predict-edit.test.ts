/** Observes an in-memory server on a simulated clock, and checks `--max-rejected 10%` without a history. */
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { timestampFromMs } from '@bufbuild/protobuf/wkt';
import { expect, test } from 'vitest';
import { ChangedRules } from '../../../src/check/limits/prediction/changed-rules.ts';
import { ApiError, NoResponseError } from '../../../src/cli/errors.ts';
import { observeTraffic } from '../../../src/cli/prediction/observe-traffic.ts';
import { observeEdit, type Server } from '../../../src/cli/prediction/predict-edit.ts';
import { checkMaxRejected, formatPrediction } from '../../../src/cli/prediction/report.ts';
import {
  ListOverridesResponseSchema,
  type OverrideSchema,
} from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { ListCustomersResponseSchema } from '../../../src/gen/weir/admin/v1/customer_pb.ts';
import {
  type TailRequestsResponse,
  TailRequestsResponseSchema,
} from '../../../src/gen/weir/admin/v1/traffic_pb.ts';
import { limits, parseEdit, rule } from '../../check/limits/prediction/short-limits.ts';

interface Setup {
  /** The requests per second of `user=0`, `user=1` and so on. */
  readonly rates?: readonly number[];
  /** Further fields of each sampled descriptor. */
  readonly sent?: object;
  readonly lateMs?: number;
  readonly page?: Partial<Omit<TailRequestsResponse, '$typeName' | '$unknown'>>;
  /** The requests that each poll drops, for each listener in turn. */
  readonly dropped?: readonly number[];
  readonly override?: MessageInitShape<typeof OverrideSchema>;
  readonly blocked?: string;
  readonly tailError?: Error;
  readonly customerError?: Error;
  readonly isCurrent?: boolean;
}

/** Each poll takes a second, and returns that second's requests. */
function createServer(setup: Setup): Server {
  const { rates = [2], lateMs = 0, dropped = [], override, blocked = '' } = setup;
  const listeners = new Set<string | undefined>();
  let now = 0;
  const toGroup = (length: number, user: number) => {
    const [hash, kind, family] = [String(user), 'request', 'users'];
    const entries = [{ key: 'user', value: hash }];
    const descriptors = [{ entries, hash, kind, family, ...setup.sent }];
    const offsetsMs = Array.from({ length }, (_, n) => n);
    return { domain: 'shop', descriptors, offsetsMs, at: timestampFromMs(now - lateMs) };
  };
  return {
    sleep: async () => void (now += 1000),
    report: () => {},
    tailRequests: async ({ listener, domains }) => {
      if (setup.tailError) throw setup.tailError;
      const leftOut = dropped[listeners.add(listener).size - 1] ?? 0;
      const groups = domains?.includes('shop') ? rates.map(toGroup) : [];
      const page = { now: timestampFromMs(now), groups, leftOut, ...setup.page };
      return create(TailRequestsResponseSchema, page);
    },
    listOverrides: async ({ domain }) =>
      create(ListOverridesResponseSchema, { overrides: override && domain ? [override] : [] }),
    listCustomers: async ({ domain = '' }) => {
      if (setup.customerError) throw setup.customerError;
      const customers = [{ descriptor: blocked, blocked: domain === 'shop' }];
      return create(ListCustomersResponseSchema, { customers });
    },
  };
}

function observe(edit: string, setup: Setup, durationMs: number | null) {
  const isCurrent = async () => setup.isCurrent ?? true;
  return observeEdit({ changed: parseEdit(edit), isCurrent, durationMs }, createServer(setup));
}

const [CUT, HARM, RAISE] = ['9/s -> 2/s', '9/s -> 1/s', '1/s -> 9/s'];
const SILENT = { page: { silentReplicas: ['weir-3'] } };
const REFUSED = { tailError: new ApiError('unknown', 'hidden') };
const failing = (code: string) => ({ customerError: new ApiError(code, 'no Redis') });
const set = (effect: NonNullable<NonNullable<Setup['override']>['effect']>, target = {}) => ({
  override: { target: { domain: 'shop', rule: 'user', ...target }, effect },
});
const FIRST = { rule: '', entries: [{ key: 'user', value: '0' }] };
const NESTED = `-> customer_key: user; { key: user, descriptors: [${rule(60, 'key: path')}] }`;
const PATH = { entries: [...FIRST.entries, { key: 'path', value: '/' }] };
const SLOW = { requestsPerUnit: 1, unit: 1, unitMultiplier: 2 };
const LIMITED = set({ case: 'limit', value: '1/second' }, FIRST);

test.each<[string, string, Setup, number, string]>([
  ['a complete sample', CUT, {}, 0, 'from 2 s of traffic:'],
  ['a silent replica', CUT, SILENT, 2, 'incomplete: weir-3 sent no sample'],
  ['a silent replica and a raise', RAISE, SILENT, 0, 'weir-3 sent no sample'],
  ['a silent replica and visible harm', HARM, SILENT, 1, 'weir-3 sent no sample'],
  ["the server's own gap", CUT, { page: { gaps: ['no relay'] } }, 2, 'incomplete: no relay'],
  ['a load balancer', CUT, { page: { isNewListener: true } }, 2, 'must name a single replica'],
  ['a clock that is ahead', CUT, { lateMs: -5001 }, 2, "a replica's clock is wrong"],
  ['a slightly late sample', CUT, { lateMs: 1000 }, 0, 'user 2 0% 0%'],
  ['a sampled fleet', CUT, { dropped: [2] }, 0, 'traffic, and 1 in 4 clients of the busiest'],
  ['a lasting loss', CUT, { dropped: [2, 2, 2, 2] }, 2, 'dropped 50% of the sample'],
  ['SHADOW_MODE', HARM, { page: { isShadowMode: true } }, 1, 'SHADOW_MODE is set'],
  ['a cost', CUT, { sent: { hitsAddend: 2 } }, 1, 'user 2 0% 50%'],
  ['a supplied limit', CUT, { sent: { limit: { requestsPerUnit: 1, unit: 1 } } }, 0, '50% 50%'],
  ['a supplied limit for 2 s', CUT, { sent: { limit: SLOW } }, 0, '75% 75%'],
  ['a scaled limit', HARM, set({ case: 'scale', value: 2 }), 2, 'user 2 0% 0%'],
  ['a forced mode', HARM, set({ case: 'mode', value: 'closed' }), 2, 'user 2 100% 100%'],
  ["one client's limit", CUT, { rates: [2, 2], ...LIMITED }, 0, 'user 4 25% 25%'],
  ['a blocked customer', CUT, { rates: [2, 2], blocked: 'user=0' }, 0, 'user 4 50% 50%'],
  ['a customer key', NESTED, { sent: PATH, blocked: 'user=0' }, 1, 'path 2 0% 100%'],
  ['a server without customers', CUT, failing('failed_precondition'), 0, 'user 2 0% 0%'],
  ['unreadable customers', CUT, failing('unavailable'), 2, 'limits are not applied: no Redis'],
  ['a reload that may turn a raise into a cut', RAISE, { isCurrent: false }, 2, 'limits changed'],
  ['a refusal', CUT, REFUSED, 2, 'No prediction: hidden'],
  ['a refusal and a raise', RAISE, REFUSED, 0, 'No prediction: hidden'],
])('%s', async (_, edit, setup, expectedCode, expected) => {
  const prediction = await observe(edit, setup, 2000);
  const history = {
    limits: [],
    gaps: [],
    error: null,
    settled: [],
    unsettled: [],
    isConclusive: edit === RAISE,
  };
  const text = prediction && formatPrediction(prediction).join().replaceAll(/ +/g, ' ');
  const { code } = checkMaxRejected(history, prediction, 0.1);
  expect([code, text]).toEqual([expectedCode, expect.stringContaining(expected)]);
  expect(prediction?.clients.countUnknown).toEqual([]);
  expect(prediction?.isShadowMode).toBe(setup.page?.isShadowMode === true);
  expect(prediction?.isOnlyLoosened).toBe(edit === RAISE && setup.isCurrent !== false);
});

test.each([
  ['below what is used', 12_000, 10_000, 1],
  ['that rejects nobody yet', 12_000, 90_000, 0],
  ['that is used up already', 100_000, 10_000, 0],
])('a cut of a monthly quota %s', async (_, used, requests, expectedCode) => {
  const sent = { counts: [{ rule: 'user', used, resetMs: 25 * 86_400_000 }] };
  const prediction = await observe(`100000/month -> ${requests}/month`, { sent }, 10_000);
  const history = {
    limits: [],
    gaps: [],
    error: null,
    settled: [],
    unsettled: [],
    isConclusive: false,
  };
  expect(checkMaxRejected(history, prediction, 0.2).code).toBe(expectedCode);
});

test.each([
  ['exact', []],
  ['reference', ['shop user=0']],
] as const)(
  'a limit in front of a spent quota, with the %s key format',
  async (keyFormat, wouldPass) => {
    const quota = '{ name: quota, unit: month, requests_per_unit: 3000 }';
    const compile = (list: string) =>
      new Map(
        [...limits(`{ key: user, rate_limits: [${list}] }`)].map(([name, domain]) => [
          name,
          { ...domain, keyFormat },
        ]),
      );
    const [old, next] = [
      compile(quota),
      compile(`{ name: burst, unit: second, requests_per_unit: 9 }, ${quota}`),
    ];
    const changed = new ChangedRules({ old, next });
    const sent = { counts: [{ rule: 'user', used: 3000, resetMs: 25 * 86_400_000 }] };
    const edit = { changed, isCurrent: async () => true, durationMs: 2000 };
    const prediction = await observeEdit(edit, createServer({ sent }));
    expect(prediction?.clients.wouldPass).toEqual(wouldPass);
  },
);

test('a server that stops ends the command', async () => {
  const error = new NoResponseError('no response');
  await expect(observe(CUT, { tailError: error }, 1000)).rejects.toBe(error);
  await expect(observe(CUT, { customerError: error }, 1000)).rejects.toBe(error);
});

test.each([
  ['short windows', '9/s -> 5/s block_for: 10s', null, 10],
  ['a longer lockout', '9/s -> 5/s block_for: 11s', null, 60],
  ['a longer window in either version', '9/m -> 5/s', null, 60],
  ['a longer window in one of the rules', '9/s -> 5/s; ip 5/m', null, 60],
  [
    'a longer window that is no longer lifted',
    'ip 5/m; { key: a, exempt: true } -> ip 5/m',
    null,
    60,
  ],
  ['a longer window that is newly lifted', 'ip 5/m -> ip 5/m; { key: a, exempt: true }', null, 10],
  ['--for 0', CUT, 0, undefined],
  ['no change', '9/s -> 9/s', null, undefined],
])('the length of the observation for %s', async (_, edit, durationMs, seconds) => {
  expect((await observe(edit, { rates: [] }, durationMs))?.observedSeconds).toBe(seconds);
});

const repeat = (length: number, rate: number) => Array.from({ length }, () => rate);

/** The last number counts the clients that stand only for themselves. */
test.each<[string, number[], number[], number, number]>([
  ['a loss of 2%', repeat(49, 1), [1], 1, 49],
  ['a loss of 3%', repeat(32, 1), [1], 3, 0],
  ['a loss of 75%', repeat(21, 1), [63], 8, 0],
  ['further losses', repeat(21, 1), [21, 1, 1, 1], 16, 0],
  ['a small family', repeat(20, 1), [20], 4, 20],
  ['clients with 5 requests', [4, 5, 9, ...repeat(18, 1)], [36], 4, 2],
  ['clients with 1% of the requests', [5, 6, 571, ...repeat(18, 1)], [600], 4, 2],
  ['too many heavy clients', [...repeat(41, 5), 9], [214], 4, 40],
])('sampling after %s', async (_, rates, dropped, expectedOneIn, whole) => {
  const server = createServer({ rates, dropped });
  const options = { ...server, domains: ['shop'], durationMs: 1000 };
  const { oneIn, traffic } = await observeTraffic(server, options);
  const busiest = traffic.clients.toSorted((a, b) => b.requests - a.requests);
  const weights = [...repeat(whole, 1), ...repeat(rates.length - whole, oneIn)];
  expect(oneIn).toBe(expectedOneIn);
  expect(busiest.map(({ descriptor }) => descriptor.weight)).toEqual(weights);
});

test.each<[string, Setup, number]>([
  ['a sample that is 5 s late', { lateMs: 5000 }, 9000],
  ['a last attempt that loses 2%', { rates: [49], dropped: [9, 9, 9, 1] }, 9000],
  ['300,000 calls in 4 polls', { rates: [75_000] }, 3000],
  ['more calls than that', { rates: [75_001] }, 2000],
])('%s leaves no gap in an observation of up to 9 s', async (_, setup, expectedMs) => {
  const server = createServer(setup);
  const options = { ...server, domains: ['shop'], durationMs: 9000 };
  const { gaps, traffic } = await observeTraffic(server, options);
  expect([gaps, traffic.durationMs]).toEqual([[], expectedMs]);
});

test('counts down to the end, and keeps the time of each request', async () => {
  const [server, shown] = [createServer({}), [] as string[]];
  const report = (text: string) => void shown.push(text);
  const options = { ...server, report, domains: ['shop'], durationMs: 2000 };
  const { traffic } = await observeTraffic(server, options);
  expect(traffic.requests.map(({ atMs }) => atMs)).toEqual([0, 1, 1000, 1001]);
  expect(shown).toEqual([6, 5, 4, 3, 2, 1].map((left) => `observing traffic: ${left} s left`));
});
