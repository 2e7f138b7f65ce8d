/** Checks that `weir check --for 0.1.0` reports exactly the files that 0.1.0 rejects. */
import { expect, test } from 'vitest';
import { FIELD_TABLE } from '../../../src/config/schema/field-table.ts';
import type { Field } from '../../../src/config/schema/field-types.ts';
import { weir } from '../../cli/run-weir.ts';
import { until } from '../../support/child.ts';
import { listLimitsExamples, listRecipes } from '../../support/docs/limits-page.ts';
import { describeWithReleased } from '../../support/parts.ts';
import { startService } from '../../support/service.ts';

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

const FILES: Readonly<Record<string, string>> = Object.fromEntries([
  ...FIELD_TABLE.map((field) => [`${field.name}.yaml`, buildFile(field, field.name)]),
  ...[...listLimitsExamples(), ...listRecipes()].map(({ limits }, index) => [
    `example-${index}.yaml`,
    limits.replace('domain: shop', `domain: example-${index}`),
  ]),
]);
const DOMAINS = Object.keys(FILES).map((name) => name.replace('.yaml', ''));

describeWithReleased('0.1.0', 'limits files and an earlier version', (main) => {
  test('0.1.0 rejects exactly the files that `weir check --for 0.1.0` reports', async () => {
    const { printed } = weir(['check', '--for', '0.1.0', 'DIR'], FILES);
    const named = printed.flatMap(
      (line) => /^DIR\/(.+)\.yaml:.* 0\.1\.0 does not support '/.exec(line)?.[1] ?? [],
    );
    await using old = await startService({ main, files: FILES });
    const rules = await old.get('debug', '/rlconfig');
    const active = new Set(rules.split('\n').map((line) => line.split('.')[0] as string));
    expect(new Set(named)).toEqual(new Set(DOMAINS.filter((domain) => !active.has(domain))));
    const recent = FIELD_TABLE.filter(({ since }) => since !== undefined).map(({ name }) => name);
    expect(named).toEqual(expect.arrayContaining(recent));
  });

  test('0.1.0 keeps its rules when a reloaded file is rejected', async () => {
    const file = (own: string): string =>
      `domain: shop\ndescriptors:\n- {key: a, rate_limit: {unit: day, requests_per_unit: 1${own}}}\n`;
    await using old = await startService({ main, files: { 'shop.yaml': file('') } });
    const before = await old.get('debug', '/rlconfig');
    old.write('shop.yaml', file('0, algorithm: token_bucket'));
    await until(
      () => old.child.output,
      (log) => log.includes('algorithm'),
    );
    expect(before).toContain('shop.a');
    expect(await old.get('debug', '/rlconfig')).toBe(before);
  });
});
