/** Incidents in the quota group. Envoy calls only the first voter. */
import { copyFileSync, renameSync, rmSync } from 'node:fs';
import { createDataDirectory } from '../../quota/peers/support/data-directory.ts';
import { PEMS } from '../../support/docs/certificates.ts';
import { freePort } from '../../support/free-ports.ts';
import { createBugEnv } from '../../support/planted-bug.ts';
import { until } from '../../support/waiting.ts';
import type { ReplicaOptions } from '../real-fleet.ts';
import type { RealFix, Step } from './run-fix.ts';
import { AMPLE, buildFile, type Scene } from './scene.ts';

const useCertificate = (path: string) => ({
  QUOTA_TLS_CERT: `${path}.pem`,
  QUOTA_TLS_KEY: `${path}.key.pem`,
  QUOTA_TLS_CA: `${PEMS}ca.pem`,
});
/** Leased limits are few and large, so the clients share one counter. */
const LEASED = buildFile(`${AMPLE}, quota: leased`).replace(
  'key: user,',
  "key: user, value: 'u*', share_threshold: true,",
);
const UNLEASED = LEASED.replace(', quota: leased', '');
const TRUSTED = `${PEMS}server`;
/** Another CA has issued this certificate. */
const FOREIGN = `${PEMS}../../quota/peers/tls/foreign`;
const OVERSPENDING = createBugEnv({
  file: 'ledger/held-count.ts',
  right: 'window: this.#window, used, returned }',
  wrong: `window: this.#window, used: used + ${AMPLE}, returned }`,
});
const ALL = [0, 1, 2];
const MAJORITY = [1, 2];
const LEASE_REQUESTS = 'weir_quota_lease_requests_total';
const NO_LEADER = 'outcome="no_leader"';

/** The settings of each scene's voters. */
const voters = new WeakMap<Scene, readonly Record<string, string>[]>();
const getEnv = (scene: Scene, index: number) => voters.get(scene)?.[index] ?? {};
const getDirectory = (scene: Scene, index: number) =>
  getEnv(scene, index)['QUOTA_DATA_DIR'] as string;

function installCertificate(scene: Scene, indexes: readonly number[], source: string): void {
  for (const n of indexes)
    for (const suffix of ['.pem', '.key.pem'])
      copyFileSync(source + suffix, getDirectory(scene, n) + suffix);
}

const startGroup: Step = async (scene) => {
  const { fleet, resources } = scene;
  const data = createDataDirectory('weir-');
  resources.defer(() => rmSync(data, { recursive: true, force: true, maxRetries: 5 }));
  const peers = await Promise.all(ALL.map(async (n) => `v${n}=127.0.0.1:${await freePort()}`));
  const envs = ALL.map((n) => ({
    ...useCertificate(`${data}/v${n}`),
    QUOTA_PEERS: peers.join(),
    QUOTA_NODE_ID: `v${n}`,
    QUOTA_DATA_DIR: `${data}/v${n}`,
  }));
  voters.set(scene, envs);
  installCertificate(scene, ALL, TRUSTED);
  fleet.replicas.push(...(await Promise.all(envs.map((env) => fleet.start({ env })))));
};

const restart =
  (indexes: readonly number[], own: ReplicaOptions = {}): Step =>
  (scene) =>
    Promise.all(
      indexes.map((n) =>
        scene.fleet.restart(n, { ...own, env: { ...getEnv(scene, n), ...own.env } }),
      ),
    );

async function stop({ fleet }: Scene, indexes: readonly number[]): Promise<void> {
  for (const n of indexes) await fleet.replicas[n]?.child?.stop('SIGKILL');
}

/** Follows "Reset the group" in docs/guides/global-quotas.md. */
async function resetGroup(scene: Scene, own: ReplicaOptions = {}): Promise<void> {
  await Promise.all(scene.fleet.replicas.map(async ({ child }) => child?.stop('SIGTERM')));
  for (const n of ALL) renameSync(getDirectory(scene, n), `${getDirectory(scene, n)}.old`);
  await restart(ALL, own)(scene);
}

/** Sends requests until the first voter's metric is above `floor`. */
const awaitCount = (scene: Scene, name: string, labels: readonly string[] = [], floor = 0) =>
  until(
    () => scene.send().then(() => scene.fleet.a.service.metricSum(name, ...labels)),
    (count) => count > floor,
    undefined,
    1000,
  );

/** A single round of requests can fall between two lease requests, so this sends for up to a whole minute. */
async function sendUntilLeaseRequest(scene: Scene): Promise<void> {
  const before = await scene.fleet.a.service.metricSum(LEASE_REQUESTS, NO_LEADER);
  await awaitCount(scene, LEASE_REQUESTS, [NO_LEADER], before);
}

const GROUP = {
  fleet: { replicas: [], limits: LEASED, env: { QUOTA_TIMEOUT: '1s' } },
  envoy: { calledReplicas: 1 },
  prepare: startGroup,
} satisfies Partial<RealFix>;

const loseLeader = (cause: Step) => ({
  ...GROUP,
  pages: ['WeirQuotaNoLeader', 'WeirAnswersDegraded'],
  announced: ['WeirQuotaUnsteady'],
  cause: async (scene: Scene) => {
    await cause(scene);
    await scene.fleet.a.awaitMetric(/weir_quota_leader 0$/);
    await awaitCount(scene, 'weir_degraded_charges_total', ['reason="lease"']);
    await awaitCount(scene, LEASE_REQUESTS, [NO_LEADER]);
  },
  incidentTraffic: sendUntilLeaseRequest,
});

export const QUOTA_FIXES: readonly RealFix[] = [
  {
    name: 'two of three voters crash',
    follows: [
      'quota-no-leader: If voters are down',
      'answers-degraded: lease',
      'gone: If the replica is a voter',
    ],
    ...loseLeader((scene) => stop(scene, MAJORITY)),
    repair: restart(MAJORITY),
  },
  {
    name: 'two of three voters get certificates from another CA',
    follows: ['quota-no-leader: If voters refuse'],
    ...loseLeader(async (scene) => {
      installCertificate(scene, MAJORITY, FOREIGN);
      await restart(MAJORITY)(scene);
      await awaitCount(scene, 'weir_quota_refused_peers_total');
    }),
    repair: async (scene) => installCertificate(scene, MAJORITY, TRUSTED),
  },
  {
    name: 'two of three voters lose their disks',
    follows: ['quota-no-leader: If a majority has lost'],
    ...loseLeader(async (scene) => {
      await stop(scene, MAJORITY);
      for (const n of MAJORITY) rmSync(getDirectory(scene, n), { recursive: true });
      await restart(MAJORITY)(scene);
    }),
    repair: resetGroup,
  },
  {
    name: 'a release reports more hits than it was granted',
    pages: ['WeirQuotaBroken'],
    follows: ['quota-broken: Remove quota: leased'],
    ...GROUP,
    cause: async (scene) => {
      await restart([0], { env: OVERSPENDING })(scene);
      await awaitCount(scene, 'weir_quota_excess_hits_total');
    },
    repair: async (scene) => {
      await scene.fleet.edit(UNLEASED);
      await resetGroup(scene, { limits: UNLEASED, env: OVERSPENDING });
    },
    endsWithinMinutes: 16,
  },
];
