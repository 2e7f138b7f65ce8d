/** Gives a host name first addresses that drop all packets, as a lost host does. */
import dns from 'node:dns';
import { once } from 'node:events';
import { connect } from 'node:net';
import { Worker } from 'node:worker_threads';
import { onTestFinished, vi } from 'vitest';

/** Linux queues one connection more than the backlog, and then drops each SYN. */
const BACKLOG = 1;
const NEVER_ACCEPT = `
  const { parentPort, workerData } = require('node:worker_threads');
  require('node:net').createServer().listen(workerData, () => {
    parentPort.postMessage('listening');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;

/** Until the test finishes, a Redis host name resolves to the loopback addresses `dead`, and then to 127.0.0.1. */
export async function addDeadAddresses(dead: readonly string[], port: number): Promise<void> {
  await Promise.all(dead.map((host) => dropPackets(host, port)));
  const addresses = [...dead, '127.0.0.1'].map((address) => ({ address, family: 4 }));
  const spy = vi.spyOn(dns.promises, 'lookup').mockResolvedValue(addresses as never);
  onTestFinished(() => spy.mockRestore());
}

async function dropPackets(host: string, port: number): Promise<void> {
  const workerData = { host, port, backlog: BACKLOG };
  const worker = new Worker(NEVER_ACCEPT, { eval: true, workerData });
  onTestFinished(async () => {
    await worker.terminate();
  });
  await once(worker, 'message');
  for (let queued = 0; queued <= BACKLOG; queued += 1) {
    const socket = connect(port, host).on('error', () => {});
    onTestFinished(() => void socket.destroy());
    await once(socket, 'connect');
  }
}
