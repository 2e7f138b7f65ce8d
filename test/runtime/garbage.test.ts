/** Checks the V8 garbage collector tuning in child processes. */
import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';

const GARBAGE = new URL('../../src/runtime/garbage.ts', import.meta.url);
/** Lets all objects of one allocation site survive, then counts how many new ones are allocated young. */
const PROGRAM = `
const make = (number) => ({ number, list: [number] });
const kept = [];
for (let round = 0; round < 60; round += 1) {
  for (let i = 0; i < 20_000; i += 1) kept.push(make(i));
  gc({ type: 'minor' });
}
kept.length = 0;
let young = 0;
for (let i = 0; i < 1000; i += 1) if (%InYoungGeneration(make(i))) young += 1;
console.log(young);
`;

function countYoungAllocations(setup: string): number {
  const flags = ['--expose-gc', '--allow-natives-syntax', '--max-semi-space-size=1'];
  const args = [...flags, '--input-type=module', '--eval', setup + PROGRAM];
  return Number(execFileSync(process.execPath, args, { encoding: 'utf8' }));
}

test('objects are still allocated young after earlier ones survived collections', {
  tags: 'slow',
}, () => {
  expect(countYoungAllocations('')).toBe(0);
  const setup = `(await import('${new URL('./v8-flags.ts', GARBAGE).href}')).tuneV8();`;
  expect(countYoungAllocations(setup)).toBe(1000);
});

/** Simulates startup allocations, followed by requests whose objects mostly die young. */
const START = `
const startup = [];
for (let i = 0; i < 200_000; i += 1) startup.push({ i, list: [i] });
`;
const SERVE = `
const { PerformanceObserver, constants } = await import('node:perf_hooks');
let majorCount = 0;
const count = (list) => {
  for (const { detail } of list.getEntries()) {
    if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) majorCount += 1;
  }
};
const observer = new PerformanceObserver(count);
observer.observe({ entryTypes: ['gc'] });
const kept = [];
for (let round = 0; round < 300; round += 1) {
  for (let i = 0; i < 30_000; i += 1) {
    const object = { i, list: [i] };
    if (i % 100 === 0) kept.push(object);
  }
  await new Promise(setImmediate);
}
count({ getEntries: () => observer.takeRecords() });
console.log(majorCount, startup.length + kept.length);
`;

function countFullCollections(setup: string): number {
  const args = ['--input-type=module', '--eval', START + setup + SERVE];
  return Number.parseInt(execFileSync(process.execPath, args, { encoding: 'utf8' }), 10);
}

test('collecting startup garbage avoids a full collection under load', { tags: 'slow' }, () => {
  expect(countFullCollections('')).toBeGreaterThan(0);
  expect(countFullCollections(`(await import('${GARBAGE.href}')).collectStartupGarbage();`)).toBe(
    0,
  );
});

test('collects only the young generation', () => {
  const program = `
const { PerformanceObserver, constants } = await import('node:perf_hooks');
const { runMinorGc } = await import('${GARBAGE.href}');
const kinds = [];
const note = (list) => kinds.push(...list.getEntries().map(({ detail }) => detail.kind));
const observer = new PerformanceObserver(note);
observer.observe({ entryTypes: ['gc'] });
for (const _ of [1, 2, 3]) runMinorGc();
await new Promise(setImmediate);
note({ getEntries: () => observer.takeRecords() });
console.log(kinds.filter((kind) => kind === constants.NODE_PERFORMANCE_GC_MINOR).length, kinds.length);
`;
  const args = ['--input-type=module', '--eval', program];
  expect(execFileSync(process.execPath, args, { encoding: 'utf8' }).trim()).toBe('3 3');
});
