/** Builds the images that a gateway's test runs. The cluster cannot pull any. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { ensureBaseImage } from '../../../scripts/image/base-image.ts';
import { buildImage } from '../../../scripts/image/build-image.ts';
import { Podman } from '../../../scripts/image/podman.ts';
import { fromPath } from '../../../scripts/program-sources.mjs';
import { type Gateway, readObjects } from '../../integration/gateways/scenarios.ts';
import { buildProgramImage, redisImage } from '../../shipped/program-image.ts';
import { HOME, PAUSE_IMAGE } from './programs.ts';

const readImage = (valuesFile: string): string =>
  readObjects(valuesFile)[0].config.envoyGateway.provider.kubernetes.rateLimitDeployment.container
    .image;

export const USER_VALUES = 'test/integration/gateways/inputs/envoy-gateway-user-values.yaml';
export const WEIR_IMAGE = readImage('k8s/gateways/envoy-gateway-values.yaml');
export const OLD_IMAGE = readImage(USER_VALUES);
export const REDIS_IMAGE = 'localhost/redis:7';

export interface ImagePrograms {
  readonly envoy: string;
  readonly redis: string;
  /** The entry point of the previous release. */
  readonly previousRelease: string;
}

/** Returns the path of an archive with all images. `buildOwn` builds the gateway's images, and returns their names. */
export async function buildImageArchive(
  gateway: Gateway,
  programs: ImagePrograms,
  buildOwn: (podman: Podman, base: string) => Promise<string[]>,
): Promise<string> {
  const podman = new Podman();
  const base = await ensureBaseImage(podman);
  await buildImage(podman, base, WEIR_IMAGE);
  await buildProgramImage(podman, base, basename(REDIS_IMAGE), redisImage(programs.redis));
  const sleep = { program: '/usr/bin/sleep', command: ['sleep', 'infinity'] };
  await buildProgramImage(podman, base, basename(PAUSE_IMAGE), sleep);
  await buildOldService(podman, base, programs.previousRelease);
  const names = [
    WEIR_IMAGE,
    REDIS_IMAGE,
    PAUSE_IMAGE,
    OLD_IMAGE,
    ...(await buildOwn(podman, base)),
  ];
  const archive = join(HOME, `${gateway}-images.tar`);
  rmSync(archive, { force: true });
  await podman.run('save', '--quiet', '--multi-image-archive', `--output=${archive}`, ...names);
  return archive;
}

/** Without envoyproxy/ratelimit on the PATH, the previous release stands in for it, and writes the same keys. */
async function buildOldService(podman: Podman, base: string, main: string): Promise<void> {
  const reference = findReference();
  if (reference !== null) {
    const lines = [`FROM ${base}`, `COPY ${basename(reference)} /bin/ratelimit`];
    return buildFromLines(podman, OLD_IMAGE, dirname(reference), lines);
  }
  return buildFromLines(podman, OLD_IMAGE, dirname(dirname(main)), [
    `FROM ${base}`,
    'COPY . /old/',
    'ENV KEY_FORMAT=reference',
    `RUN printf '#!/bin/sh\\nexec node /old/src/main.ts\\n' > /bin/ratelimit && chmod -R a+rX /old && chmod 755 /bin/ratelimit`,
  ]);
}

export function findReference(): string | null {
  try {
    return fromPath('ratelimit');
  } catch {
    return null;
  }
}

export async function buildFromLines(
  podman: Podman,
  name: string,
  context: string,
  lines: readonly string[],
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-image-'));
  try {
    writeFileSync(join(folder, 'Containerfile'), lines.join('\n'));
    // The context's own ignore file is for another build.
    writeFileSync(join(folder, 'ignore'), 'test\ndocs\n');
    const files = [`--file=${folder}/Containerfile`, `--ignorefile=${folder}/ignore`];
    const flags = ['--isolation=chroot', '--pull=never', '--layers=false'];
    await podman.run('build', ...files, ...flags, `--tag=${name}`, context);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
