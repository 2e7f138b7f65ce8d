/** One Redis, or a cluster of two primaries, whose servers a test can restart from their files or replace with a replica. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { onTestFinished } from 'vitest';
import { computeSlot } from '../../../src/counters/redis/cluster/slots.ts';
import { freePort } from '../../support/free-ports.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { until } from '../../support/waiting.ts';

export const JOURNAL_KEY = 'weir:usage-journal';

async function startServer(isCluster: boolean) {
  const directory = mkdtempSync(join(tmpdir(), 'weir-redis-'));
  const [port, busPort] = [await freePort(), await freePort()];
  const args = ['--dir', directory, '--repl-diskless-sync-delay', '0'];
  if (isCluster) args.push('--cluster-enabled', 'yes', '--cluster-port', String(busPort));
  let running = await startRedis({ port, args });
  onTestFinished(async () => {
    await running.kill();
    rmSync(directory, { recursive: true, force: true });
  });
  const call = async (line: string): Promise<string> => {
    const [command = '', ...rest] = line.split(' ');
    const client = new Redis({ host: '127.0.0.1', port });
    return String(await client.call(command, rest).finally(() => client.disconnect()));
  };
  const waitFor = (line: string, text: string) =>
    until(
      () => call(line).catch(String),
      (reply) => reply.includes(text),
    );
  const waitUntilReady = () =>
    waitFor(isCluster ? 'CLUSTER INFO' : 'PING', isCluster ? 'cluster_state:ok' : 'PONG');
  return {
    port,
    call,
    waitFor,
    waitUntilReady,
    meetCommand: `CLUSTER MEET 127.0.0.1 ${port} ${busPort}`,
    kill: () => running.kill(),
    /** The server comes back with the data of its last SAVE, if any. */
    restart: async (): Promise<void> => {
      await running.kill();
      running = await startRedis({ port, args });
      await waitUntilReady();
    },
  };
}

export type Server = Awaited<ReturnType<typeof startServer>>;

/** The first server holds the usage journal. */
export async function startServers(isCluster: boolean): Promise<Server[]> {
  const first = await startServer(isCluster);
  if (!isCluster) return [first];
  const second = await startServer(true);
  await first.call('CLUSTER ADDSLOTSRANGE 0 8191');
  await second.call('CLUSTER ADDSLOTSRANGE 8192 16383');
  await first.call(second.meetCommand);
  await Promise.all([first.waitUntilReady(), second.waitUntilReady()]);
  return computeSlot(JOURNAL_KEY) < 8192 ? [first, second] : [second, first];
}

/** Starts a replica that has the primary's current data and gets no more. The returned function fails over to it. */
export async function startLaggingReplica(
  primary: Server,
  servers: readonly Server[],
): Promise<() => Promise<void>> {
  const isCluster = servers.length > 1;
  const replica = await startServer(isCluster);
  if (isCluster) {
    for (const server of servers) await server.call(replica.meetCommand);
    await replica.waitUntilReady();
    await replica.waitFor(`CLUSTER REPLICATE ${await primary.call('CLUSTER MYID')}`, 'OK');
  } else await replica.call(`REPLICAOF 127.0.0.1 ${primary.port}`);
  await replica.waitFor('INFO replication', 'master_link_status:up');
  await primary.call('ACL SETUSER default -psync -sync');
  await primary.call('CLIENT KILL TYPE replica');
  return async () => {
    await primary.kill();
    await replica.call(isCluster ? 'CLUSTER FAILOVER TAKEOVER' : 'REPLICAOF NO ONE');
    // A managed service moves the address to the new primary.
    if (!isCluster) await replica.call(`CONFIG SET port ${primary.port}`);
  };
}
