/** Values of a request that are not UTF-8 (see `Entry.bytes`). */
import { describe, expect, it } from 'vitest';
import type { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { explainMatch } from '../../../src/core/rules/explain/explain.ts';
import {
  createExactKeyFormat,
  createReferenceKeyFormat,
} from '../../../src/core/rules/key-format.ts';
import type { Entry } from '../../../src/core/rules/request.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { buildDynamicMetadata } from '../../../src/core/verdict/dynamic-metadata.ts';
import { compileDomain, type TestDescriptor, testDescriptor } from '../../support/rules.ts';
import { fc } from '../../support/seeded.ts';

const USER: TestDescriptor = { key: 'user', limit: '5/hour' };

/** Builds an entry as the codec does. Lone surrogates in `value` stand for invalid bytes. */
function entry(key: string, value: string): Entry {
  if (value.isWellFormed()) return { key, value };
  const parts = Array.from(value).map((character) =>
    character.isWellFormed()
      ? Buffer.from(character)
      : Buffer.of((character.codePointAt(0) as number) & 0xff),
  );
  return { key, value, bytes: Buffer.concat(parts).toString('latin1') };
}

function computeKey(
  rules: TestDescriptor[],
  entries: readonly Entry[],
  keyFormat = createExactKeyFormat(''),
): string {
  const check = new Check();
  compileDomain('shop', rules, { keyFormat }).match({ ...testDescriptor(''), entries }, check);
  expect(check.scope + check.suffix).toBe(check.key);
  return check.key;
}

describe('the counter of a non-UTF-8 value', () => {
  it.each([
    [
      'exact',
      createExactKeyFormat('w:'),
      'w:h4:shop,4:user%=b\u00ffb',
      'w:h4:shop,4:user=b\u00ffb',
    ],
    [
      'reference',
      createReferenceKeyFormat('w:'),
      'w:%shop_user_b\u00ffb_',
      'w:shop_user_b\u00ffb_',
    ],
  ])('has a distinct key in the %s format', (_name, format, bytesKey, textKey) => {
    expect(computeKey([USER], [entry('user', 'b\udcffb')], format)).toBe(bytesKey);
    expect(computeKey([USER], [entry('user', 'b\u00ffb')], format)).toBe(textKey);
  });

  it('never collides with that of other bytes or of valid text', { tags: 'slow' }, async () => {
    const text = fc
      .array(fc.constantFrom('%', '.', ',', '=', '\u00ff', '\u00c3', '\udcff', '\udcc3', '😀'), {
        maxLength: 5,
      })
      .map((parts) => parts.join(''));
    const key = fc.constantFrom('user', 'user%', '%');
    const entries = fc.array(fc.tuple(key, text), { minLength: 1, maxLength: 2 });
    const override = { limit: { requestsPerUnit: 1, unit: Unit.HOUR } };
    const domain = compileDomain('shop', []);
    const overriddenKey = (pairs: readonly [string, string][]): string => {
      const check = new Check();
      const all = pairs.map(([name, value]) => entry(name, value));
      domain.match({ ...testDescriptor('', override), entries: all }, check);
      return check.key;
    };
    await fc.assert(
      fc.property(entries, entries, (a, b) => {
        const [keyA, keyB] = [overriddenKey(a), overriddenKey(b)];
        expect(keyA.isWellFormed()).toBe(true);
        expect(keyA === keyB).toBe(JSON.stringify(a) === JSON.stringify(b));
      }),
      { numRuns: 5000 },
    );
  });

  it('is the shared counter with share_threshold', () => {
    const shared = { key: 'user', value: 'b*', shareThreshold: true, limit: '5/hour' };
    const byteValueKey = computeKey([shared], [entry('user', 'b\udcff')]);
    expect(byteValueKey).toBe(computeKey([shared], [entry('user', 'bob')]));
    const keys = { key: 'u*', value: 'b*', shareThreshold: true, limit: '5/hour' };
    expect(computeKey([keys], [entry('user', 'b\udcff')])).toBe(
      computeKey([keys], [entry('user', 'bob')]),
    );
  });

  it('is matched by value and key wildcards, including non-ASCII ones', () => {
    const rules = [{ key: 'user', value: 'é*b', limit: '5/hour' }];
    expect(computeKey(rules, [entry('user', 'é\udcffb')])).toBe(
      'h4:shop,4:user%=\u00c3\u00a9\u00ffb',
    );
    const anyKey = [{ key: 'u*', limit: '5/hour' }];
    expect(computeKey(anyKey, [entry('user', '\udc80')])).toBe('h4:shop,4:user%=\u0080');
  });

  it('marks which value is not UTF-8', () => {
    const rules = [{ key: 'user', children: [{ key: 'path', limit: '5/hour' }] }];
    expect(computeKey(rules, [entry('user', '\udcff'), entry('path', '/')])).toBe(
      'h4:shop,4:user,4:path%.=1:\u00ff,/',
    );
  });
});

describe('a non-UTF-8 value is shown as Latin-1', () => {
  const entries = [entry('user', 'b\udcff')];
  const descriptor = { ...testDescriptor(''), entries };

  it('in stats paths', () => {
    const stats = new Map<string, RuleStats>();
    const rules = compileDomain('shop', [{ ...USER, detailedMetric: true }], { stats });
    rules.match(descriptor, new Check());
    expect([...stats.keys()]).toEqual(['user', 'user_b\u00ff']);
  });

  it('in explanations', () => {
    const { levels, limits } = explainMatch(compileDomain('shop', [USER]), descriptor);
    expect(levels).toEqual([
      { entry: 'user=b\u00ff', tried: ['user_b\u00ff', 'user'], matched: 'user' },
    ]);
    expect(limits[0]?.counterKey).toBe('h4:shop,4:user%=b\u00ff');
  });

  it('in dynamic metadata', () => {
    const request = { domain: 'shop', descriptors: [descriptor], hitsAddend: 0 };
    const described = { domain: 'shop', descriptors: [{ entries: ['user=b\u00ff'] }] };
    expect(buildDynamicMetadata(request, [], false)).toEqual(described);
  });
});
