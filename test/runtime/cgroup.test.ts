import { expect, test, vi } from 'vitest';
import { findCpuLimit, readContainerBytes } from '../../src/runtime/cgroup.ts';
import { CgroupFiles } from '../support/cgroup-files.ts';

const V1 = '5:cpuset:/other\n4:cpu,cpuacct:/docker/a\n0::/other';
const buildV1 = (directory: string, quota: string): Record<string, string> => ({
  [`${directory}/cpu.cfs_quota_us`]: quota,
  [`${directory}/cpu.cfs_period_us`]: '100000',
});

test.each<[string, string, Record<string, string>, number | undefined]>([
  ['a version 2 container', '0::/', { 'cpu.max': '25000 100000' }, 0.25],
  ['another period', '0::/', { 'cpu.max': '20000 10000' }, 2],
  ['version 2 without a limit', '0::/', { 'cpu.max': 'max 100000' }, undefined],
  ['a stricter parent', '0::/a/b', { 'a/cpu.max': '1000 2000', 'a/b/cpu.max': '1000 1000' }, 0.5],
  ['a stricter child', '0::/a/b', { 'a/cpu.max': '4000 2000', 'a/b/cpu.max': '1000 1000' }, 1],
  ['a version 1 host', V1, { ...buildV1('cpu', '-1'), ...buildV1('cpu/docker/a', '50000') }, 0.5],
  ['a version 1 container', V1, buildV1('cpu', '10000'), 0.1],
  ['version 1 without a limit', V1, buildV1('cpu', '-1'), undefined],
  ['an unknown format', '0::/', { 'cpu.max': '25000' }, undefined],
  ['no mounted cgroups', '0::/a', {}, undefined],
  ['no cgroups', '', {}, undefined],
])('reads the CPU limit with %s', (_, memberships, files, cores) => {
  using cgroup = new CgroupFiles(memberships, files);
  expect(findCpuLimit(cgroup.root)?.cores).toBe(cores);
});

const MIB = 2 ** 20;
const V1_UNLIMITED = 2 ** 63 - 4096;

test.each([
  ['a reservation in a container', 'memory', 128 * MIB, 1024 * MIB],
  ['a reservation on a host', 'memory/docker/a', 128 * MIB, 1024 * MIB],
  ['only a reservation', 'memory', 128 * MIB, V1_UNLIMITED],
  ['no reservation', 'memory', V1_UNLIMITED, 256 * MIB],
])('reads the memory limit of version 1 with %s', (_, directory, reservation, limit) => {
  using cgroup = new CgroupFiles('4:memory:/docker/a', {
    [`${directory}/memory.soft_limit_in_bytes`]: String(reservation),
    [`${directory}/memory.limit_in_bytes`]: String(limit),
  });
  // Node reads the kernel's files natively, and returns the lower value.
  using constrainedMemory = vi.spyOn(process, 'constrainedMemory');
  constrainedMemory.mockReturnValue(Math.min(reservation, limit));
  expect(readContainerBytes(cgroup.root)).toBe(limit);
});
