/** Follows the runbook of each page with a real Weir, Redis and Envoy. */
import { expect, test } from 'vitest';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import { TIMED_FIXES, UNTIMED_FIXES } from './real-fixes.ts';
import { runFix } from './run-fix.ts';

/** A test can wait twice for a verdict, which takes whole minutes into account. */
const ALONE = { timeout: 360_000 };
const CONCURRENT = { ...ALONE, concurrent: true };

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  describeWithPrometheus('and promtool', () => {
    for (const fix of UNTIMED_FIXES) {
      test(fix.name, CONCURRENT, async () => {
        expect(await runFix(envoyPath, fix)).toBe('');
      });
    }

    for (const fix of TIMED_FIXES) {
      test(fix.name, ALONE, async () => {
        expect(await runFix(envoyPath, fix, { isTimed: true })).toBe('');
      });
    }
  });
});
