/**
 * Plants bugs with Stryker in random lines of each area, and counts how many the area's tests notice. MUTATED_LINES sets
 * the size of the sample, and TEST_SEED selects another one. The survivors and timeouts are listed in .cache/mutation.
 */
import { spawnSync } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { installTools, ROOT } from '../../scripts/tools.mjs';
import { buildSuffixPattern, SUITES, UNIT_SUITES } from '../support/runner/suites.ts';
import { createSeededRandom } from '../support/simulated-disk.ts';
import { AREAS, type Area } from './areas.ts';

const TOOLS = join(ROOT, 'tools/mutation');
const REPORTS = join(ROOT, '.cache/mutation');
const LINES_PER_AREA = Number(process.env['MUTATED_LINES'] ?? 250);
const AREA_MS_MAX = 3_600_000;
/** Some mutants change no behavior, so no area can reach 100%. */
const DETECTED_RATIO_MIN = 0.7;
const SLOW_TESTS = SUITES.filter((suite) => !UNIT_SUITES.includes(suite)).map(buildSuffixPattern);

interface Mutant {
  readonly status: string;
  readonly replacement: string;
  readonly location: Record<'start' | 'end', { line: number; column: number }>;
}

/** Returns Stryker's ranges. A line has about two mutants, unless it is a comment or only declares something. */
function sampleLines({ folder }: Area): string[] {
  const lines = globSync(`src/${folder}/**/*.ts`, { cwd: ROOT })
    .toSorted()
    .flatMap((file) =>
      readFileSync(join(ROOT, file), 'utf8')
        .split('\n')
        .flatMap((text, index) =>
          /^ +(?![ *]|\/[*/]|readonly ).*[-+*<>=?!&|(]/.test(text)
            ? `${file}:${index + 1}-${index + 1}`
            : [],
        ),
    );
  const random = createSeededRandom(Number(process.env['TEST_SEED'] ?? 1));
  return Array.from({ length: LINES_PER_AREA }, () =>
    lines.splice(random(lines.length || 1), 1),
  ).flat();
}

function listTests({ tests }: Area): string[] {
  return tests.flatMap((pattern) => {
    const exclude = pattern.includes('*') ? SLOW_TESTS : [];
    const files = globSync(`test/${pattern}.test.ts`, { cwd: ROOT, exclude });
    if (files.length === 0) throw new Error(`no test matches '${pattern}': update areas.ts`);
    return files;
  });
}

function runStryker(area: Area, name: string): { status: string; text: string }[] {
  const [config, report] = [join(REPORTS, `${name}.config.json`), join(REPORTS, `${name}.json`)];
  const options = {
    mutate: sampleLines(area),
    // Messages may be reworded, and a mutant in a module's top level needs a whole run of its own.
    mutator: { excludedMutations: ['StringLiteral'] },
    ignoreStatic: true,
    plugins: [join(TOOLS, 'node_modules/@stryker-mutator/vitest-runner/dist/src/index.js')],
    testRunner: 'vitest',
    vitest: { configFile: join(TOOLS, 'vitest.config.ts'), pool: 'forks' },
    ignorePatterns: ['/.cache', '/dist', '/tools', '/tsconfig.json'],
    tempDirName: join(REPORTS, 'sandbox'),
    buildCommand: `ln -s ${join(ROOT, '.cache')} .cache`,
    disableTypeChecks: false,
    dryRunTimeoutMinutes: 15,
    timeoutMS: 20_000,
    reporters: ['json'],
    jsonReporter: { fileName: report },
  };
  writeFileSync(config, JSON.stringify(options));
  const MUTATION_TESTS = JSON.stringify(listTests(area));
  const { status, stdout, stderr } = spawnSync(
    join(TOOLS, 'node_modules/.bin/stryker'),
    ['run', config],
    {
      cwd: ROOT,
      env: { ...process.env, MUTATION_TESTS, TEST_SEED: '1' },
      encoding: 'utf8',
      timeout: AREA_MS_MAX,
    },
  );
  expect(status, stdout + stderr).toBe(0);
  const files: Record<string, { source: string; mutants: Mutant[] }> = JSON.parse(
    readFileSync(report, 'utf8'),
  ).files;
  return Object.entries(files).flatMap(([file, { source, mutants }]) =>
    mutants
      .filter((mutant) => mutant.status !== 'Ignored')
      .map(({ status: result, replacement, location: { start, end } }) => {
        const line = source.split('\n')[start.line - 1];
        const original = line?.slice(start.column - 1, end.column - 1);
        return {
          status: result,
          text: `${file}:${start.line} ${result}: ${original} → ${replacement}`,
        };
      }),
  );
}

beforeAll(async () => {
  mkdirSync(REPORTS, { recursive: true });
  await installTools(TOOLS);
});

test.each(AREAS)('the tests of $folder kill its mutants', { timeout: AREA_MS_MAX }, (area) => {
  const name = area.folder.replaceAll('/', '-');
  const mutants = runStryker(area, name);
  const killed = mutants.filter(({ status }) => status === 'Killed').length;
  // A mutant that hangs the tests would fail CI too, but no assertion has caught it.
  const timeouts = mutants.filter(({ status }) => status === 'Timeout').length;
  const survivors = mutants.length - killed - timeouts;
  const summary = [
    `${area.folder}: of ${mutants.length} mutants, ${killed} killed, ${timeouts} timed out, ${survivors} survived`,
    ...mutants.filter(({ status }) => status !== 'Killed').map(({ text }) => text),
  ].join('\n');
  writeFileSync(join(REPORTS, `${name}.txt`), `${summary}\n`);
  expect((killed + timeouts) / mutants.length, summary).toBeGreaterThanOrEqual(DETECTED_RATIO_MIN);
});
