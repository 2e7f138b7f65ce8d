/**
 * Runs the Helm chart in a real Kubernetes cluster. No call may be lost during an upgrade, a rollback, an eviction or a
 * quota leader crash, and a rollout must stop with a denied Redis user, an invalid limits file or no Redis.
 * Run `npm run test:kubernetes` as root on Linux.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';
import packageJson from '../../package.json' with { type: 'json' };
import { ensureBaseImage } from '../../scripts/image/base-image.ts';
import { buildImage } from '../../scripts/image/build-image.ts';
import { Podman } from '../../scripts/image/podman.ts';
import { loadCrd } from '../shipped/gateway-schemas.ts';
import { HELM, installKubernetesTools, KUBECTL } from '../shipped/kubernetes-tools.ts';
import { buildProgramImage } from '../shipped/program-image.ts';
import { findRedisProgram } from '../support/programs.ts';
import type { ClusterOptions, Manifest } from './cluster.ts';
import { installKubernetesPrograms } from './programs.ts';
import { runScenario } from './run-scenario.ts';
import { CALLS_PER_SECOND } from './traffic.ts';

const HOME = fileURLToPath(new URL('../../.cache/kubernetes', import.meta.url));
const SCENARIO = fileURLToPath(new URL('./scenario.ts', import.meta.url));
const INSTALLATION = fileURLToPath(new URL('./installation.ts', import.meta.url));
const FAILURES = fileURLToPath(new URL('./failures.ts', import.meta.url));
const GUIDE_IMAGE = `registry.example/weir:${packageJson.version}`;
/** The first run builds Kubernetes. */
const TEST_MS_MAX = 90 * 60_000;
const PAUSE = 'localhost/pause:1';
const SCENARIO_MS_MAX = 20 * 60_000;

async function buildImageArchive(podman: Podman): Promise<string> {
  const base = await ensureBaseImage(podman);
  await buildImage(podman, base, 'localhost/weir:latest');
  await podman.run('tag', 'localhost/weir:latest', GUIDE_IMAGE);
  const redis = { program: findRedisProgram(), command: ['redis-server'] };
  await buildProgramImage(podman, base, 'redis:7', redis);
  const pause = { program: '/usr/bin/sleep', command: ['sleep', 'infinity'] };
  await buildProgramImage(podman, base, 'pause:1', pause);
  const archive = join(HOME, 'images.tar');
  rmSync(archive, { force: true });
  const images = ['localhost/weir:latest', GUIDE_IMAGE, 'localhost/redis:7', PAUSE];
  const flags = ['--quiet', '--multi-image-archive', `--output=${archive}`];
  await podman.run('save', ...flags, ...images);
  return archive;
}

/** Saves the Prometheus Operator's CRDs for the scenario, which cannot download them. */
function saveMonitoringCrds(): string {
  const path = join(HOME, 'crds.json');
  const items = ['PodMonitor', 'PrometheusRule'].map((kind) =>
    loadCrd('monitoring.coreos.com', kind),
  );
  writeFileSync(path, JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  return path;
}

let options: ClusterOptions;

beforeAll(async () => {
  mkdirSync(HOME, { recursive: true });
  await installKubernetesTools();
  options = {
    programs: await installKubernetesPrograms(),
    kubectl: KUBECTL,
    images: await buildImageArchive(new Podman()),
    pauseImage: PAUSE,
    state: join(HOME, 'state'),
  };
}, TEST_MS_MAX);

test(
  'installs as the guide says, upgrades to a Flux version and an arbitrary user, and takes the printed edits',
  async () => {
    const { installed, upgraded, user, snapshotOwners, edits } = await runScenario(
      INSTALLATION,
      [options, HELM],
      SCENARIO_MS_MAX,
    );
    expect(installed).toMatch(/Phase: +Succeeded/);
    expect(upgraded).toMatch(/Phase: +Succeeded/);
    expect(user).toBe(1_000_680_000);
    expect(new Set(snapshotOwners)).toEqual(new Set([user]));
    expect(edits).toEqual({
      'add a file and a setting': 'old.yaml: 5, shop.yaml: 5, SHADOW_MODE',
      'removal with --reuse-values': 'old.yaml: 5, shop.yaml: 5, SHADOW_MODE',
      'repeat without --set': 'shop.yaml: 5',
      'add both again': 'old.yaml: 5, shop.yaml: 5, SHADOW_MODE',
      'printed removal': 'shop.yaml: 5',
      'printed emergency edit': 'shop.yaml: 500',
      'put the edit in the values': 'shop.yaml: 500',
      'later upgrade': 'shop.yaml: 200',
      'second emergency edit': 'shop.yaml: 900',
      rollback: 'shop.yaml: 500',
      'third emergency edit': 'shop.yaml: 700',
      'upgrade without the edit': 'shop.yaml: 500',
      'kubectl edit': 'shop.yaml: 300',
      'upgrade after kubectl edit': expect.stringContaining('conflict with "kubectl-edit"'),
      'repeat with --force-conflicts': 'shop.yaml: 100',
    });
  },
  TEST_MS_MAX,
);

test(
  'monitors every replica, and loses no call while replicas are replaced',
  async () => {
    const argument = [options, HELM, saveMonitoringCrds()];
    const { monitored, codes, steps, denied } = await runScenario(
      SCENARIO,
      argument,
      SCENARIO_MS_MAX,
    );
    expect(monitored).toEqual(['server', 'server', 'voter', 'voter', 'voter']);
    expect(codes).toEqual(['OK', 'OK', 'OK', 'OK', 'OK', 'OVER_LIMIT']);
    expect(Object.keys(steps)).toEqual([
      'upgrade',
      'rollback',
      'eviction',
      'killed leader',
      'denied user',
    ]);
    expect(denied.upgrade).toContain('UPGRADE FAILED');
    expect(denied.after.filter(({ isReady }: Manifest) => isReady)).toEqual(denied.before);
    expect(denied.after).toContainEqual(
      expect.objectContaining({ isReady: false, response: expect.stringContaining('Grant ~*') }),
    );
    expect(denied.codes).toEqual(codes);
    for (const [name, { sent, lost }] of Object.entries<{ sent: number; lost: object }>(steps)) {
      expect(lost, name).toEqual({});
      expect(sent, name).toBeGreaterThan(CALLS_PER_SECOND);
    }
  },
  TEST_MS_MAX,
);

test(
  'keeps limiting through an invalid file and a Redis outage, and finishes each rollout after the repair',
  async () => {
    const results = await runScenario(FAILURES, [options, HELM], SCENARIO_MS_MAX);
    expect(results).toMatchObject({
      scaleDownAndRollOut: 'ok',
      rollOutInvalidFile: 'ok',
      rollOutWithoutRedis: { pinned: 95 },
      rollOutWithoutPlans: { during: 100, after: 0 },
      replaceOnlyPod: 100,
    });
  },
  TEST_MS_MAX,
);
