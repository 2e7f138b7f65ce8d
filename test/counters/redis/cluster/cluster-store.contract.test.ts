// @module-tag slow
import { counterStoreContract } from '../../../contract/counter-store.ts';
import { pause } from '../../../support/child.ts';
import { startClusterFixture } from '../../../support/redis/cluster-fixture.ts';
import { CLUSTER_MODES, startStoreInMode } from './fixture.ts';

for (const mode of CLUSTER_MODES)
  counterStoreContract(`Redis Cluster with one call per ${mode}`, async () => {
    const servers = await startClusterFixture({ hasReplicas: false });
    const fixture = await startStoreInMode(servers, mode);
    return {
      store: fixture.breakerStore,
      // All servers share this host's clock.
      now: async () => Date.now(),
      reach: (time) => pause(Math.max(0, time + 2 - Date.now())),
      atomicGroupsLast: true,
      isSplit: true,
      close: async () => {
        await fixture[Symbol.asyncDispose]();
        await servers[Symbol.asyncDispose]();
      },
    };
  });
