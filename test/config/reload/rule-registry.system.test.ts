/** Loads and reloads real files. */
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { FOLDER_DEPTH_MAX } from '../../../src/config/size-limits.ts';
import { RuleStats } from '../../../src/core/counting/rule-stats.ts';
import { findLimit, type RegistryOptions, startRegistry } from '../start-registry.ts';
import { buildLimitsFile, createLimitsDirectory, makePipe } from '../support.ts';

/** Builds a file with one rule that allows `n` requests for each value of key `k`. */
const withLimit = (domain: string, n: number): string =>
  `domain: ${domain}\ndescriptors:\n  - {key: k, rate_limit: {unit: hour, requests_per_unit: ${n}}}\n`;

/** The file `a` gives the domain `x` a limit of 1. */
async function startWithOneFile(options?: RegistryOptions) {
  const path = createLimitsDirectory({ a: withLimit('x', 1) });
  return { path, ...(await startRegistry(path, options)) };
}

describe('the first load', () => {
  test('activates every domain', async () => {
    const path = createLimitsDirectory({
      a: withLimit('x', 1),
      'sub/b': buildLimitsFile('y', 'k', 'j'),
    });
    const { registry, first, events } = await startRegistry(path);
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
    const { registry, events } = await startRegistry(createLimitsDirectory());
    expect(events).toEqual(['loaded']);
    expect(registry.current?.domains.size).toBe(0);
  });

  test('activates nothing if all files are invalid', async () => {
    const { registry, first, events } = await startRegistry(
      createLimitsDirectory({ a: 'domain: x\nfoo: 1\n' }),
    );
    expect(events).toEqual(['rejected']);
    expect(registry.current).toBeNull();
    expect(first.errors).toEqual(["a:2:1 foo config error, unknown key 'foo'"]);
  });

  test('activates nothing if the directory is missing', async () => {
    const path = join(createLimitsDirectory(), 'none');
    const { registry, first } = await startRegistry(path);
    expect(registry.current).toBeNull();
    expect(first.errors[0]).toContain('no such directory');
  });

  test('activates the valid files and reports the broken domains', async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1), b: 'domain: y\nfoo: 1\n' });
    const { registry, first, events } = await startRegistry(path);
    expect(events).toEqual(['loaded', 'rejected']);
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
    expect(registry.current?.brokenDomains).toEqual(new Set(['y']));
    expect(first.stats?.errors).toBe(1);
    expect(first.kept).toEqual([]);
  });

  test('loads a domain that spans several slices', async () => {
    const keys = Array.from({ length: 1201 }, (_, i) => `k=v${i}`);
    const { registry, first } = await startRegistry(
      createLimitsDirectory({ a: buildLimitsFile('x', ...keys) }),
    );
    expect(first.stats?.rules).toBe(1201);
    expect(findLimit(registry.current, 'x', 'k', 'v1200')).toBe(1);
  });
});

describe('a reload detects', () => {
  test.each<[string, (path: string) => void]>([
    ['an edit of the same length', (path) => writeFileSync(join(path, 'a'), withLimit('x', 2))],

    [
      'a rename over the file',
      (path) => {
        writeFileSync(join(dirname(path), 'new'), withLimit('x', 2));
        renameSync(join(dirname(path), 'new'), join(path, 'a'));
      },
    ],
    [
      'a file deleted and another in its place',
      (path) => {
        rmSync(join(path, 'a'));
        writeFileSync(join(path, 'b'), withLimit('x', 2));
      },
    ],
    [
      'a file in a new folder',
      (path) => {
        rmSync(join(path, 'a'));
        mkdirSync(join(path, 'sub'));
        writeFileSync(join(path, 'sub/a'), withLimit('x', 2));
      },
    ],
    [
      'the directory replaced',
      (path) => {
        renameSync(path, `${path}.old`);
        mkdirSync(path);
        writeFileSync(join(path, 'a'), withLimit('x', 2));
      },
    ],
  ])('%s', async (_name, change) => {
    const { path, registry, until } = await startWithOneFile();
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
    change(path);
    await until(({ set }) => findLimit(set, 'x', 'k') === 2);
    expect(findLimit(registry.current, 'x', 'k')).toBe(2);
  });

  test('a new file', async () => {
    const { path, until } = await startWithOneFile();
    writeFileSync(join(path, 'b'), withLimit('y', 2));
    const { set, stats } = await until((load) => findLimit(load.set, 'y', 'k') === 2);
    expect(set?.version).toBe(2);
    expect(stats?.compiledDomains).toBe(1);
  });

  test('a ConfigMap update that swaps the ..data symlink', async () => {
    const path = createLimitsDirectory({
      '..1/limits.yaml': withLimit('x', 1),
      '..2/limits.yaml': withLimit('x', 2),
      '..3/limits.yaml': withLimit('x', 3),
    });
    symlinkSync('..1', join(path, '..data'));
    symlinkSync('..data/limits.yaml', join(path, 'limits.yaml'));
    const { until, first } = await startRegistry(path);
    expect(first.stats?.files).toBe(1);
    for (const version of [2, 3]) {
      symlinkSync(`..${version}`, join(path, '..data_tmp'));
      renameSync(join(path, '..data_tmp'), join(path, '..data'));
      rmSync(join(path, `..${version - 1}`), { recursive: true });
      await until(({ set }) => findLimit(set, 'x', 'k') === version);
    }
  });

  test('a swapped root symlink above the directory', async () => {
    const base = createLimitsDirectory({
      'one/ratelimit/config/a': withLimit('x', 1),
      'two/ratelimit/config/a': withLimit('x', 2),
      'three/ratelimit/config/a': withLimit('x', 3),
    });
    const root = join(base, 'current');
    symlinkSync('one', root);
    const { until } = await startRegistry(join(root, 'ratelimit/config'), { watchRoot: root });
    for (const [target, limit] of Object.entries({ two: 2, three: 3 })) {
      symlinkSync(target, join(base, 'next'));
      renameSync(join(base, 'next'), root);
      await until(({ set }) => findLimit(set, 'x', 'k') === limit);
    }
  });

  test('a directory that is created after startup', async () => {
    const path = join(createLimitsDirectory(), 'later');
    const { until } = await startRegistry(path);
    mkdirSync(path);
    writeFileSync(join(path, 'a'), withLimit('x', 1));
    await until(({ set }) => findLimit(set, 'x', 'k') === 1);
  });
});

