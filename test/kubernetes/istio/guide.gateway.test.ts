/**
 * Runs the Istio guide with istiod, its agent and its charts, on upstream Envoy, in a real Kubernetes cluster. Run
 * `npm run test:release -- istio` as root on Debian.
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
/** The first run builds the kubelet and Istio. */
const TEST_MS_MAX = 150 * 60_000;

describeWithEnvoy('Istio in Kubernetes', (envoy) =>
  describeWithReleased(PREVIOUS_RELEASE, 'with an existing service', (previousRelease) => {
    test(
      'the guide limits gateways and sidecars exactly, inside and outside a strict mesh',
      async () => {
        const programs = await installPrograms();
        const redis = findRedisProgram();
        const images = await buildImages(programs, { envoy, redis, previousRelease });
        const options = buildClusterOptions('istio', programs, images);
        await ensureTimeInWindow(86_400, SCENARIO_MS_MAX / 1000);
        const results = await runScenario(SCENARIO, [options, programs], SCENARIO_MS_MAX);
        expect(results['restartInMesh'].sent).toBeGreaterThan(500);
        expect(results['compareIstioTask']).toMatchObject({ page: '200 429', api: '200 200 429' });
      },
      TEST_MS_MAX,
    );
  }),
);
