/** Checks the V8 compiler tuning in child processes, which compile synchronously so that only call counts matter. */
// @module-tag slow
import { spawnSync } from 'node:child_process';
import { getPriority } from 'node:os';
import { expect, test } from 'vitest';

const V8_FLAGS = new URL('../../src/runtime/v8-flags.ts', import.meta.url);
const TUNE = `(await import('${V8_FLAGS.href}')).tuneV8();`;
const TUNE_FOR_CPU_LIMIT = TUNE.replace('tuneV8', 'tuneV8ForCpuLimit');
const PROGRAM = `
const add = (a, b) => (a + b) % 7;
function countCalls() {
  let calls = 0;
  for (; calls < 100_000 && !%ActiveTierIsTurbofan(add); calls += 1) add(calls, 1);
  return calls;
}
%NeverOptimizeFunction(countCalls);
console.log(countCalls());
`;

function runProgram(program: string, ...options: string[]): string {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', ...options];
  const args = [...flags, '--no-warnings', '--input-type=module', '--eval', program];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  // V8 only prints an error for a flag that it no longer has.
  expect(stderr).toBe('');
  return stdout.trim();
}

function countCallsUntilOptimized(setup: string, ...options: string[]): number {
  return Number(runProgram(setup + PROGRAM, ...options));
}

test('a function is fully optimized after far fewer calls, unless the user sets the threshold', () => {
  expect(countCallsUntilOptimized(TUNE)).toBeLessThan(countCallsUntilOptimized('') / 2);
  expect(countCallsUntilOptimized(TUNE, '--invocation_count_for_turbofan=9000')).toBeGreaterThan(
    5000,
  );
});

test('under a CPU limit, a function is fully optimized late, but still is', () => {
  const calls = countCallsUntilOptimized(TUNE + TUNE_FOR_CPU_LIMIT);
  expect(calls).toBeGreaterThan(20_000);
  expect(calls).toBeLessThan(100_000);
});

test('no function is fully optimized until every hold has ended', () => {
  const hold = `const { withoutTurboFan } = await import('${V8_FLAGS.href}');
const holds = [Promise.withResolvers(), Promise.withResolvers()];
const ends = holds.map(({ promise }) => withoutTurboFan(() => promise).catch(() => {}));`;
  const release = `
holds[0].resolve();
await ends[0];
console.log(countCalls());
holds[1].reject();
await ends[1];
console.log(countCalls());`;
  const [held, stillHeld, released] = runProgram(TUNE + hold + PROGRAM + release).split('\n');
  expect([held, stillHeld]).toEqual(['100000', '100000']);
  expect(Number(released)).toBeLessThan(10_000);
});

const HOLD = `await (await import('${V8_FLAGS.href}')).withoutTurboFan`;

test('a function that was hot during a hold is not fully optimized as soon as the hold ends', () => {
  const program = PROGRAM.replace(
    'console.log',
    `${HOLD}(async () => { for (let call = 0; call < 1500; call += 1) add(call, 1); });\n$&`,
  );
  expect(Number(runProgram(TUNE + program, '--no-use-osr'))).toBeGreaterThan(2000);
});

test.each([
  ['by default', TUNE, []],
  ['under a CPU limit', TUNE + TUNE_FOR_CPU_LIMIT, []],
  ['if the user sets it', TUNE, ['--invocation-count-for-turbofan=9000']],
])('a hold restores the threshold %s', (_, setup, options) => {
  expect(countCallsUntilOptimized(`${setup}${HOLD}(async () => {});`, ...options)).toBe(
    countCallsUntilOptimized(setup, ...options),
  );
});

test('optimized code that reads bytes survives the first detached buffer', () => {
  const program = `
const read = (bytes) => bytes[0];
const bytes = new Uint8Array(1);
%PrepareFunctionForOptimization(read);
read(bytes);
%OptimizeFunctionOnNextCall(read);
read(bytes);
const buffer = new ArrayBuffer(1);
structuredClone(buffer, { transfer: [buffer] });
console.log(%ActiveTierIsTurbofan(read));
`;
  expect(runProgram(program)).toBe('false');
  expect(runProgram(TUNE + program)).toBe('true');
});

test.runIf(process.platform === 'linux')(
  "lowers the priority of only V8's threads, and only once",
  () => {
    const program = `const { lowerBackgroundPriority } = await import('${V8_FLAGS.href}');
const { readdirSync, readFileSync } = await import('node:fs');
const { getPriority } = await import('node:os');
lowerBackgroundPriority();
lowerBackgroundPriority();
const threads = readdirSync('/proc/self/task').map((id) => [
  readFileSync(\`/proc/self/task/\${id}/comm\`, 'utf8').includes('V8Worker'),
  getPriority(Number(id)),
].join());
console.log([...new Set(threads)].sort().join(' '));`;
    expect(runProgram(program)).toBe(
      `false,${getPriority()} true,${Math.min(19, getPriority() + 6)}`,
    );
  },
);
