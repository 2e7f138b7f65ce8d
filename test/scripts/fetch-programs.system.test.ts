/** Runs a copy of scripts/fetch-programs.mjs on a machine that has no Redis and cannot download one. */
import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../scripts/tools.mjs';
import { findRedisProgram } from '../support/programs.ts';

const ON_MACOS = 'data:text/javascript,Object.defineProperty(process,"platform",{value:"darwin"})';

test('without Redis, the tests stop with one message until it is installed, and the demo starts', () => {
  const cwd = mkdtempSync(join(tmpdir(), 'weir-fetch-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  cpSync(join(ROOT, 'scripts'), join(cwd, 'scripts'), { recursive: true });
  symlinkSync(join(ROOT, 'test'), join(cwd, 'test'));
  const fetchGroup = (group: string): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, ['--import', ON_MACOS, 'scripts/fetch-programs.mjs', group], {
      cwd,
      env: { PATH: cwd },
      encoding: 'utf8',
    });

  for (const group of ['quick', 'test']) {
    const { status, stderr } = fetchGroup(group);
    expect(stderr).toMatch(/^weir: cannot fetch a Redis server: .*brew install redis.*\n$/);
    expect(status).toBe(1);
  }
  expect(fetchGroup('demo')).toMatchObject({ status: 0, stderr: '' });

  symlinkSync(findRedisProgram(), join(cwd, 'redis-server'));
  expect(fetchGroup('quick')).toMatchObject({ status: 0, stderr: '' });
});
