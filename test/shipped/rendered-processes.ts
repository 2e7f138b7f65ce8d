/** Runs the pods of rendered manifests as local processes. Only addresses, ports, paths and timeouts differ from a cluster. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { runAdminCli } from '../support/admin-replica.ts';
import { freePort } from '../support/free-ports.ts';
import { isListening, type Service, spawnService } from '../support/service.ts';
import type { Manifest } from './kubernetes-tools.ts';
import { findWorkload, type Role, resolveEnv, resolveFiles } from './rendered-pods.ts';

const OVERRIDES = {
  HOST: '127.0.0.1',
  GRPC_HOST: '127.0.0.1',
  // Only a cluster's DNS has the headless Service.
  REPLICAS_DNS_NAME: '',
  // The defaults are too short for a machine that is busy with other tests.
  REDIS_TIMEOUT: '5s',
  QUOTA_TIMEOUT: '1s',
  // These undo the defaults of `spawnService`.
  BACKEND_TYPE: '',
  RUNTIME_ROOT: '',
  RUNTIME_SUBDIRECTORY: '',
  RUNTIME_WATCH_ROOT: '',
};

export interface RunningPod {
  readonly service: Service;
  /** Returns the status and body of `/ready`. */
  readonly readReadiness: () => Promise<string>;
  /** Runs the CLI as `kubectl exec` would, and returns its exit code and output as lines of one text. */
  readonly weir: (...args: string[]) => Promise<string>;
}

/**
 * Starts every replica and voter, and stops them when the test finishes. `redisPorts` maps each Redis address in the cluster to a
 * loopback port. The pods may not be ready yet.
 */
export async function startPods(
  manifests: readonly Manifest[],
  redisPorts: Readonly<Record<string, number>>,
): Promise<Record<Role, RunningPod[]>> {
  const ports = { ...redisPorts };
  const peers = resolveEnv(manifests, 'server')['QUOTA_PEERS'] ?? '';
  for (const [address] of peers.matchAll(/(?<==)[^,]+/g)) ports[address] = await freePort();
  const pods: Record<Role, RunningPod[]> = { server: [], voter: [] };
  for (const role of ['voter', 'server'] as const) {
    const workload = findWorkload(manifests, role);
    if (workload === undefined) continue;
    const { replicas, template } = workload['spec'];
    const [{ volumeMounts }] = template.spec.containers;
    for (let index = 0; index < replicas; index++) {
      const env = resolveEnv(manifests, role, `${workload['metadata'].name}-${index}`);
      pods[role].push(
        await startPod(toLoopback(env, ports), volumeMounts, resolveFiles(manifests, role)),
      );
    }
  }
  return pods;
}

function toLoopback(env: Record<string, string>, ports: Record<string, number>): typeof env {
  const result = { ...env };
  for (const name of ['REDIS_URL', 'QUOTA_PEERS']) {
    if (env[name] === undefined) continue;
    result[name] = env[name].replaceAll(/[\w.-]+:\d+/g, (address) => {
      if (ports[address] === undefined) throw new Error(`${name}: nothing runs at ${address}`);
      return `localhost:${ports[address]}`;
    });
  }
  return result;
}

async function startPod(
  env: Record<string, string>,
  mounts: readonly Manifest[],
  files: Record<string, string>,
): Promise<RunningPod> {
  const root = mkdtempSync(join(tmpdir(), 'weir-pod-'));
  for (const { mountPath } of mounts) mkdirSync(join(root, mountPath), { recursive: true });
  for (const [path, text] of Object.entries(files)) writeFileSync(join(root, path), text);
  const rooted = Object.entries(env).map(([name, value]) => [
    name,
    value.replace(/^\//, `${root}/`),
  ]);
  const ADMIN_PORT = String(await freePort());
  const service = await spawnService({
    env: { ...Object.fromEntries(rooted), ...OVERRIDES, ADMIN_PORT },
  });
  onTestFinished(async () => {
    await service[Symbol.asyncDispose]();
    rmSync(root, { recursive: true });
  });
  await service.child.ready(() => isListening(service.ports.http));
  return {
    service,
    readReadiness: async () => {
      const response = await fetch(`http://127.0.0.1:${service.ports.http}/ready`);
      return `${response.status} ${await response.text()}`;
    },
    weir: async (...args) => (await runAdminCli({ ADMIN_PORT }, args)).join('\n'),
  };
}
