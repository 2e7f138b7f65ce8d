/**
 * A single-node Kubernetes cluster that runs real pods. It must run in its own namespaces (see run-scenario.ts), and
 * ends with them.
 */
import { execFileSync, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join, resolve } from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { startDnsServer } from './dns.ts';

/** These ranges are reserved for testing (RFC 2544). */
const NODE = '198.18.10.1';
const PODS = '198.18.11.0/24';
const SERVICES = '198.18.12.0/24';
const API_SERVER = 'https://127.0.0.1:6443';
const CONTAINERD = '/run/containerd.sock';
const STARTED_MS_MAX = 5 * 60_000;

// oxlint-disable-next-line typescript/no-explicit-any -- manifests have arbitrary shapes
export type Manifest = Record<string, any>;

export interface ClusterOptions {
  /** The directory of the Kubernetes binaries. */
  readonly programs: string;
  /** The fixture's kubelet, if it is not `node` in that directory. */
  readonly kubelet?: string;
  readonly kubectl: string;
  /** An archive of all required images. */
  readonly images: string;
  readonly pauseImage: string;
  /** The directory for logs and data. Its contents are deleted at startup. */
  readonly state: string;
}

export class Cluster {
  readonly kubeconfig: string;
  readonly #options: ClusterOptions;

  private constructor(options: ClusterOptions) {
    this.#options = options;
    this.kubeconfig = join(options.state, 'kubeconfig');
  }

  /** Resolves when pods can be created. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options);
    cluster.#prepare();
    cluster.#run('containerd', ['--config', cluster.#path('containerd.toml')]);
    cluster.#run('etcd', ['--data-dir', cluster.#path('etcd')]);
    cluster.#kubernetes('kube-apiserver', {
      'etcd-servers': 'http://127.0.0.1:2379',
      // Controllers in pods call the API too. No address of this network namespace is reachable from outside.
      'bind-address': '0.0.0.0',
      'advertise-address': NODE,
      'cert-dir': options.state,
      'service-account-issuer': 'https://kubernetes.default.svc',
      'service-account-key-file': cluster.#path('accounts.pub'),
      'service-account-signing-key-file': cluster.#path('accounts.key'),
      'service-cluster-ip-range': SERVICES,
      'authorization-mode': 'RBAC',
      'token-auth-file': cluster.#path('tokens'),
      'kubelet-preferred-address-types': 'InternalIP',
    });
    await until(() => cluster.kubectl('get', '--raw=/readyz') === 'ok');
    const { kubeconfig } = cluster;
    cluster.#kubernetes('kube-controller-manager', {
      kubeconfig,
      'service-account-private-key-file': cluster.#path('accounts.key'),
      'root-ca-file': cluster.#path('apiserver.crt'),
      'leader-elect': 'false',
    });
    cluster.#kubernetes('kube-scheduler', { kubeconfig, 'leader-elect': 'false' });
    cluster.#kubernetes('kube-proxy', {
      kubeconfig,
      'hostname-override': 'one',
      'bind-address': NODE,
      // Pods share a bridge, so without masquerading, replies would bypass the Service address.
      'masquerade-all': 'true',
      // The defaults would change host-wide settings.
      'conntrack-max-per-core': '0',
      'conntrack-min': '0',
      'conntrack-tcp-timeout-established': '0s',
      'conntrack-tcp-timeout-close-wait': '0s',
    });
    startDnsServer(NODE, async () => ({
      pods: await cluster.list('pods'),
      services: await cluster.list('services'),
    }));
    const load = ['--address', CONTAINERD, '--namespace', 'k8s.io', 'images', 'import'];
    await until(() => execFileSync('ctr', [...load, options.images], { stdio: 'pipe' }) !== null);
    cluster.#startNode();
    await until(() => cluster.kubectl('get', 'nodes').includes(' Ready'));
    await until(() => cluster.kubectl('get', 'serviceaccount', 'default') !== '');
    return cluster;
  }

  /** Returns stdout. Throws if the command fails. */
  kubectl(...args: readonly string[]): string {
    return this.#kubectl(args, '');
  }

  /** Unlike `kubectl`, this does not block the event loop, which also serves DNS and sends the test's traffic. */
  async list(resource: 'pods' | 'services', labelSelector = ''): Promise<Manifest[]> {
    const url = `${API_SERVER}/api/v1/${resource}?labelSelector=${encodeURIComponent(labelSelector)}`;
    const options = { headers: { authorization: 'Bearer test' }, rejectUnauthorized: false };
    const [response] = await once(get(url, options), 'response');
    const { items, message } = (await json(response)) as Manifest;
    if (items === undefined) throw new Error(`cannot list ${resource}: ${message}`);
    return items;
  }

  apply(...manifests: readonly Manifest[]): void {
    const items = { apiVersion: 'v1', kind: 'List', items: manifests };
    this.#kubectl(['apply', '--filename=-'], JSON.stringify(items));
  }

