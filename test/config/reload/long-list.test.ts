/** A reload works through a long `cidr` or `values` list in steps. */
import { createHash } from 'node:crypto';
import { deflateRawSync } from 'node:zlib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { selectChangedDescriptors } from '../../../src/config/edits/changed-descriptors.ts';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { mergeDomainSettings } from '../../../src/config/parsed-limits.ts';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { VALUES_PER_STEP } from '../../../src/core/rules/domain-rules.ts';
import * as pacer from '../../../src/runtime/pacer.ts';
import { countTurns } from '../../support/runner/turn-counter.ts';
import { captureParsed } from '../edits/limits.ts';
import { findLimit } from '../start-registry.ts';
import { compileOptions } from '../support.ts';
import { startAnnouncedRegistry } from './announced-registry.ts';

const STEPS = 5;
const ADDRESSES = Array.from(
  { length: STEPS * VALUES_PER_STEP },
  (_, n) => `10.0.${n >> 8}.${n & 255}`,
);

const formatList = (field: string, values: readonly string[], requests = 0): string =>
  `  - { key: k, ${field}: ${JSON.stringify(values)}, rate_limit: { unit: day, requests_per_unit: ${requests} } }\n`;
const formatFile = (...lists: string[]): string => `domain: x\ndescriptors:\n${lists.join('')}`;
const parse = (...lists: string[]) => parseLimits('x.yaml', formatFile(...lists));

/** Makes every pause take a turn, as on a slow machine, and then calls `onPause`. */
function yieldAtEveryPause(onPause: () => void = () => {}): void {
  const pace = vi.spyOn(pacer, 'pace').mockImplementation(async () => {
    await pacer.yieldToEventLoop();
    onPause();
  });
  onTestFinished(() => pace.mockRestore());
}

test.each(['cidr', 'values'])('a long %s list takes effect at one moment', async (field) => {
  const { registry, reload } = await startAnnouncedRegistry({
    a: formatFile(formatList(field, ADDRESSES, 1)),
  });
  const readLimits = () =>
    new Set(ADDRESSES.map((address) => findLimit(registry.current, 'x', 'k', address)));
  const seen: unknown[] = [];
  yieldAtEveryPause(() => seen.push([...readLimits()]));
  await reload({ a: formatFile(formatList(field, ADDRESSES, 2)) });
  expect(seen).toEqual(Array.from({ length: STEPS }, () => [1]));
  expect([...readLimits()]).toEqual([2]);
});

test('wildcards keep their order across the steps of a list', async () => {
  const first = ADDRESSES.with(VALUES_PER_STEP - 1, 'ab*').with(ADDRESSES.length - 1, 'z*');
  const { config } = parse(formatList('values', first, 1), formatList('values', ['*z', 'a*'], 2));
  const slices = [encodeSlice(config?.descriptors ?? [])];
  const rules = await compileDomain('x', slices, compileOptions);
  const set = { version: 1, domains: new Map([['x', rules]]), brokenDomains: new Set<string>() };
  const limits = ['abz', 'zz', 'az', 'a'].map((value) => findLimit(set, 'x', 'k', value));
  expect(limits).toEqual([1, 1, 2, 2]);
});

test('a comparison yields within a list, and finds the changes of every step', async () => {
  const added = ['first', 'middle', 'last'] as const;
  const edited = [...ADDRESSES.with(30, added[0]).with(VALUES_PER_STEP, added[1]), added[2]];
  const old = await captureParsed(parse(formatList('values', ADDRESSES)));
  const next = await captureParsed(parse(formatList('values', edited)));
  yieldAtEveryPause();
  const readTurns = countTurns();
  const selected = await selectChangedDescriptors(old, next);
  // Each of the two versions is walked three times.
  expect(readTurns()).toBeGreaterThanOrEqual(6 * STEPS);
  const kept = ADDRESSES.slice(0, 20);
  expect(selected).toMatchObject({
    old: { descriptors: [{ values: [...kept, ADDRESSES[30], ADDRESSES[VALUES_PER_STEP]] }] },
    next: { descriptors: [{ values: [...kept, ...added] }] },
  });
});

test('a list that changes in several steps counts as one changed descriptor', async () => {
  const others = Array.from({ length: 199 }, (_, n) => `  - { key: other${n} }\n`);
  const edited = ADDRESSES.with(30, 'a').with(ADDRESSES.length - 1, 'b');
  const old = await captureParsed(parse(formatList('values', ADDRESSES)));
  const next = await captureParsed(parse(formatList('values', edited), ...others));
  expect(await selectChangedDescriptors(old, next)).toMatchObject({ isPartial: false });
});

test('a long list is captured over several turns, in the same form as any slice', async () => {
  const parsed = parse(formatList('cidr', ADDRESSES));
  yieldAtEveryPause();
  const readTurns = countTurns();
  const version = await captureParsed(parsed);
  expect(readTurns()).toBeGreaterThan(0);
  const slice = encodeSlice(parsed.config?.descriptors ?? [], mergeDomainSettings([parsed]));
  const json = JSON.stringify({ ...slice, settingsIndexes: [0] });
  expect(version).toEqual({
    fingerprint: createHash('sha256').update(json).digest('hex').slice(0, 24),
    slices: [deflateRawSync(json, { level: 1 }).toString('base64')],
  });
});