describe('an invalid file', () => {
  test("keeps its previous rules while other files' changes apply", async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1), b: withLimit('y', 1) });
    const { until, events, registry } = await startRegistry(path);
    writeFileSync(join(path, 'a'), 'domain: x\nfoo: 1\n');
    const invalid = await until(({ errors }) => errors.length > 0);
    expect(invalid.kept).toEqual(['x']);
    expect(events.slice(-2)).toEqual(['loaded', 'rejected']);
    writeFileSync(join(path, 'b'), withLimit('y', 2));
    const { set, errors } = await until(
      (load) => findLimit(load.set, 'y', 'k') === 2 && load.errors.length > 0,
    );
    expect(findLimit(set, 'x', 'k')).toBe(1);
    expect(errors).toEqual(["a:2:1 foo config error, unknown key 'foo'"]);
    expect(registry.problem).toBe(`${path}/${errors[0]}`);
    writeFileSync(join(path, 'a'), withLimit('x', 3));
    const fixed = await until((load) => findLimit(load.set, 'x', 'k') === 3);
    expect(fixed.errors).toEqual([]);
    expect(registry.problem).toBeNull();
  });

  test('recovers without recompiling when it is reverted', async () => {
    const { path, until, registry } = await startWithOneFile();
    const rules = registry.current?.domains.get('x');
    writeFileSync(join(path, 'a'), 'domain: x\nfoo: 1\n');
    await until(({ errors }) => errors.length > 0);
    writeFileSync(join(path, 'a'), withLimit('x', 1));
    const { stats } = await until(({ errors }) => errors.length === 0);
    expect(stats?.compiledDomains).toBe(0);
    expect(registry.current?.domains.get('x')).toBe(rules);
  });

  test('releases its domain when it is deleted', async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1), b: withLimit('y', 1) });
    const { until } = await startRegistry(path);
    writeFileSync(join(path, 'a'), '{');
    await until(({ errors }) => errors.length > 0);
    rmSync(join(path, 'a'));
    await until(({ set, errors }) => set?.domains.has('x') === false && errors.length === 0);
  });

  test('keeps all rules active if the whole directory disappears', async () => {
    const { path, until, registry } = await startWithOneFile();
    rmSync(path, { recursive: true });
    const { kept } = await until(({ errors }) => errors.length > 0);
    expect(kept).toEqual(['x']);
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
  });
});

