import { connect } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { PeerListener } from '../../../../src/quota/peers/transport/peer-listener.ts';

/** A documentation address (RFC 5737), which no host has. */
const NONLOCAL = { address: '192.0.2.1' };
const LOCAL = { address: '127.0.0.1' };

let listener: PeerListener;
afterEach(() => listener.close());

function listenAndConnect(...addresses: { address: string }[]): Promise<number> {
  const { promise, resolve } = Promise.withResolvers<void>();
  listener = new PeerListener({
    listen: { host: 'voter.example', port: 0 },
    tls: null,
    onConnection: (socket) => {
      socket.destroy();
      resolve();
    },
    onRejected: () => {},
    lookupAddresses: async () => addresses,
  });
  return listener.listen().then(async (port) => {
    connect(port, '127.0.0.1').on('error', () => {});
    await promise;
    return port;
  });
}

test.each([
  ['first', [LOCAL, NONLOCAL]],
  ['last', [NONLOCAL, LOCAL]],
])('listens if only the %s address of a name is local', async (_, addresses) => {
  expect(await listenAndConnect(...addresses)).toBeGreaterThan(0);
});

test('binds a duplicate address only once', async () => {
  expect(await listenAndConnect(LOCAL, LOCAL)).toBeGreaterThan(0);
});

test('names the host in the error if none of its addresses is local', async () => {
  await expect(listenAndConnect(NONLOCAL)).rejects.toThrow(
    /cannot listen on QUOTA_LISTEN=voter.example:0: .*EADDRNOTAVAIL/,
  );
});
