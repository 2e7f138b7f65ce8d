/** The operations that the scenario's steps share. */
import assert from 'node:assert/strict';
import { stringify } from 'yaml';
import { buildLimits, type Resource, readObjects } from '../../integration/gateways/scenarios.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { type Manifest, until } from '../cluster.ts';
import { isReady } from '../dns.ts';
import { Operator } from '../gateways/operator.ts';
import { OUTAGE_LIMIT } from '../outage.ts';
import type { Place } from './places.ts';
import type { Programs } from './programs.ts';

export const HERE = 'test/kubernetes/istio';
export const WEIR_PODS = 'app.kubernetes.io/component: server';
/** Users whose name starts with this have a limit that no test reaches. */
export const [TALLY_USER, TALLY_LIMIT] = ['tally', 1_000_000];
/** Users whose name starts with this have OUTAGE_LIMIT per day. */
export const OUTAGE_USER = 'outage';
/** The sidecar's domain, and its limit per user and day. */
export const [SIDECAR_DOMAIN, SIDECAR_LIMIT] = ['orders', 7];
export const WEIR_FUNCTION = `weir() { '${process.execPath}' src/cli/weir.ts "$@" 2>&1; }`;
/** A starting sidecar can stall Redis for longer than Weir's default, which would cause local counting. */
export const REDIS_TIMEOUT = '3s';
/** The longest that a batch of requests may take. It must fit in one window of a minute. */
const BATCH_SECONDS_MAX = 20;

/** Matches the samples of a proxy's metric for Weir's cluster. */
export const toWeirMetric = (name: string): RegExp =>
  new RegExp(`^envoy_cluster_${name}\\{.*\\|weir\\.weir\\.svc`);

/** Returns the ConfigMap's data, with the recipes and the limits that the steps need. */
export function buildLimitsFiles(): Record<string, string> {
  const limits = buildLimits('istio');
  const limitUser = (requests_per_unit: number) => ({
    key: 'user',
    rate_limit: { unit: 'day', requests_per_unit },
  });
  const descriptors = [limitUser(SIDECAR_LIMIT), { key: 'route' }];
  // The headers describe the limit with the fewest requests left, which must be the tally's.
  delete limits.descriptors.find(({ value }: Resource) => value === 'api').rate_limit;
  limits.descriptors.push(
    { ...limitUser(TALLY_LIMIT), value: `${TALLY_USER}*` },
    { ...limitUser(OUTAGE_LIMIT), value: `${OUTAGE_USER}*` },
  );
  return {
    'istio.yaml': stringify(limits),
    [`${SIDECAR_DOMAIN}.yaml`]: stringify({ domain: SIDECAR_DOMAIN, descriptors }),
  };
}

export class Mesh extends Operator {
  readonly programs: Programs;

  constructor(programs: Programs, kubeconfig: string) {
    super({
      guide: 'getting-started/istio.md',
      kubeconfig,
      path: [programs.bin, programs.tools],
      replacement: [
        'redis.example:6379',
        `redis.shop.svc.cluster.local:6379 --set redis.timeout=${REDIS_TIMEOUT}`,
      ],
    });
    this.programs = programs;
  }

  /** Like `follow`, for a command that runs `weir` outside the cluster. */
  followWithWeir(text: string): Promise<string> {
    return this.follow(text, WEIR_FUNCTION);
  }

  apply(...items: readonly Resource[]): Promise<string> {
    return this.run(
      'kubectl apply -f -',
      JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
    );
  }

  /** A starting sidecar takes the CPU for longer than the guide's timeout. The headers let a tally see Weir's count. */
  applyFilter(filter: Resource): Promise<string> {
    const { typed_config: config } = filter.spec.configPatches[0].patch.value;
    config.enable_x_ratelimit_headers = 'DRAFT_VERSION_03';
    return this.apply(JSON.parse(JSON.stringify(filter).replaceAll('"0.1s"', '"5s"')));
  }

  /** Step 4 of the guide, for the object of a Gateway API gateway or a sidecar. Waits for the restart. */
  async annotate(place: Place, object: string): Promise<void> {
    const [{ podAnnotations }] = readObjects('k8s/gateways/istio-values.yaml');
    const patch = place.annotations
      .split('.')
      .reduceRight((value, field) => ({ [field]: value }), podAnnotations);
    await this.replacePods(place.namespace, place.label, () =>
      this.run(
        `kubectl patch ${object} --namespace ${place.namespace} --type merge --patch "$(cat)"`,
        JSON.stringify(patch),
      ),
    );
  }

  /** `label` has the form `name: value`. */
  async listPods(namespace: string, label: string): Promise<Manifest[]> {
    const flags = `--namespace ${namespace} --selector ${label.replace(': ', '=')} --output json`;
    return JSON.parse(await this.run(`kubectl get pods ${flags}`)).items;
  }

  /** Waits until `change` has replaced every pod with a ready one, and the old pods are gone. */
  async replacePods(namespace: string, label: string, change: () => Promise<unknown>) {
    const oldNames = (await this.listPods(namespace, label)).map(({ metadata }) => metadata.name);
    assert(oldNames.length > 0, `no pod in ${namespace} has the label ${label}`);
    await change();
    await this.waitForPods(
      namespace,
      label,
      (pods) =>
        pods.length === oldNames.length &&
        pods.every(({ metadata }) => !oldNames.includes(metadata.name)),
    );
  }

  /** Waits until the pods are ready and satisfy `isExpected`. */
  waitForPods(namespace: string, label: string, isExpected: (pods: Manifest[]) => boolean) {
    return until(async () => {
      const pods = await this.listPods(namespace, label);
      return pods.every(({ status }) => isReady(status)) && isExpected(pods);
    });
  }

  /** Scrapes a proxy as the PodMonitor does, and sums the samples that match. */
  async readMetric({ namespace, label }: Place, sample: RegExp): Promise<number> {
    const [pod] = await this.listPods(namespace, label);
    const response = await fetch(`http://${pod?.status.podIP}:15090/stats/prometheus`);
    return (await response.text())
      .split('\n')
      .filter((line) => sample.test(line))
      .reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
  }

  /** Sends a new user's requests within one minute, and returns how many were allowed. The others must get 429. */
  async sendBatch(count: number, url: string, flags = ''): Promise<number> {
    await ensureTimeInWindow(60, BATCH_SECONDS_MAX);
    const statuses = await this.send(count, url, crypto.randomUUID(), flags);
    assert.match(statuses, /^(?:200 ?)*(?:429 ?)*$/);
    return statuses.match(/200/g)?.length ?? 0;
  }

  /** Waits until a response has rate limit headers for this limit, which shows that a change has reached the proxy. */
  waitForLimit(url: string, limit: number, user: string = crypto.randomUUID()): Promise<void> {
    return until(async () => {
      const headers = await this.run(`curl -si -H 'x-user-id: ${user}' '${url}'`);
      return new RegExp(`^x-ratelimit-limit: ${limit}\\b`, 'm').test(headers);
    });
  }
}
