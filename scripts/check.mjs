/**
 * `npm run check`: runs all static checks, even if some fail. It prints one line per stage, and the full output of
 * failed stages.
 */
import { join } from 'node:path';
import { checkDocs, checkProto } from './generated.mjs';
import { fromConda } from './program-sources.mjs';
import { installTools, ROOT, runTool } from './tools.mjs';

/** The smallest supported machine has two cores. */
const PARALLEL_STAGES_MAX = 2;
/** A second tsc checker thread would double the CPU time, and would compete with the stage on the other core. */
const ONE_CHECKER = ['--checkers', '1'];

const ACTIONLINT = {
  'linux-64/actionlint-1.7.12-h8bc977c_0.conda':
    '1fff5ee0d83045ef90104ca83f52b4c44feb4ab2036fc7903fe9733f50721209',
};

async function lintWorkflows() {
  try {
    const folder = join(ROOT, '.cache/actionlint');
    return await runTool([await fromConda(ACTIONLINT, folder, 'actionlint')]);
  } catch (error) {
    return { ok: false, output: error.message };
  }
}

/** Slow stages come first, to shorten the total time. */
const STAGES = [
  ['lint', () => runTool(['oxlint', '--type-aware', '--deny-warnings'])],
  ['types', () => runTool(['tsc', '-p', '.', ...ONE_CHECKER])],
  ['console types', () => runTool(['tsc', '-p', 'src/console'])],
  ['dead code', () => runTool(['knip', '--no-progress'])],
  ['format', () => runTool(['biome', 'ci', '--colors=off', '.'])],
  ['proto lint', () => runTool(['buf', 'lint'])],
  ['generated code', checkProto],
  ['generated docs', checkDocs],
];
// actionlint is pinned only for Linux on x64, which CI uses.
if (process.platform === 'linux' && process.arch === 'x64')
  STAGES.push(['workflows', lintWorkflows]);

async function runStage([name, work]) {
  const startedAt = performance.now();
  const { ok, output } = await work();
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(1);
  console.log(`${ok ? 'ok    ' : 'FAILED'}  ${name.padEnd(16)} ${seconds.padStart(5)} s`);
  return { name, ok, output };
}

async function runAll(stages) {
  const waiting = [...stages];
  const results = [];
  const worker = async () => {
    for (let stage = waiting.shift(); stage !== undefined; stage = waiting.shift()) {
      results.push(await runStage(stage));
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_STAGES_MAX }, worker));
  return results;
}

await installTools();
const failed = (await runAll(STAGES)).filter(({ ok }) => !ok);
for (const { name, output } of failed) console.log(`\n== ${name}\n${output}`);
if (failed.length > 0) {
  console.log(
    `\n${failed.length} of ${STAGES.length} stages failed: ${failed.map(({ name }) => name).join(', ')}`,
  );
  process.exitCode = 1;
}
