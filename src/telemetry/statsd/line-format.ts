/** Formats stats as statsd or DogStatsD lines. Plain statsd has no tags, so they are appended to the name. */
import type { Mogrifier } from './mogrifier.ts';

export type Tag = readonly [name: string, value: string];

export type StatType = 'c' | 'g' | 'ms';

export interface Stat {
  /** The dotted name, as in /stats. */
  readonly name: string;
  readonly type: StatType;
  readonly value: number;
  /** The line represents 1 / sampleRate observations. Defaults to 1. */
  readonly sampleRate?: number;
}

/** Returns the line without a newline. */
export type LineFormat = (stat: Stat) => string;

/** Formats lines such as `a.b.__env=prod:1|c`. `tags` must be sorted by name. */
export function createStatsdFormat(tags: readonly Tag[]): LineFormat {
  const suffix = tags.map(([name, value]) => `.__${name}=${value}`).join('');
  return ({ name, type, value, sampleRate }) =>
    `${name}${suffix}:${value}|${type}${formatSampleRate(sampleRate)}`;
}

/** A typical deployment has a few thousand names. */
const CACHED_NAMES_MAX = 50_000;

/** Formats lines such as `a.b:1|c|#env:prod`. `mogrify` turns parts of the name into more tags, placed after `tags`. */
export function createDogStatsdFormat(tags: readonly Tag[], mogrify: Mogrifier): LineFormat {
  const cache = new Map<string, { readonly name: string; readonly suffix: string }>();
  const resolveName = (original: string): { readonly name: string; readonly suffix: string } => {
    const known = cache.get(original);
    if (known !== undefined) return known;
    const mogrified = mogrify(original);
    const allTags = [...tags.map((tag) => tag.join(':')), ...mogrified.tags];
    const parts = {
      name: mogrified.name,
      suffix: allTags.length === 0 ? '' : `|#${allTags.join(',')}`,
    };
    if (cache.size >= CACHED_NAMES_MAX) cache.clear();
    cache.set(original, parts);
    return parts;
  };
  return ({ name: original, type, value, sampleRate }) => {
    const { name, suffix } = resolveName(original);
    const text = type === 'ms' ? value.toFixed(6) : value;
    return `${name}:${text}|${type}${formatSampleRate(sampleRate)}${suffix}`;
  };
}

function formatSampleRate(sampleRate = 1): string {
  return sampleRate === 1 ? '' : `|@${Number(sampleRate.toPrecision(6))}`;
}
