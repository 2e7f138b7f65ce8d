import { type ContractRig, counterStoreContract } from '../../../contract/counter-store.ts';
import { pause } from '../../../support/child.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../../support/programs.ts';
import { startEnvoyProxy, Twemproxy } from '../../../support/redis/redis-proxies.ts';
import { type StartProxy, startProxyRig } from './rig.ts';

async function createRig(
  start: StartProxy,
  keyFormat: 'exact' | 'reference',
  isProxy = true,
): Promise<ContractRig> {
  const rig = await startProxyRig(start);
  const { store } = await rig.store({ keyFormat, isProxy });
  return {
    store,
    // All servers share this host's clock.
    now: async () => Date.now(),
    reach: (time) => pause(Math.max(0, time + 2 - Date.now())),
    atomicGroupsLast: true,
    isSplit: true,
    close: async () => {
      await rig[Symbol.asyncDispose]();
    },
  };
}

describeWithEnvoy('Envoy in front of several Redis servers', (program) => {
  const start: StartProxy = (ports) => startEnvoyProxy(program, ports);
  counterStoreContract('exact keys', () => createRig(start, 'exact'));
  counterStoreContract('a detected proxy', () => createRig(start, 'exact', false));
});

// The key format does not depend on the proxy, so each proxy runs the contract with one declared format.
describeWithTwemproxy('twemproxy in front of several Redis servers', (program) => {
  const start: StartProxy = (ports) => Twemproxy.start(program, ports);
  counterStoreContract('a detected proxy', () => createRig(start, 'exact', false));
  counterStoreContract('reference keys', () => createRig(start, 'reference'));
});
