/** What a load activates and reports. load-order.test.ts covers its timing. */
import { rmSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describe, expect, test } from 'vitest';
import { PROBLEMS_MAX } from '../../../src/config/problem.ts';
import { SLICE_DESCRIPTORS_MAX } from '../../../src/config/reload/parse-protocol.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import type { LimitsText, RuleSet } from '../../../src/core/rules/rule-set.ts';
import { Calendar } from '../../../src/core/rules/window.ts';
import { findLimit } from '../start-registry.ts';
import { buildLimitsFile, withLimit } from '../support.ts';
import { startAnnouncedRegistry as start } from './announced-registry.ts';

const INVALID = 'domain: x\nfoo: 1\n';
const INVALID_ERROR = "a:2:1 foo config error, unknown key 'foo'";

describe('the first load', () => {
  test('activates every domain', async () => {
    const { registry, first, events } = await start({
      a: withLimit('x', 1),
      'sub/b': buildLimitsFile('y', 'k', 'j'),
    });
    expect(events).toEqual(['loaded']);
    expect(first.stats).toMatchObject({
      files: 2,
      domains: 2,
      rules: 3,
      compiledDomains: 2,
      errors: 0,
    });
    expect(registry.current).toBe(first.set);
    expect(registry.current?.version).toBe(1);
    expect([...(registry.current?.domains.keys() ?? [])].sort()).toEqual(['x', 'y']);
    expect(findLimit(registry.current, 'x', 'k', 'v')).toBe(1);
  });

  test('activates an empty set for an empty directory', async () => {
    const { registry, events } = await start({});
    expect(events).toEqual(['loaded']);
    expect(registry.current?.domains.size).toBe(0);
  });

  test('keeps the rules if the directory is emptied, until a limits file appears', async () => {
    const { registry, reload } = await start({ a: withLimit('x', 1) });
    for (const edits of [{ a: null }, { '.gitkeep': '', 'README.md': '# Limits' }]) {
      const { errors, kept } = await reload(edits);
      expect([errors, kept]).toEqual([[expect.stringContaining('no limits files found')], ['x']]);
      expect(findLimit(registry.current, 'x', 'k', 'v')).toBe(1);
    }
    expect((await reload({ a: 'domain: x\ndescriptors: []\n' })).errors).toEqual([]);
    expect([registry.problem, registry.current?.domains.get('x')?.ruleCount]).toEqual([null, 0]);
  });

  test('activates nothing if all files are invalid', async () => {
    const { registry, first, events } = await start({ a: INVALID });
    expect(events).toEqual(['rejected']);
    expect(registry.current).toBeNull();
    expect(registry.texts).toEqual([]);
    expect(first.errors).toEqual([INVALID_ERROR]);
  });

  test('activates nothing if the directory is missing', async () => {
    const { registry, first } = await start({}, {}, ({ name }) =>
      rmSync(name, { recursive: true }),
    );
    expect(registry.current).toBeNull();
    expect(registry.texts).toEqual([]);
    expect(first).toMatchObject({ kept: [], broken: [] });
    expect(first.errors[0]).toContain('no such directory');
  });

  test('activates the valid files and reports the broken domains', async () => {
    const { registry, first, events } = await start({ a: INVALID, b: withLimit('y', 1) });
    expect(events).toEqual(['loaded', 'rejected']);
    expect(findLimit(registry.current, 'y', 'k')).toBe(1);
    expect(registry.current?.brokenDomains).toEqual(new Set(['x']));
    expect(first).toMatchObject({ stats: { errors: 1 }, kept: [], broken: ['x'] });
  });

  test('loads a domain that spans several slices', async () => {
    const padding = Array.from({ length: SLICE_DESCRIPTORS_MAX }, (_, n) => `  - key: p${n}\n`);
    const last = withLimit('x', 2, 'last').split('\n')[2];
    const { first } = await start({ a: `${withLimit('x', 1)}${padding.join('')}${last}` });
    expect([findLimit(first.set, 'x', 'k'), findLimit(first.set, 'x', 'last')]).toEqual([1, 2]);
  });

  test("applies a file's top-level settings to its domain", async () => {
    const { registry, reload } = await start({ a: `${withLimit('x', 1)}charge: all_or_nothing` });
    expect(registry.current?.domains.get('x')?.isAllOrNothing).toBe(true);
    await reload({ a: `${buildLimitsFile('x')}required_keys: [user]` });
    expect(registry.current?.domains.get('x')).toMatchObject({
      isAllOrNothing: false,
      requiredKeys: [{ key: 'user' }],
    });
  });

  test('rejects a leased limit whose unit the settings align to the calendar', async () => {
    const a = withLimit('x', 1).replace('unit: hour', 'unit: month, quota: leased');
    const calendar = new Calendar({ months: true, weekStart: 'Monday', yearStart: null });
    expect((await start({ a })).first.errors).toEqual([]);
    const { first } = await start({ a }, { compile: { calendar } });
    expect(first.broken).toEqual(['x']);
  });
});

