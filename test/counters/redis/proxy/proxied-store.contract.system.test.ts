import { type ContractFixture, counterStoreContract } from '../../../contract/counter-store.ts';
import { pause } from '../../../support/child.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../../support/programs.ts';
import { startEnvoyProxy, Twemproxy } from '../../../support/redis/redis-proxies.ts';
import { type StartProxy, startProxyFixture } from './fixture.ts';

async function createFixture(
  start: StartProxy,
  keyFormat: 'exact' | 'reference',
  isProxy = true,
): Promise<ContractFixture> {
  const fixture = await startProxyFixture(start);
  const { store } = await fixture.store({ keyFormat, isProxy });
  return {
    store,
    // All servers share this host's clock.
    now: async () => Date.now(),
    reach: (time) => pause(Math.max(0, time + 2 - Date.now())),
    atomicGroupsLast: true,
    isSplit: true,
    close: async () => {
      await fixture[Symbol.asyncDispose]();
    },
  };
}

describeWithEnvoy('Envoy in front of several Redis servers', (program) => {
  const start: StartProxy = (ports) => startEnvoyProxy(program, ports);
  counterStoreContract('exact keys', () => createFixture(start, 'exact'));
  counterStoreContract('a detected proxy', () => createFixture(start, 'exact', false));
});

// The key format does not depend on the proxy, so each proxy runs the contract with one declared format.
describeWithTwemproxy('twemproxy in front of several Redis servers', (program) => {
  const start: StartProxy = (ports) => Twemproxy.start(program, ports);
  counterStoreContract('a detected proxy', () => createFixture(start, 'exact', false));
  counterStoreContract('reference keys', () => createFixture(start, 'reference'));
});
