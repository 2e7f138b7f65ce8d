/**
 * Translates counter keys back into descriptors and periods (key-format.ts, usage-counters.ts). It needs no limits
 * file, so recorded usage stays readable after any edit of that file.
 */
import type { Entry } from '../../core/rules/request.ts';
import type { StartDay } from '../../core/rules/start-day.ts';
import { isTimeZone } from '../../core/rules/time-zone.ts';
import { UNIT_LETTERS, Unit } from '../../core/rules/unit.ts';
import {
  Calendar,
  EPOCH_ALIGNED,
  type LimitWindow,
  MONTHS,
  WEEKDAYS,
} from '../../core/rules/window.ts';
import type { WallMs } from '../../core/time.ts';

export interface ParsedKey {
  /** A UsageKind, or `used` for the counter that enforces the limit. */
  readonly kind: string;
  /** Null for `used`, which is always in its current period. */
  readonly start: WallMs | null;
  readonly windowId: string;
  /** The scope of the limit's own counter, without CACHE_KEY_PREFIX. */
  readonly scope: string;
  readonly descriptorKeys: readonly string[];
  /** Null if a value is not UTF-8. */
  readonly suffix: string | null;
}

/** The ID of a fixed window: multiplier, unit, start day, start month or weekday, and time zone. */
const WINDOW_ID = /^(\d*)([smhdoyw])(?:(\d*)([a-z]{3}))?(?:\[([^\]]+)\])?/;
const USAGE_HEAD = /^usage,([a-z]+),(\d+),/;

/** `key` is without CACHE_KEY_PREFIX. Returns null unless it belongs to a fixed-window limit of `domain`, if given. */
export function parseCounterKey(key: string, domain?: string): ParsedKey | null {
  const [head = '', kind = 'used', start] = USAGE_HEAD.exec(key) ?? [];
  const text = key.slice(head.length);
  const windowId = WINDOW_ID.exec(text)?.[0];
  if (windowId === undefined) return null;
  const [tag = '', nameLength] = /^#(?:\d+,|(\d+):)/.exec(text.slice(windowId.length)) ?? [];
  let at = windowId.length + tag.length + (nameLength === undefined ? 0 : Number(nameLength) + 1);
  const parts: string[] = [];
  do {
    const [header, length] = /^,?(\d+):/.exec(text.slice(at)) ?? [];
    if (header === undefined) return null;
    at += header.length + Number(length);
    parts.push(text.slice(at - Number(length), at));
  } while (text[at] === ',');
  const [keyDomain, ...descriptorKeys] = parts;
  if (
    keyDomain !== (domain ?? keyDomain) ||
    descriptorKeys.length === 0 ||
    !/[=.%]/.test(text.charAt(at))
  )
    return null;
  return {
    kind,
    start: start === undefined ? null : Number(start) * 1000,
    windowId,
    scope: `${text.slice(0, at)}=`,
    descriptorKeys,
    suffix: text[at] === '=' ? text.slice(at + 1) : null,
  };
}

export interface ParsedWindow {
  readonly window: LimitWindow;
  /** The billing day with which a `starts_on` limit has this window. */
  readonly day: StartDay;
  readonly timeZone: string;
}

const CALENDAR = new Calendar(EPOCH_ALIGNED);

/** Returns a window with the boundaries that `id` stands for, or null if this runtime lacks its time zone. */
export function parseWindowId(id: string): ParsedWindow | null {
  const [, multiplier, letter = '', digits, name, timeZone = 'UTC'] = WINDOW_ID.exec(id) ?? [];
  const unit = UNIT_LETTERS.indexOf(letter) as Unit;
  if (name === undefined && timeZone === 'UTC')
    return { window: CALENDAR.getWindow(unit, Number(multiplier) || 1), day: 0, timeZone };
  if (!isTimeZone(timeZone)) return null;
  const isNamed = (text: string): boolean => text.slice(0, 3).toLowerCase() === name;
  const weekStart = WEEKDAYS.find(isNamed) ?? EPOCH_ALIGNED.weekStart;
  const month = unit === Unit.YEAR ? MONTHS.findIndex(isNamed) + 1 : 0;
  const day = month * 100 + (Number(digits) || 1);
  return { window: CALENDAR.getLocalWindow(unit, { timeZone, weekStart }, day), day, timeZone };
}

/** Parses a suffix that `formatValuePart` wrote in the exact key format. Returns null for any other suffix. */
export function parseEntries(keys: readonly string[], suffix: string): Entry[] | null {
  const entries: Entry[] = [];
  let rest = suffix;
  for (const key of keys.slice(0, -1)) {
    const [header = '', length] = /^(\d+):/.exec(rest) ?? [];
    const end = header.length + Number(length);
    if (rest[end] !== ',') return null;
    entries.push({ key, value: rest.slice(header.length, end) });
    rest = rest.slice(end + 1);
  }
  return [...entries, { key: keys.at(-1) as string, value: rest }];
}