describe('the parser thread', () => {
  test.each([
    ['a small directory', { a: withLimit('x', 1) }, 0],
    ['a large directory', { a: `${withLimit('x', 1)}#${' '.repeat(65_536)}` }, 1],
  ])('at startup with %s', async (_name, files, threadCount) => {
    const { threads, first } = await start(files);
    expect(threads.started).toHaveLength(threadCount);
    expect(findLimit(first.set, 'x', 'k')).toBe(1);
  });

  test('parses every reload, even if no rules are active yet', async () => {
    const { threads, reload } = await start({});
    await reload({ a: withLimit('x', 1) });
    expect(threads.started).toHaveLength(1);
  });

  test('is reused up to 256 KiB of text, and ends after a larger load to free its memory', async () => {
    const { threads, reload } = await start({ a: withLimit('x', 1) });
    const pad = (domain: string, length: number) => `${withLimit(domain, 2)}#`.padEnd(length);
    await reload({ a: pad('x', 200 * 1024), b: pad('y', 56 * 1024), 'README.md': 'Ignored' });
    expect(threads.runningCount).toBe(1);
    const { set } = await reload({ b: pad('z', 56 * 1024 + 1) });
    expect(findLimit(set, 'z', 'k')).toBe(2);
    expect([threads.started.length, threads.runningCount]).toEqual([1, 0]);
  });
});

describe('an invalid file', () => {
  test("keeps its previous rules while other files' changes apply", async () => {
    const { reload, events, registry } = await start({
      a: withLimit('x', 1),
      b: withLimit('y', 1),
    });
    expect((await reload({ a: INVALID })).kept).toEqual(['x']);
    expect(events.slice(-2)).toEqual(['loaded', 'rejected']);
    const { set, errors } = await reload({ b: withLimit('y', 2) });
    expect([findLimit(set, 'x', 'k'), findLimit(set, 'y', 'k')]).toEqual([1, 2]);
    expect(errors).toEqual([INVALID_ERROR]);
    expect(registry.problem).toMatch(new RegExp(`^/.+/${INVALID_ERROR}$`));
    const fixed = await reload({ a: withLimit('x', 3) });
    expect([findLimit(fixed.set, 'x', 'k'), fixed.errors]).toEqual([3, []]);
    expect(registry.problem).toBeNull();
  });

  test('recovers without recompiling when it is reverted', async () => {
    const { reload, registry } = await start({ a: withLimit('x', 1) });
    const rules = registry.current?.domains.get('x');
    await reload({ a: INVALID });
    const { stats, errors } = await reload({ a: withLimit('x', 1) });
    expect([stats?.compiledDomains, errors]).toEqual([0, []]);
    expect(registry.current?.domains.get('x')).toBe(rules);
  });

  test('releases its domain when it is deleted', async () => {
    const { reload } = await start({ a: withLimit('x', 1), b: withLimit('y', 1) });
    expect((await reload({ a: '{' })).kept).toEqual(['x']);
    const { set, errors } = await reload({ a: null });
    expect([set?.domains.has('x'), errors]).toEqual([false, []]);
  });

  test('does not keep the last domain alive after its file is deleted', async () => {
    const { reload, registry } = await start({ b: withLimit('y', 1) });
    await reload({ a: INVALID, b: null });
    expect(registry.current?.domains.size).toBe(0);
    expect(registry.current?.brokenDomains).toEqual(new Set(['x']));
  });

  test.each([false, true])('is one that lost all its rules (merge: %s)', async (merge) => {
    const { reload } = await start({ a: withLimit('x', 1), b: buildLimitsFile('y') }, { merge });
    const { set, kept } = await reload({ a: 'domain: x\n', b: 'domain: y\n' });
    expect([findLimit(set, 'x', 'k'), kept]).toEqual([1, ['x']]);
    const emptied = await reload({ a: buildLimitsFile('x') });
    expect([findLimit(emptied.set, 'x', 'k'), emptied.errors]).toEqual([null, []]);
  });
});

