/** Checks which blocks of `*=VALUE` page, how soon, and with which command. */
import { test } from 'vitest';
import { describeWithPrometheus } from '../../support/programs.ts';
import { useSimulatedFleet } from './simulated-fleet.ts';
import { BLOCK_SITUATIONS, checkBlockSituation } from './value-blocks.ts';

describeWithPrometheus('with promtool', () => {
  const play = useSimulatedFleet();

  test.each(BLOCK_SITUATIONS.filter(({ isQuick }) => isQuick))('$name', (situation) =>
    checkBlockSituation(play, situation),
  );
});