describe('merged files', () => {
  test('form one domain in file name order', async () => {
    const path = createLimitsDirectory({
      b: 'domain: x\ndescriptors: [{key: k, value: a*, rate_limit: {unit: hour, requests_per_unit: 2}}]',
      a: 'domain: x\ndescriptors: [{key: k, value: "*", rate_limit: {unit: hour, requests_per_unit: 1}}]',
    });
    const { registry, first } = await startRegistry(path, { merge: true });
    expect(first.stats).toMatchObject({ files: 2, domains: 1, rules: 2 });
    expect(findLimit(registry.current, 'x', 'k', 'ab')).toBe(1);
  });

  test("each fall back to their last valid text while other files' changes apply", async () => {
    const part = (key: string, n: number): string =>
      withLimit('x', n).replace('key: k', `key: ${key}`);
    const path = createLimitsDirectory({ a: part('a', 1), b: part('b', 1), c: part('c', 1) });
    const { until } = await startRegistry(path, { merge: true });
    writeFileSync(join(path, 'b'), `${part('b', 2)}\t- {key: d}\n`);
    await until(({ errors }) => errors.length > 0);
    writeFileSync(join(path, 'c'), part('c', 2));
    const { set, kept, errors } = await until(
      (load) => findLimit(load.set, 'x', 'c') === 2 && load.errors.length > 0,
    );
    expect([findLimit(set, 'x', 'a'), findLimit(set, 'x', 'b')]).toEqual([1, 1]);
    expect(kept).toEqual(['x']);
    expect(errors).toEqual([expect.stringMatching(/^b:4:1 .*tabs are not allowed in indentation/)]);
    // If two changed files conflict, the later one reverts to its previous text.
    writeFileSync(join(path, 'a'), part('d', 3));
    writeFileSync(join(path, 'b'), part('d', 3));
    const conflict = await until((load) =>
      load.errors.some((error) => error.includes('already defined in')),
    );
    expect(['a', 'b', 'd'].map((key) => findLimit(conflict.set, 'x', key))).toEqual([null, 1, 3]);
    writeFileSync(join(path, 'b'), part('b', 3));
    const fixed = await until((load) => findLimit(load.set, 'x', 'b') === 3);
    expect(fixed.errors).toEqual([]);
  });

  test('are active from startup if valid, even if another is invalid', async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1), b: 'domain: x\n\tdescriptors:\n' });
    const { first } = await startRegistry(path, { merge: true });
    expect(findLimit(first.set, 'x', 'k')).toBe(1);
    expect([first.kept, first.broken, first.errors]).toEqual([['x'], [], [expect.any(String)]]);
  });

  test('keep the domain unchanged if a new file has a duplicate', async () => {
    const { path, until } = await startWithOneFile({ merge: true });
    writeFileSync(join(path, 'b'), withLimit('x', 2));
    const { set, kept, errors } = await until((load) => load.errors.length > 0);
    expect(findLimit(set, 'x', 'k')).toBe(1);
    expect(kept).toEqual(['x']);
    expect(errors[0]).toContain("duplicate descriptor composite key 'x.k'");
  });
});

describe('a load that fails with an internal error', () => {
  test('keeps all rules active, and the next load can succeed', async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1) });
    let isFull = false;
    const bindStats = (): RuleStats => {
      if (isFull) throw new Error('too many counters');
      return new RuleStats();
    };
    const { until, registry } = await startRegistry(path, { bindStats });
    isFull = true;
    writeFileSync(join(path, 'a'), withLimit('x', 2));
    const { errors, kept } = await until((load) => load.errors.length > 0);
    expect(errors).toEqual([`${path}: too many counters`]);
    expect(kept).toEqual(['x']);
    expect(findLimit(registry.current, 'x', 'k')).toBe(1);
    isFull = false;
    writeFileSync(join(path, 'a'), withLimit('x', 3));
    await until(({ set }) => findLimit(set, 'x', 'k') === 3);
  });
});

describe('the delay notification', () => {
  test('is sent once per slow load, which still completes', async () => {
    const { path, until, events } = await startWithOneFile({ delayedMs: 1 });
    expect(events).toEqual(['delayed 1', 'loaded']);
    writeFileSync(join(path, 'a'), `${withLimit('x', 2)}#${' '.repeat(3_000_000)}`);
    await until(({ set }) => findLimit(set, 'x', 'k') === 2);
    expect(events).toEqual(['delayed 1', 'loaded', 'delayed 1', 'loaded']);
  });
});

describe('unexpected directory entries', () => {
  test.each<[string, (path: string) => void]>([
    ['a named pipe', (path) => makePipe(join(path, 'z'))],
    ['a symlink to /dev/zero', (path) => symlinkSync('/dev/zero', join(path, 'z'))],
  ])('reports %s as an invalid file and keeps reloading', async (_name, create) => {
    const { path, until } = await startWithOneFile();
    create(path);
    const { errors } = await until((load) => load.errors.length > 0);
    expect(errors).toEqual([expect.stringMatching(/^z: .* not a regular file$/)]);
    writeFileSync(join(path, 'a'), withLimit('x', 2));
    await until(({ set }) => findLimit(set, 'x', 'k') === 2);
  });

  test('keeps reloading despite symlink cycles', async () => {
    const path = createLimitsDirectory({ a: withLimit('x', 1) });
    for (let i = 0; i < FOLDER_DEPTH_MAX; i++) symlinkSync('.', join(path, `l${i}`));
    const { until, first } = await startRegistry(path);
    expect(first.stats?.files).toBe(1);
    writeFileSync(join(path, 'a'), withLimit('x', 2));
    await until(({ set }) => findLimit(set, 'x', 'k') === 2);
  });
});

describe('closing', () => {
  test('stops further loads', async () => {
    const { path, registry, events } = await startWithOneFile();
    await registry.close();
    const open = await startRegistry(path);
    // By the second reload, the closed registry would have reported the first.
    for (const limit of [2, 3]) {
      writeFileSync(join(path, 'a'), withLimit('x', limit));
      await open.until(({ set }) => findLimit(set, 'x', 'k', 'v') === limit);
    }
    expect(events).toEqual(['loaded']);
  });

  test('aborts a running load and keeps the current rules', async () => {
    const { registry } = await startWithOneFile();
    const restart = registry.start();
    await registry.close();
    await restart;
    expect(registry.current?.version).toBe(1);
  });
});
