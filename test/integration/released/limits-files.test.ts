/** Checks that `weir check --for VERSION` reports exactly the files that the version rejects. */
import { expect, test } from 'vitest';
import { FIELD_TABLE } from '../../../src/config/schema/field-table.ts';
import type { Field } from '../../../src/config/schema/field-types.ts';
import { weir } from '../../cli/run-weir.ts';
import { until } from '../../support/child.ts';
import { listLimitsExamples, listRecipes } from '../../support/docs/limits-page.ts';
import { describeWithReleasesSince, type Release } from '../../support/programs.ts';
import { startService } from '../../support/service.ts';

/** Compares the numbers, because 0.10.0 sorts before 0.9.0 as text. */
const isLater = (version: string, other: string): boolean =>
  version.localeCompare(other, 'en', { numeric: true }) > 0;

/** Returns a valid value for the key. */
function createValue({ name, kind, words, min }: Field): unknown {
  if (name === 'timezone') return 'UTC';
  const values = { strings: ['x'], names: { x: 'y' }, list: [], map: {}, free: 1, flag: true };
  return { ...values, text: 'x', word: words?.[0], number: min }[kind];
}

/** Puts the key at the top level, where any version that knows it accepts it. */
function buildFile(field: Field, domain: string): string {
  const limit = { unit: 'day', requests_per_unit: 1 };
  const own = { domain, descriptors: [{ key: 'a', rate_limit: limit }] };
  return JSON.stringify({ [field.name]: createValue(field), ...own });
}

/** Returns the examples and a file per key. Weir's own keys that the release knows are left out, because they would be misplaced. */
function buildFiles(release: Release): Readonly<Record<string, string>> {
  const fields = FIELD_TABLE.filter(({ since }) => since === undefined || isLater(since, release));
  return Object.fromEntries([
    ...fields.map((field) => [`${field.name}.yaml`, buildFile(field, field.name)]),
    ...[...listLimitsExamples(), ...listRecipes()].map(({ limits }, index) => [
      `example-${index}.yaml`,
      limits.replace('domain: shop', `domain: example-${index}`),
    ]),
  ]);
}

describeWithReleasesSince('0.1.0', 'limits files and an earlier version', (main, release) => {
  test('rejects exactly the files that `weir check --for` reports', async () => {
    const files = buildFiles(release);
    const domains = Object.keys(files).map((name) => name.replace('.yaml', ''));
    const { printed } = weir(['check', '--for', release, 'DIR'], files);
    const named = printed
      .filter((line) => line.includes(` ${release} does not support '`))
      .flatMap((line) => /^DIR\/(.+)\.yaml:/.exec(line)?.[1] ?? []);
    await using old = await startService({ main, files });
    const rules = await old.get('debug', '/rlconfig');
    const active = new Set(rules.split('\n').map((line) => line.split('.')[0] as string));
    expect(new Set(named)).toEqual(new Set(domains.filter((domain) => !active.has(domain))));
    const recent = FIELD_TABLE.filter(({ since = release }) => isLater(since, release)).map(
      ({ name }) => name,
    );
    expect(named).toEqual(expect.arrayContaining(recent));
  });

  test('keeps its rules when a reloaded file is rejected', async () => {
    const file = (requests: number): string =>
      `domain: shop\ndescriptors:\n- {key: a, rate_limit: {unit: day, requests_per_unit: ${requests}}}\n`;
    await using old = await startService({ main, files: { 'shop.yaml': file(1) } });
    const before = await old.get('debug', '/rlconfig');
    old.write('shop.yaml', `key_of_a_later_release: 1\n${file(10)}`);
    await until(
      () => old.child.output,
      (log) => log.includes('key_of_a_later_release'),
    );
    expect(before).toContain('shop.a');
    expect(await old.get('debug', '/rlconfig')).toBe(before);
  });
});
