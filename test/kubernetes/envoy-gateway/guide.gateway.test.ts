/**
 * Runs the Envoy Gateway guide with the real controller and chart in a real Kubernetes cluster. Run
 * `npm run test:release -- envoy-gateway` as root on Debian.
 */
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import {
  describeWithEnvoy,
  describeWithReleased,
  findRedisProgram,
  PREVIOUS_RELEASE,
} from '../../support/programs.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { buildClusterOptions } from '../gateways/programs.ts';
import { runScenario } from '../run-scenario.ts';
import { buildImages } from './images.ts';
import { installPrograms } from './programs.ts';

const SCENARIO = fileURLToPath(new URL('./scenario.ts', import.meta.url));
const SCENARIO_MS_MAX = 40 * 60_000;
/** The first run builds the kubelet and Envoy Gateway. */
const TEST_MS_MAX = 150 * 60_000;

describeWithEnvoy('Envoy Gateway in Kubernetes', (envoy) =>
  describeWithReleased(PREVIOUS_RELEASE, 'with an existing service', (previousRelease) => {
    test(
      'the guide swaps the service, keeps its settings and counts, and leads back',
      async () => {
        const programs = await installPrograms();
        const redis = findRedisProgram();
        const images = await buildImages(programs.controller, { envoy, redis, previousRelease });
        const options = buildClusterOptions('envoy-gateway', programs, images);
        await ensureTimeInWindow(86_400, SCENARIO_MS_MAX / 1000);
        const results = await runScenario(SCENARIO, [options, programs], SCENARIO_MS_MAX);
        expect(results['tallyThroughChanges'].sent).toBeGreaterThan(500);
        expect(results['installAnew']).toMatchObject({ failed: 0 });
      },
      TEST_MS_MAX,
    );
  }),
);
