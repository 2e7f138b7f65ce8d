/**
 * A fixed window allows exactly its limit. The oracle knows only a label that all times of a window share: its number
 * since the epoch, or its local date.
 */
import { expect, test } from 'vitest';
import { parseUnit } from '../../src/core/rules/unit.ts';
import { WEEKDAYS } from '../../src/core/rules/window.ts';
import type { WallMs } from '../../src/core/time.ts';
import { createWorld, summarize, type World } from '../limiter/world.ts';
import { createDice } from '../support/dice.ts';
import { parseTestDescriptors } from '../support/limits-text.ts';
import {
  createDateFormatter,
  getAnchoredWindowLabel,
  getWindowLabel,
} from '../support/wall-calendar.ts';
import type { GuaranteeFixture } from './guarantees.ts';

const SECONDS = {
  second: 1,
  minute: 60,
  hour: 3600,
  day: 86_400,
  week: 7 * 86_400,
  month: 30 * 86_400,
  year: 365 * 86_400,
};
type UnitName = keyof typeof SECONDS;
const UNITS = Object.keys(SECONDS) as UnitName[];
const MULTIPLES: readonly (readonly [number, UnitName])[] = [
  [7, 'second'],
  [90, 'second'],
  [5, 'minute'],
  [36, 'hour'],
  [10, 'day'],
  [2, 'week'],
  [5, 'month'],
  [3, 'year'],
];
/** Zones with a DST shift of an hour, of half an hour, at midnight and never, and with fractional offsets. */
const TIME_ZONES = [
  'UTC',
  'Europe/Berlin',
  'America/New_York',
  'America/Santiago',
  'Asia/Kolkata',
  'Australia/Lord_Howe',
  'Pacific/Chatham',
];

/** DST changes in those zones, year ends, and Februaries of 28 and 29 days. */
const BOUNDARY_DATES = [
  '2026-12-31',
  '2027-03-14',
  '2027-03-28',
  '2027-04-04',
  '2027-09-05',
  '2027-09-26',
  '2027-10-03',
  '2027-10-31',
  '2027-11-07',
  '2028-02-28',
  '2028-02-29',
  '2028-12-31',
  '2100-02-28',
  '2100-12-31',
].map((date) => Date.parse(`${date}T00:00Z`));

const LIMIT = 6;

interface WindowKind {
  /** YAML fields of the descriptor, and of its limit. */
  readonly descriptorFields: string;
  readonly limit: string;
  /** Returns a label that is unique to the window. */
  readonly computeLabel: (now: WallMs) => string | number;
  /** Additional entries that its requests send. */
  readonly extraEntries?: string;
  /** Caches window ends by label, because calendar lookups are slow. */
  readonly ends: Map<string | number, WallMs>;
}

function createEpochKind(times: number, unit: UnitName): WindowKind {
  const lengthMs = times * SECONDS[unit] * 1000;
  const multiplier = times === 1 ? '' : `, unit_multiplier: ${times}`;
  return {
    descriptorFields: '',
    limit: `unit: ${unit}${multiplier}`,
    computeLabel: (now) => Math.floor(now / lengthMs),
    ends: new Map(),
  };
}

function createCalendarKind(timeZone: string, unit: UnitName, index: number): WindowKind {
  const toLocalDate = createDateFormatter(timeZone);
  const weekStart = WEEKDAYS[index % WEEKDAYS.length] as (typeof WEEKDAYS)[number];
  return {
    descriptorFields: `timezone: ${timeZone}, week_starts: ${weekStart}, `,
    limit: `unit: ${unit}, calendar: true`,
    computeLabel: (now) => getWindowLabel(parseUnit(unit), weekStart, toLocalDate(now)),
    ends: new Map(),
  };
}

/** `source` is whether the file or the request specifies `start`. */
function createBillingKind(
  timeZone: string,
  unit: 'month' | 'year',
  start: string,
  source: string,
): WindowKind {
  const toLocalDate = createDateFormatter(timeZone);
  return {
    descriptorFields: `timezone: ${timeZone}, `,
    limit: `unit: ${unit}, starts_on: ${source === 'file' ? start : 'began'}`,
    computeLabel: (now) => getAnchoredWindowLabel(parseUnit(unit), start, toLocalDate(now)),
    ends: new Map(),
    ...(source === 'request' && { extraEntries: `,began=${start}` }),
  };
}

