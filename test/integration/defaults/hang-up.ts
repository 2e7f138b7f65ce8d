import { connect } from 'node:net';
import type { Envoy } from '../../support/servers/envoy.ts';

/** Sends a request as `customer`, and closes the connection while Envoy waits for Weir. The caller must hold Weir up. */
export async function hangUp(envoy: Envoy, customer: string): Promise<void> {
  const socket = connect(Number(new URL(envoy.url).port), '127.0.0.1');
  socket.write(`GET / HTTP/1.1\r\nhost: shop\r\nx-customer: ${customer}\r\n\r\n`);
  await envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls > 0);
  socket.destroy();
  await envoy.waitForStat('cluster.weir.upstream_rq_active', (calls) => calls === 0);
}
