/** The quota group's settings, from the variable to the exchange between replicas. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { sendCharge } from '../../contract/charges.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { createStores } from '../../service/stores/test-stores.ts';
import { freePort } from '../../support/free-ports.ts';
import { Gate } from '../../support/gate.ts';
import { isListening } from '../../support/service.ts';

const TLS = {
  QUOTA_TLS_CERT: resolvePem('server'),
  QUOTA_TLS_KEY: resolvePem('server.key'),
  QUOTA_TLS_CA: resolvePem('ca'),
};

/** Starts a replica of a group with one voter. */
async function startReplica(voterPort: number, env: Environment) {
  const { stores, log } = await createStores(false, {
    QUOTA_PEERS: `voter=127.0.0.1:${voterPort}`,
    QUOTA_NODE_ID: 'replica',
    ...env,
  });
  onTestFinished(() => stores.leasing?.stop());
  await stores.store.start();
  await stores.leasing?.start();
  return {
    charge: (key: string) =>
      sendCharge(stores.store, { key, isLeased: true, failureMode: 'error' }),
    readLog: () => log.join(''),
  };
}

const startVoter = (port: number, env: Environment) =>
  startReplica(port, { QUOTA_NODE_ID: 'voter', QUOTA_DATA_DIR: createLimitsDirectory(), ...env });

test('QUOTA_LISTEN replaces the address in QUOTA_PEERS', async () => {
  const [advertised, own] = [await freePort(), await freePort()];
  await startVoter(advertised, { QUOTA_LISTEN: `127.0.0.1:${own}` });
  expect([await isListening(advertised), await isListening(own)]).toEqual([false, true]);
});

test.each([
  ['QUOTA_CLUSTER_ID', 'blue', "the server has 'blue', the caller has 'weir'"],
  ['QUOTA_PEER_NAMES', 'envoy.test', 'the certificate matches no name in QUOTA_PEER_NAMES'],
])('a voter with %s=%s refuses a replica that does not match', async (name, value, reason) => {
  const port = await freePort();
  const voter = await startVoter(port, { ...TLS, [name]: value });
  const replica = await startReplica(port, {
    ...TLS,
    QUOTA_TLS_CERT: resolvePem('stranger'),
    QUOTA_TLS_KEY: resolvePem('stranger.key'),
  });
  await replica.charge('a');
  await expect.poll(voter.readLog).toContain(reason);
});

test('QUOTA_TIMEOUT makes a request wait for a silent leader', async () => {
  const port = await freePort();
  await using gate = await Gate.open(port);
  await startVoter(gate.port, { QUOTA_LISTEN: `127.0.0.1:${port}` });
  const replica = await startReplica(gate.port, { QUOTA_TIMEOUT: '400ms' });
  await expect.poll(() => replica.charge('a')).toMatch(/^\d+>\d+$/);
  void gate.hold();
  const startMs = performance.now();
  await replica.charge('b');
  // The default timeout is at most 250 ms, and a busy machine only lengthens the wait.
  expect(performance.now() - startMs).toBeGreaterThan(300);
});