const KINDS: readonly WindowKind[] = [
  ...UNITS.map((unit) => createEpochKind(1, unit)),
  ...MULTIPLES.map(([times, unit]) => createEpochKind(times, unit)),
  ...TIME_ZONES.flatMap((timeZone, index) =>
    UNITS.slice(3).map((unit) => createCalendarKind(timeZone, unit, index + 1)),
  ),
  ...['UTC', 'Europe/Berlin', 'America/Santiago'].flatMap((timeZone) =>
    ['2023-04-01', '2024-02-29', '2025-03-28', '2025-12-31'].flatMap((start) => [
      createBillingKind(timeZone, 'month', start, 'request'),
      createBillingKind(timeZone, 'year', start, 'request'),
      createBillingKind(timeZone, 'month', start, 'file'),
    ]),
  ),
];

/** Returns the first millisecond of the next window. */
function findWindowEnd({ computeLabel, ends }: WindowKind, now: WallMs): WallMs {
  const label = computeLabel(now);
  const cached = ends.get(label);
  if (cached !== undefined) return cached;
  let length = 1000;
  while (computeLabel(now + length) === label) length *= 2;
  let [last, end] = [now + Math.floor(length / 2), now + length];
  if (length === 1000) last = now;
  while (end - last > 1) {
    const middle = Math.floor((last + end) / 2);
    if (computeLabel(middle) === label) last = middle;
    else end = middle;
  }
  ends.set(label, end);
  return end;
}

/**
 * Returns when to test each kind: in the last millisecond of a window, the first two of the next, and a little later.
 */
function listArrivals(): (readonly [WallMs, readonly number[]])[] {
  const random = createDice(11);
  const kindsAt = new Map<WallMs, number[]>();
  for (const [index, kind] of KINDS.entries()) {
    const ends = BOUNDARY_DATES.flatMap((moment) => {
      const first = findWindowEnd(kind, moment - 12 * 3_600_000);
      return [first, findWindowEnd(kind, first)];
    });
    for (const end of new Set(ends)) {
      for (const time of [end - 1, end, end + 1, end + 2 + random(5000)]) {
        kindsAt.set(time, [...(kindsAt.get(time) ?? []), index]);
      }
    }
  }
  return [...kindsAt].sort(([item], [other]) => item - other);
}

/** Predicts the code, the remaining quota and the seconds until reset. */
class Oracle {
  readonly #kind: WindowKind;
  readonly #isAllOrNothing: boolean;
  #end: WallMs = 0;
  #count = 0;

  constructor(kind: WindowKind, isAllOrNothing: boolean) {
    this.#kind = kind;
    this.#isAllOrNothing = isAllOrNothing;
  }

  predict(now: WallMs, hits: number): string {
    if (now >= this.#end) {
      this.#end = findWindowEnd(this.#kind, now);
      this.#count = 0;
    }
    const isOver = this.#count + hits > LIMIT;
    if (!isOver || !this.#isAllOrNothing) this.#count += hits;
    const resetSeconds = Math.ceil((this.#end - now) / 1000);
    return `${isOver ? 'OVER | OVER 0' : `OK | OK ${LIMIT - this.#count}`} ${resetSeconds}`;
  }
}

async function describeResponse(
  world: World,
  request: string,
  hitsAddend: number,
): Promise<string> {
  const answer = await world.askLater(request, { hitsAddend });
  return `${summarize(answer)} ${'kind' in answer ? '' : answer.statuses[0]?.resetSeconds}`;
}

export function windowGuarantees(getFixture: () => GuaranteeFixture): void {
  test('a fixed window allows exactly its limit, and ends on time', async () => {
    const { store, moveTo } = getFixture();
    const lines = KINDS.map(
      ({ descriptorFields, limit }, kind) =>
        `  - { key: k${kind}, ${descriptorFields}rate_limit: { ${limit}, requests_per_unit: ${LIMIT} } }`,
    );
    const descriptors = parseTestDescriptors(`domain: d\ndescriptors:\n${lines.join('\n')}\n`);
    const allOrNothing = descriptors.map((item) => ({ ...item, isAllOrNothing: true as const }));
    const worlds = [
      { name: 'all', world: createWorld(descriptors, { store }) },
      { name: 'all_or_nothing', world: createWorld(allOrNothing, { store }) },
    ].map((item, index) => ({
      ...item,
      oracles: KINDS.map((kind) => new Oracle(kind, index === 1)),
    }));
    const random = createDice(12);
    for (const [now, kinds] of listArrivals()) {
      await moveTo(now);
      const requests = worlds.flatMap((item) =>
        kinds.map((kind) => ({ ...item, kind, hits: 1 + random(4) })),
      );
      const responses = await Promise.all(
        requests.map(({ name, world, kind, hits }) =>
          describeResponse(world, `k${kind}=${name}${KINDS[kind]?.extraEntries ?? ''}`, hits),
        ),
      );
      const expected = requests.map(({ oracles, kind, hits }) => oracles[kind]?.predict(now, hits));
      expect(responses, `${new Date(now).toISOString()}: ${kinds}`).toEqual(expected);
    }
  });
}
