import { expect, test } from 'vitest';
import { watchCpuThrottling } from '../../../src/admin/problems/cpu-throttling.ts';
import { type CpuLimit, findCpuLimit } from '../../../src/runtime/cgroup.ts';
import { CgroupFiles } from '../../support/cgroup-files.ts';

test.each([
  ['25000 100000', 120],
  ['2500 10000', 1200],
])('with cpu.max %s, reports %i recent throttled periods, but not the startup', (max, periods) => {
  using cgroup = new CgroupFiles('0::/', { 'cpu.max': max });
  const atStart = 5000;
  let now = 0;
  cgroup.setThrottledPeriods(atStart);
  const listProblems = watchCpuThrottling(findCpuLimit(cgroup.root) as CpuLimit, () => now);
  cgroup.setThrottledPeriods(atStart + periods - 1);
  expect(listProblems()).toEqual([]);
  now = 119_000;
  cgroup.setThrottledPeriods(atStart + periods);
  expect(listProblems()).toEqual([
    { kind: 'cpu_throttled', text: expect.stringContaining(' 10% ') },
  ]);
  now = 130_000;
  expect(listProblems()).toEqual([]);
});
