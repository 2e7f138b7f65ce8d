/** Measures CPU time, which a busy machine distorts less than wall-clock time. */

/** Long enough for the resolution of `cpuUsage`. */
const SAMPLE_MS = 200;
const SAMPLES = 9;
const WARM_UP_MS = 500;

/** Returns CPU nanoseconds per operation, where one call of `work` performs `count` operations. */
export function measureCpuNs(count: number, work: () => void): number {
  repeat(WARM_UP_MS, work);
  const samples: number[] = [];
  for (let i = 0; i < SAMPLES; i++) {
    const before = process.cpuUsage();
    const rounds = repeat(SAMPLE_MS, work);
    const { user, system } = process.cpuUsage(before);
    samples.push(((user + system) * 1000) / (rounds * count));
  }
  return samples.toSorted((a, b) => a - b)[SAMPLES >> 1] as number;
}

function repeat(forMs: number, work: () => void): number {
  const end = performance.now() + forMs;
  let rounds = 0;
  while (performance.now() < end) {
    work();
    rounds++;
  }
  return rounds;
}