describe('a load that fails entirely', () => {
  test('without a directory keeps all rules, and the number of files', async () => {
    const { path, registry, reload } = await start({ a: INVALID, b: withLimit('y', 1) });
    rmSync(path, { recursive: true });
    expect(await reload()).toMatchObject({ kept: ['y'], broken: ['x'] });
    expect(findLimit(registry.current, 'y', 'k')).toBe(1);
    expect(registry).toMatchObject({ attempts: 2, failures: 1, files: 2 });
    expect(registry.problem).toContain('no such directory');
  });

  test('in `prepare` leaves no trace of its rules, even for a later invalid file', async () => {
    const prepare = async (set: RuleSet): Promise<void> => {
      if (findLimit(set, 'x', 'k') === 2) throw new Error('not prepared');
    };
    const { registry, reload } = await start(
      { a: withLimit('x', 1) },
      { prepare, keepsTexts: true },
    );
    const { current, texts } = registry;
    const { errors } = await reload({ a: withLimit('x', 2) });
    expect(errors).toEqual([expect.stringContaining('not prepared')]);
    expect(registry.current).toBe(current);
    expect(registry.texts).toBe(texts);
    const { set } = await reload({ a: INVALID });
    expect([findLimit(set, 'x', 'k'), set?.version]).toEqual([1, 2]);
  });

  test('with an internal error activates no domain, and the next load can succeed', async () => {
    let isFull = false;
    const bindStats = (domain: string): RuleStats => {
      if (isFull && domain === 'y') throw new Error('too many counters');
      return new RuleStats();
    };
    const files = { a: withLimit('x', 1) };
    const { path, reload, registry, feed } = await start(files, { compile: { bindStats } });
    isFull = true;
    const { errors, kept } = await reload({ a: withLimit('x', 2), b: withLimit('y', 2) });
    expect([errors, kept]).toEqual([[`${path}: too many counters`], ['x']]);
    expect(feed.results[1]).toMatchObject({ outcomes: [], problem: { file: path }, xds: null });
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
    isFull = false;
    const { set } = await reload();
    expect([findLimit(set, 'x', 'k'), findLimit(set, 'y', 'k')]).toEqual([2, 2]);
  });
});