  /** Evicts a pod as `kubectl drain` does, respecting its disruption budget. */
  evict(name: string): void {
    const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } };
    const path = `/api/v1/namespaces/default/pods/${name}/eviction`;
    this.#kubectl(['create', `--raw=${path}`, '--filename=-'], JSON.stringify(eviction));
  }

  #kubectl(args: readonly string[], input: string): string {
    const env = { ...process.env, KUBECONFIG: this.kubeconfig };
    return execFileSync(this.#options.kubectl, args, {
      input,
      env,
      encoding: 'utf8',
      stdio: 'pipe',
      maxBuffer: 2 ** 26,
    });
  }

  #path(name: string): string {
    return join(this.#options.state, name);
  }

  #prepare(): void {
    rmSync(this.#options.state, { recursive: true, force: true });
    mkdirSync(this.#path('cni'), { recursive: true });
    // Keeps CNI and kubelet files off the host.
    for (const path of ['/var/lib/cni', '/var/log']) {
      mkdirSync(path, { recursive: true });
      execFileSync('mount', ['-t', 'tmpfs', 'none', path]);
    }
    // The lookup for a missing image must not go to the host's DNS server.
    writeFileSync(this.#path('resolv.conf'), `nameserver ${NODE}\n`);
    execFileSync('mount', ['--bind', this.#path('resolv.conf'), '/etc/resolv.conf']);
    for (const args of [
      'link add node0 type bridge',
      `addr add ${NODE}/24 dev node0`,
      'link set node0 up',
      // Packets to a Service need a route before iptables rules apply.
      `route add ${SERVICES} dev node0`,
    ]) {
      execFileSync('ip', args.split(' '));
    }
    const { publicKey, privateKey } = generateKeyPairSync('rsa', {
      modulusLength: 2048,
      publicKeyEncoding: { type: 'spki', format: 'pem' },
      privateKeyEncoding: { type: 'pkcs1', format: 'pem' },
    });
    writeFileSync(this.#path('accounts.pub'), publicKey);
    writeFileSync(this.#path('accounts.key'), privateKey);
    writeFileSync(this.#path('tokens'), 'test,test,1,"system:masters"\n');
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [
        { name: 'test', cluster: { server: API_SERVER, 'insecure-skip-tls-verify': true } },
      ],
      users: [{ name: 'test', user: { token: 'test' } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    writeFileSync(this.kubeconfig, JSON.stringify(config));
    writeFileSync(this.#path('containerd.toml'), containerdToml(this.#options));
    const ipam = {
      type: 'host-local',
      ranges: [[{ subnet: PODS }]],
      routes: [{ dst: '0.0.0.0/0' }],
    };
    const bridge = { type: 'bridge', bridge: 'pods0', isGateway: true, hairpinMode: true, ipam };
    const network = { cniVersion: '1.0.0', name: 'pods', plugins: [bridge] };
    writeFileSync(this.#path('cni/pods.conflist'), JSON.stringify(network));
  }

  #startNode(): void {
    this.#kubernetes(this.#options.kubelet ?? 'node', {
      kubeconfig: this.kubeconfig,
      'root-dir': this.#path('kubelet'),
      'volume-plugin-dir': this.#path('plugins'),
      'cert-dir': this.#options.state,
      'container-runtime-endpoint': `unix://${CONTAINERD}`,
      'hostname-override': 'one',
      'node-ip': NODE,
      address: NODE,
      'authorization-mode': 'AlwaysAllow',
      'cluster-dns': NODE,
      'cluster-domain': 'cluster.local',
      'resolv-conf': '',
      // Allows hosts with cgroup v1.
      'fail-cgroupv1': 'false',
      'cgroup-driver': 'cgroupfs',
      'cgroups-per-qos': 'false',
      'enforce-node-allocatable': '',
      'oom-score-adj': '0',
      'eviction-hard': 'memory.available<50Mi',
    });
  }

  #kubernetes(program: string, flags: Readonly<Record<string, string>>): void {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    this.#run(resolve(this.#options.programs, program), args);
  }

  /** Logs to `<program>.log` in the state directory. */
  #run(program: string, args: readonly string[]): void {
    const log = openSync(this.#path(`${program.split('/').at(-1)}.log`), 'a');
    spawn(program, args, { stdio: ['ignore', log, log] }).unref();
  }
}

function containerdToml({ state, pauseImage }: ClusterOptions): string {
  const plugin = 'plugins."io.containerd.grpc.v1.cri"';
  return `version = 2
root = "${state}/containerd"
state = "/run/containerd"
[grpc]
address = "${CONTAINERD}"
[${plugin}]
sandbox_image = "${pauseImage}"
restrict_oom_score_adj = true
disable_apparmor = true
[${plugin}.cni]
bin_dir = "/usr/lib/cni"
conf_dir = "${state}/cni"
[${plugin}.containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
`;
}

/** Polls until the condition is true. An exception counts as false. */
export async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadline = Date.now() + STARTED_MS_MAX; ;) {
    let reason: unknown = 'the condition stayed false';
    try {
      if (await condition()) return;
    } catch (error) {
      reason = error;
    }
    if (Date.now() > deadline)
      throw new Error(`timed out waiting for ${condition}`, { cause: reason });
    await sleep(300);
  }
}
