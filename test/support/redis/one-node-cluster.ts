import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { freePort } from '../free-ports.ts';
import { until } from '../waiting.ts';
import { SLOTS } from './cluster-slots.ts';
import { startRedis } from './redis-server.ts';

/** Starts a cluster whose only node serves every slot, and rejects a call with keys of two slots. */
export async function startOneNodeCluster() {
  const directory = mkdtempSync(join(tmpdir(), 'weir-slots-'));
  const cluster = ['--cluster-enabled', 'yes', '--cluster-port', String(await freePort())];
  const server = await startRedis({ args: ['--dir', directory, ...cluster] });
  const admin = new Redis(server.port);
  await admin.call('CLUSTER', 'ADDSLOTSRANGE', 0, SLOTS - 1);
  await until(
    () => admin.cluster('INFO'),
    (info) => info.includes('cluster_state:ok'),
  );
  const dispose = async (): Promise<void> => {
    admin.disconnect();
    await server.stop();
    rmSync(directory, { recursive: true, force: true });
  };
  return { server, admin, port: server.port, [Symbol.asyncDispose]: dispose };
}