describe('merged files', () => {
  const merge = { merge: true };

  test('form one domain in file name order', async () => {
    const b = withLimit('x', 2, 'k, value: a*');
    const { registry, first } = await start({ b, a: withLimit('x', 1, 'k, value: "*"') }, merge);
    expect(first.stats).toMatchObject({ files: 2, domains: 1, rules: 2 });
    expect(findLimit(registry.current, 'x', 'k', 'ab')).toBe(1);
  });

  test("each fall back to their last valid text while other files' changes apply", async () => {
    const part = (key: string, n: number): string => withLimit('x', n, key);
    const { reload } = await start({ a: part('a', 1), b: part('b', 1), c: part('c', 1) }, merge);
    await reload({ b: `${part('b', 2)}\t- {key: d}\n` });
    const { set, kept, errors } = await reload({ c: part('c', 2) });
    expect(['a', 'b', 'c'].map((key) => findLimit(set, 'x', key))).toEqual([1, 1, 2]);
    expect(kept).toEqual(['x']);
    expect(errors).toEqual([expect.stringMatching(/^b:4:1 .*tabs are not allowed in indentation/)]);
    // If two changed files conflict, the later one reverts to its previous text.
    const conflict = await reload({ a: part('d', 3), b: part('d', 3) });
    expect(conflict.errors).toEqual([expect.stringContaining('already defined in')]);
    expect(['a', 'b', 'd'].map((key) => findLimit(conflict.set, 'x', key))).toEqual([null, 1, 3]);
    const fixed = await reload({ b: part('b', 3) });
    expect([findLimit(fixed.set, 'x', 'b'), fixed.errors]).toEqual([3, []]);
  });

  test('fall back to their newest valid text, even if another domain keeps an older one', async () => {
    const { reload } = await start({ a: withLimit('x', 1), c: withLimit('y', 1, 'c') }, merge);
    await reload({ a: withLimit('y', 2), b: INVALID });
    await reload({ b: `${INVALID}bar: 1\n` });
    const { set } = await reload({ a: '{' });
    expect([findLimit(set, 'x', 'k'), findLimit(set, 'y', 'k')]).toEqual([1, 2]);
  });

  test('are active from startup if valid, even if another is invalid', async () => {
    const { first } = await start(
      { a: withLimit('x', 1), b: 'domain: x\n\tdescriptors:\n' },
      merge,
    );
    expect(findLimit(first.set, 'x', 'k')).toBe(1);
    expect([first.kept, first.broken, first.errors]).toEqual([['x'], [], [expect.any(String)]]);
  });

  test('keep the domain unchanged if a new file has a duplicate', async () => {
    const { reload } = await start({ a: withLimit('x', 1) }, merge);
    const { set, kept, errors } = await reload({ b: withLimit('x', 2) });
    expect(findLimit(set, 'x', 'k')).toBe(1);
    expect(kept).toEqual(['x']);
    expect(errors[0]).toContain("duplicate descriptor composite key 'x.k'");
  });
});

describe('the report of a load', () => {
  test("has a file's warnings only when that file changes, apart from the errors", async () => {
    const warned = (domain: string): string => `${withLimit(domain, 1)}---\ndomain: ignored\n`;
    const { first, reload, path, events } = await start({ b: warned('y') });
    expect(first.stats).toMatchObject({ warnings: [{ file: join(path, 'b') }], errors: 0 });
    expect(events).toEqual(['loaded']);
    const { stats, errors } = await reload({ a: INVALID, c: warned('z') });
    expect(stats).toMatchObject({ warnings: [{ file: join(path, 'c') }], errors: 1 });
    expect(errors).toEqual([INVALID_ERROR]);
  });

  test('lists a limited number of errors, but counts them all', async () => {
    const descriptors = Array.from({ length: PROBLEMS_MAX }, () => 1).join();
    const { first, registry } = await start({
      a: INVALID,
      b: `domain: y\ndescriptors: [${descriptors}]`,
      c: withLimit('z', 1),
    });
    expect([first.errors.length, first.stats?.errors]).toEqual([PROBLEMS_MAX, PROBLEMS_MAX + 1]);
    expect(registry.problem).toContain(INVALID_ERROR);
  });
});

describe("the active files' text", () => {
  test.each([false, true])('is the last valid one (merge: %s)', async (merge) => {
    const a = `# für alle\n${withLimit('x', 1)}`;
    const { path, registry, reload } = await start({ a }, { merge, keepsTexts: true });
    const [{ fingerprint }] = registry.texts as [LimitsText];
    await reload({ a: INVALID, b: withLimit('y', 2) });
    const texts = registry.texts.map(({ file, text, ...rest }) => ({
      ...rest,
      file: relative(path, file),
      text: Buffer.from(text).toString(),
    }));
    expect(texts).toEqual([
      { domain: 'x', file: 'a', text: a, fingerprint },
      { domain: 'y', file: 'b', text: withLimit('y', 2), fingerprint: expect.any(String) },
    ]);
    expect(texts[1]?.fingerprint).not.toBe(fingerprint);
  });

  test('is not kept without the admin API', async () => {
    expect((await start({ a: withLimit('x', 1) })).registry.texts).toEqual([]);
  });
});
