import { counterStoreContract } from '../../../contract/counter-store.ts';
import { pause } from '../../../support/child.ts';
import { startClusterRig } from '../../../support/redis/cluster-rig.ts';
import { CLUSTER_MODES, startStoreInMode } from './rig.ts';

for (const mode of CLUSTER_MODES)
  counterStoreContract(`Redis Cluster with one call per ${mode}`, async () => {
    const servers = await startClusterRig({ hasReplicas: false });
    const rig = await startStoreInMode(servers, mode);
    return {
      store: rig.breakerStore,
      // All servers share this host's clock.
      now: async () => Date.now(),
      reach: (time) => pause(Math.max(0, time + 2 - Date.now())),
      atomicGroupsLast: true,
      isSplit: true,
      close: async () => {
        await rig[Symbol.asyncDispose]();
        await servers[Symbol.asyncDispose]();
      },
    };
  });
