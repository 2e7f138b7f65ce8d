/** Checks how problems end and return, and the tickets for lost limits and leftover overrides. */
import { expect, test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { file, KEYS, limit, PER_KEY, reload } from './situations.ts';
import { ONSET, PAGING, type Situation, useStage } from './stage.ts';

const EVER_FIRED = 'group by (alertname, kind) (last_over_time(ALERTS{alertstate="firing"}[1d]))';

describeWithPrometheus('with promtool', () => {
  const stage = useStage();

  test('a page that ends in a lull returns days later, in new pods', async () => {
    const { problems } = await stage({
      name: 'lull',
      limits: PER_KEY,
      traffic: [{ ...KEYS, rate: (minute) => (minute < 3 || minute > 20 ? 15 : 0.1) }],
      events: {
        1: (fleet) => fleet.reload('60', '3'),
        20: (fleet) => {
          fleet.startMs += 3 * 86_400_000;
          return fleet.rollOut();
        },
      },
      minutes: [0, 22],
    });
    const findText = (minute: number) =>
      problems.find(({ seconds }) => seconds === 60 * minute)?.text;
    expect([3, 19, 22].map(findText)).toEqual([
      expect.stringMatching(/to 3\/minute at 13:01 UTC$/),
      undefined,
      expect.stringMatching(/at 13:01 UTC on 2026-03-10$/),
    ]);
  });

  test('the problem of a takeover ends when the removed limit returns', async () => {
    const { problems } = await stage({
      name: 'takeover',
      limits: file(
        `{ key: api_key, values: [a, b], ${limit(900, 'minute')} }, { key: api_key, ${limit(60, 'minute')} }`,
      ),
      traffic: [KEYS, { send: 'api_key=b', rate: 10 }],
      events: {
        1: (fleet) => fleet.reload('[a, b]', '[a, c]'),
        3: (fleet) => fleet.reload('[a, c]', '[a, b]'),
      },
      minutes: [0, 5],
    });
    const harms = problems.filter(({ kind }) => kind === 'mass_rejections');
    expect([harms[0], harms.at(-1)].map((harm) => Math.round(Number(harm?.seconds) / 60))).toEqual([
      1, 3,
    ]);
  });

  test('one customer over a daily quota opens no ticket', async () => {
    const { evaluate } = await stage({
      name: 'quota',
      limits: PER_KEY.replace('60, unit: minute', '200, unit: day'),
      traffic: [
        { ...KEYS, rate: 1 },
        { send: 'api_key=heavy', rate: 0.5 },
      ],
    });
    const ignored = 'group(weir:own_quota_rejections:rate15m > 0.4)';
    expect(
      await evaluate([
        [45, ignored, ''],
        [45, EVER_FIRED],
      ]),
    ).toBe('');
  });

  test('the page and the problem end after the repair, although bots are still rejected', async () => {
    const { problems, evaluate } = await stage({
      name: 'repair',
      limits: PER_KEY,
      traffic: [KEYS, { send: 'api_key=bot', rate: 10 }],
      events: { ...reload('60', '1'), [ONSET + 40]: (fleet) => fleet.reload(': 1,', ': 60,') },
      minutes: [ONSET, ONSET + 50],
    });
    const last = problems.findLast(({ kind }) => kind === 'mass_rejections');
    expect(last?.seconds).toBeGreaterThanOrEqual(40 * 60 - 5);
    expect(last?.seconds).toBeLessThanOrEqual(41 * 60);
    expect(
      await evaluate([
        [ONSET + 40, PAGING, 'rule="api_key"'],
        [ONSET + 46, PAGING],
      ]),
    ).toBe('');
  });

  test('an override opens a ticket once the file is corrected, and holds a later raise back', async () => {
    const { problems, evaluate } = await stage({
      name: 'remedy left behind',
      limits: PER_KEY.replace('60', '100'),
      traffic: [{ ...KEYS, clients: 3, rate: 2 }],
      events: {
        ...reload('100', '20'),
        [ONSET + 1]: (fleet) => fleet.override({ kind: 'limit', rule: 'api_key', requests: 100 }),
        [ONSET + 3]: (fleet) => fleet.reload('20', '100'),
        [ONSET + 5]: (fleet) => fleet.reload('100', '500'),
      },
    });
    const leftovers = problems.filter(({ kind }) => kind === 'leftover_override');
    expect(Math.floor((leftovers[0]?.seconds ?? 0) / 60)).toBe(3);
    expect(leftovers.at(-1)?.text).toMatch(
      /at 100\/minute instead of 500\/minute.*to 500\/minute at 13:25 UTC.*weir override clear shop api_key /,
    );
    const ticket = 'alertname="WeirProblem",kind="leftover_override"';
    expect(await evaluate([[ONSET + 25, EVER_FIRED, ticket]])).toBe('');
  });

  test('an override opens a ticket an hour after the costs are corrected, through a rollout', async () => {
    const costly = { ...KEYS, clients: 3, rate: 0.5 };
    const { problems } = await stage({
      name: 'corrected costs',
      limits: PER_KEY,
      replicas: 3,
      minutes: [0, 75],
      traffic: [
        { ...costly, cost: 40, until: 10 },
        { ...costly, from: 10 },
      ],
      events: {
        1: (fleet) => fleet.override({ kind: 'scale', rule: 'api_key', factor: 1000 }),
        30: (fleet) => fleet.rollOut(),
      },
    });
    const leftovers = problems.filter(({ kind }) => kind === 'leftover_override');
    expect(leftovers[0]?.text).toContain('at 60000/minute instead of 60/minute. For an hour');
    expect(leftovers[0]?.seconds).toBeGreaterThanOrEqual(70 * 60);
    expect(leftovers[0]?.seconds).toBeLessThanOrEqual(72 * 60);
    expect(leftovers.filter(({ seconds }) => seconds === 75 * 60)).toHaveLength(3);
  });

  test("a removed limit's problem ends when another limit takes over its requests", async () => {
    const own = `{ key: api_key, value: k1, ${limit(1000, 'minute')} }, `;
    const { problems } = await stage({
      name: 'removed limit',
      limits: PER_KEY.replace('[', `[${own}`),
      traffic: [{ send: 'api_key=k1', rate: 5, cost: 0 }],
      events: { 5: (fleet) => fleet.reload(own, '') },
      minutes: [5, 7],
    });
    const last = problems.findLast(({ text }) => text.includes("the limit 'api_key=k1'"));
    expect(last).toMatchObject({ kind: 'second_call_missing', seconds: expect.closeTo(-5) });
  });

  const checkout = (value: string) =>
    `{ key: route, value: ${value}, descriptors: [{ key: api_key, ${limit(30, 'minute')} }] }`;
  const ROUTES = file(`${checkout('checkout')}, { key: api_key, ${limit(60, 'minute')} }`);
  const ROUTE_TRAFFIC = [
    KEYS,
    { send: 'route=checkout,api_key=k#', clients: 50, rate: 2 },
    { send: 'route=other,api_key=k#', clients: 50, rate: 20 },
  ];
  const LOST =
    "requests keep arriving for the limit 'route=checkout,api_key' in shop, which went from 30/minute to no limit at 13:20 UTC";

  test.each([
    [
      'a mistyped value',
      reload('checkout', 'chekout'),
      `${LOST}. The new limit 'route=chekout,api_key' has had no request`,
    ],
    [
      'a mistyped value in new pods',
      { [ONSET]: (fleet) => fleet.rollOut('checkout', 'chekout') },
      LOST,
    ],
    ['a rule that is deleted', reload(`${checkout('checkout')}, `, ''), LOST],
    ['a renamed domain', reload('shop', 'store'), 'in shop, which went from 30/minute to no limit'],
  ] satisfies [string, Situation['events'], string][])(
    '%s: a ticket',
    async (name, events, text) => {
      const { problems, evaluate } = await stage({
        name,
        limits: ROUTES,
        traffic: ROUTE_TRAFFIC,
        events,
        minutes: [ONSET, ONSET + 4],
      });
      const early = problems.filter(({ kind, seconds }) => kind === 'limit_lost' && seconds <= 60);
      expect(early.map((problem) => problem.text)).toContainEqual(expect.stringContaining(text));
      expect(
        await evaluate([[ONSET + 4, EVER_FIRED, 'alertname="WeirProblem",kind="limit_lost"']]),
      ).toBe('');
    },
  );

  test.each([
    [
      'a limit that becomes unlimited',
      limit(30, 'minute'),
      'rate_limit: { unlimited: true }',
      'no limit (was 30/minute)',
    ],
    [
      'a limit that is narrowed to clients with traffic',
      `key: api_key, ${limit(30, 'minute')}`,
      `key: api_key, value: k1*, ${limit(30, 'minute')}`,
      '1 new',
    ],
    [
      'second for minute',
      '60, unit: minute',
      '60, unit: second',
      '60/second (was 60/minute), 60 times higher',
    ],
  ])('%s: no alert, and one line in each log', async (name, from, to, logged) => {
    const { problems, log, evaluate } = await stage({
      name,
      limits: ROUTES,
      traffic: ROUTE_TRAFFIC,
      events: reload(from, to),
    });
    expect(problems).toEqual([]);
    const line = expect.stringContaining(logged);
    expect(log).toEqual([line, line]);
    expect(await evaluate([[ONSET + 25, EVER_FIRED]])).toBe('');
  });

  const forKeys = (...values: string[]) =>
    values.map((value) => `key: api_key, value: ${value}, ${limit(30, 'minute')}`).join(' }, { ');
  const client = (rate: number) => ({ send: 'route=checkout,api_key=partner', rate });

  /** Narrows the checkout limit at minute 1, and returns the reports of a lost limit. */
  async function narrow(values: string[], situation: Partial<Situation>) {
    const { problems } = await stage({
      name: 'narrowed',
      limits: ROUTES,
      minutes: [1, 12],
      ...situation,
      traffic: [
        { send: 'route=checkout,api_key=k#', clients: 500, rate: 10 },
        ...(situation.traffic ?? []),
      ],
      events: {
        1: (fleet) => fleet.reload(`key: api_key, ${limit(30, 'minute')}`, forKeys(...values)),
        ...situation.events,
      },
    });
    return problems.filter(({ kind }) => kind === 'limit_lost');
  }

  test.each([
    ['sends 2% of the requests to 8 replicas', { traffic: [client(0.2)], replicas: 8 }],
    ['pauses for 4 minutes', { traffic: [{ ...client(0.5), from: 5 }] }],
    ['pauses for 700 requests per replica', { traffic: [{ ...client(2), from: 10 }], replicas: 8 }],
    ['later goes idle', { traffic: [{ ...client(0.5), until: 3 }], minutes: [1, 36] }],
    [
      'gets another size in new pods',
      { traffic: [client(0.5)], events: { 3: (fleet) => fleet.rollOut('30, unit', '40, unit') } },
    ],
  ] satisfies [string, Partial<Situation>][])(
    'a limit that is narrowed to a client that %s is not lost',
    async (_name, situation) => {
      expect((await narrow(['partner'], situation))[0]).toBeUndefined();
    },
  );

  test('a limit that is narrowed to an active and an idle client is not lost', async () => {
    expect((await narrow(['partner', 'idle'], { traffic: [client(0.5)] }))[0]).toBeUndefined();
  });

  test("a client's new limit does not hide a mistyped key in the same edit", async () => {
    const lost = await narrow([], {
      traffic: [client(0.5)],
      events: {
        1: (fleet) => fleet.reload('key: api_key', `${forKeys('partner')} }, { key: apikey`),
      },
    });
    expect(lost[0]?.text).toContain("'route=checkout,apikey' has had no request");
  });

  test('a limit that is narrowed to a mistyped value is lost until the value is corrected', async () => {
    const lost = await narrow(['partnr'], {
      traffic: [client(4)],
      events: {
        8: (fleet) => fleet.reload('partnr', 'partne'),
        9: (fleet) => fleet.reload('partne', 'partner'),
      },
    });
    expect(lost[0]?.text).toContain("'route=checkout,api_key=partnr' has had no request");
    expect([lost[0], lost.at(-1)].map((p) => Math.round(Number(p?.seconds) / 60))).toEqual([5, 8]);
  });
});
