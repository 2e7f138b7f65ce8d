/** Builds the project's Dockerfile on a local base image. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { findRegistryCaFile, getRegistryUrl } from './machine-npm.ts';
import type { Podman } from './podman.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export async function buildImage(podman: Podman, base: string, name: string): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-npmrc-'));
  const npmrc = join(folder, 'npmrc');
  const caFile = findRegistryCaFile();
  const lines = [`registry=${await getRegistryUrl()}`];
  const mounts: string[] = [];
  if (caFile !== null) {
    lines.push(`cafile=${caFile}`);
    mounts.push(`--volume=${caFile}:${caFile}:ro`);
  }
  writeFileSync(npmrc, `${lines.join('\n')}\n`);
  try {
    await podman.run(
      'build',
      // With chroot isolation, the build uses the host's network and can reach the npm registry.
      '--isolation=chroot',
      // The OCI format does not support HEALTHCHECK.
      '--format=docker',
      '--pull=never',
      // Cached layers would take 0.4 GB for each build.
      '--layers=false',
      `--build-arg=BASE=${base}`,
      `--secret=id=npmrc,src=${npmrc}`,
      ...mounts,
      `--tag=${name}`,
      ROOT,
    );
    await podman.run('image', 'prune', '--force');
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
