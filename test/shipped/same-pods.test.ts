/** Renders the chart and the Kustomize files with matching options, and compares what every Weir container gets. */
import { isDeepStrictEqual } from 'node:util';
import { beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { readCodeBlock } from '../support/docs/code-blocks.ts';
import {
  installKubernetesTools,
  listComponents,
  type Manifest,
  renderChart,
  renderOverlay,
} from './kubernetes-tools.ts';
import { buildSecret, findWorkload, type Role, resolveEnv } from './rendered-pods.ts';

/** The chart's values for each component. A new component needs an entry. */
const VALUES: Record<string, Manifest> = {
  dashboards: { metrics: { dashboards: true } },
  monitoring: { metrics: { podMonitor: { enabled: true }, prometheusRule: { enabled: true } } },
  'network-policy': { networkPolicy: { enabled: true, from: 'all' } },
  redis: { redis: { url: 'weir-redis:6379' } },
  tls: { tls: { existingSecret: 'weir-tls' } },
  voters: { quota: { voters: { enabled: true }, tlsSecret: 'weir-quota-tls' } },
};
const SECRETS = [buildSecret('redis-login', { auth: 'made-up' })];
/** Weir infers these values, so it makes no difference whether a manifest sets them. */
const REDIS_DEFAULTS = { REDIS_TYPE: 'SINGLE', REDIS_SOCKET_TYPE: 'tcp' };

interface Context {
  readonly role: Role;
  readonly components: readonly string[];
  readonly hasRedis: boolean;
  readonly hasMtls: boolean;
}

/** docs/reference/deployment.md lists the same differences. */
const INTENDED: readonly { fields: string[]; applies: (context: Context) => boolean }[] = [
  {
    // Only the chart knows its release and namespace, and an existing group can change neither setting.
    fields: ['QUOTA_CLUSTER_ID', 'QUOTA_PEERS'],
    applies: ({ components }) => components.includes('voters'),
  },
  {
    // A component knows neither the final number of replicas nor whether an overlay adds Redis, which makes `auto` right.
    fields: ['LOCAL_LIMITER_REPLICAS'],
    applies: ({ components, hasRedis }) => components.includes('voters') && !hasRedis,
  },
  {
    // The base has two replicas, so it requires Redis. Without Redis, the chart has one replica.
    fields: ['REDIS_SOCKET_TYPE'],
    applies: ({ role, hasRedis }) => role === 'server' && !hasRedis,
  },
  {
    // No Service leads to a voter's gRPC port, and TLS without client certificates keeps no caller out.
    fields: ['GRPC_SERVER_TLS_CERT', 'GRPC_SERVER_TLS_KEY', 'GRPC_SERVER_USE_TLS', '/etc/weir/tls'],
    applies: ({ role, components, hasMtls }) =>
      role === 'voter' && components.includes('tls') && !hasMtls,
  },
];

beforeAll(installKubernetesTools, 15 * 60_000);

/** Flattens a pod into its variables, its volumes by mount path, and its other fields. */
function describePod(manifests: readonly Manifest[], role: Role): Manifest {
  const { metadata, spec } = findWorkload(manifests, role)!['spec'].template;
  // The spread constraints differ only in the labels that they select.
  const { containers, volumes, topologySpreadConstraints: _, ...pod } = spec;
  const [{ env: _env, envFrom: _envFrom, volumeMounts, ports, ...container }] = containers;
  const mounts = volumeMounts.map((mount: Manifest) => {
    const { projected, ...volume } =
      volumes.find(({ name }: Manifest) => name === mount['name']) ?? {};
    return [
      mount['mountPath'],
      Object.assign({ ...mount, ...volume }, ...(projected?.sources ?? [])),
    ];
  });
  const env = resolveEnv([...manifests, ...SECRETS], role);
  return {
    ...pod,
    ...container,
    ...('REDIS_URL' in env && REDIS_DEFAULTS),
    ...env,
    ...Object.fromEntries(mounts),
    annotations: metadata.annotations,
    ports: new Set(ports),
  };
}

async function expectSamePods(
  components: readonly string[],
  overlay: Manifest = {},
  extraValues: Manifest = {},
): Promise<void> {
  const values = Object.assign(
    { fullnameOverride: 'weir' },
    ...components.map((name) => VALUES[name]),
  );
  const [chart, kustomize] = await Promise.all([
    renderChart({ ...values, ...extraValues }),
    renderOverlay(components, overlay),
  ]);
  const roles: Role[] = components.includes('voters') ? ['server', 'voter'] : ['server'];
  for (const role of roles) {
    const [expected, actual] = [describePod(chart, role), describePod(kustomize, role)];
    const hasRedis = 'REDIS_URL' in expected;
    const context = { role, components, hasRedis, hasMtls: 'GRPC_CLIENT_TLS_CACERT' in expected };
    const intended = INTENDED.flatMap(({ fields, applies }) => (applies(context) ? fields : []));
    const different = Object.keys({ ...expected, ...actual }).filter(
      (field) => !isDeepStrictEqual(expected[field], actual[field]),
    );
    expect.soft(different.toSorted(), role).toEqual(intended.toSorted());
  }
}

const readOwnRedis = (): Manifest =>
  parse(readCodeBlock('guides/kubernetes.md', 'REDIS_TLS_CACERT'));

describe('Kustomize runs the same pods as the chart', () => {
  test('with values for every component', () => {
    expect(listComponents()).toEqual(Object.keys(VALUES));
  });

  test.for(
    [
      [],
      ...listComponents().map((name) => [name]),
      ['redis', 'voters'],
      ['voters', 'redis'],
      listComponents(),
      listComponents().toReversed(),
    ].map((components) => ({ components })),
  )('with the components $components', ({ components }) => expectSamePods(components));

  test.for([{ components: [] }, { components: ['voters'] }])(
    "with the guide's own Redis and the components $components",
    ({ components }) => {
      const secret = 'redis-login';
      const redis = {
        url: 'redis.example:6379',
        existingSecret: secret,
        tls: true,
        caSecret: secret,
      };
      return expectSamePods(components, readOwnRedis(), { redis });
    },
  );

  test("with the guide's mTLS", () => {
    const read = (text: string): Manifest => parse(readCodeBlock('guides/security.md', text));
    return expectSamePods(['redis', 'voters', 'tls'], read('patches:'), read('clientCertificates'));
  });
});

describe.for([
  ['redis', 'voters'],
  ['voters', 'redis'],
])('an overlay of the components %s and %s', (components) => {
  const CONTAINER = '/spec/template/spec/containers/0';
  const patch = (kind: string, op: string, path: string, value: unknown): Manifest => ({
    target: { kind, name: 'weir|weir-voter' },
    patch: JSON.stringify([{ op, path: `${CONTAINER}/${path}`, value }]),
  });
  /** Returns REDIS_URL of the replicas and of the voters. */
  const renderUrls = async (overlay: Manifest): Promise<unknown[]> => {
    const manifests = await renderOverlay(components, overlay);
    return (['server', 'voter'] as const).map((role) => resolveEnv(manifests, role)['REDIS_URL']);
  };

  test('can patch by the positions of 0.12.0', async () => {
    const expectAt = (kind: string, path: string, value: string) =>
      patch(kind, 'test', path, value);
    const position = components[0] === 'redis' ? 12 : 13;
    const patches = [
      expectAt('Deployment', `env/${position}/name`, 'REDIS_URL'),
      patch('Deployment', 'replace', `env/${position}/value`, 'own:6379'),
      expectAt('StatefulSet', 'envFrom/0/configMapRef/name', 'weir-quota'),
      patch('StatefulSet', 'add', 'env/-', { name: 'REDIS_URL', value: 'own:6379' }),
      expectAt('StatefulSet', 'env/13/name', 'REDIS_URL'),
    ];
    expect(await renderUrls({ patches })).toEqual(['own:6379', 'own:6379']);
  });

  test('can have its own ConfigMap weir-redis, which takes precedence on the voters', async () => {
    const configMapGenerator = [{ name: 'weir-redis', literals: ['REDIS_URL=own:6379'] }];
    const patches = [
      patch('StatefulSet', 'add', 'envFrom/-', { configMapRef: { name: 'weir-redis' } }),
    ];
    expect(await renderUrls({ configMapGenerator, patches })).toEqual([
      'weir-redis:6379',
      'own:6379',
    ]);
  });

  test("can rename everything, and the voters still get the replicas' settings", async () => {
    const urls = await renderUrls({ namePrefix: 'edge-', namespace: 'edge' });
    expect(urls).toEqual(['weir-redis:6379', 'weir-redis:6379']);
  });
});

test.for([
  {
    how: 'the chart',
    render: () => renderChart({ ...VALUES['voters'], fullnameOverride: 'edge-weir' }),
  },
  { how: 'an overlay', render: () => renderOverlay(['redis', 'voters'], { namePrefix: 'edge-' }) },
])('REPLICAS_DNS_NAME lists the ready replicas, also if $how renames them', async ({ render }) => {
  const manifests = await render();
  const name = resolveEnv(manifests, 'server')['REPLICAS_DNS_NAME'];
  const service = manifests.find(
    ({ kind, metadata }) => kind === 'Service' && metadata.name === name,
  );
  expect(name).toBe('edge-weir-headless');
  expect(service?.['spec']).toMatchObject({
    clusterIP: 'None',
    selector: { 'app.kubernetes.io/component': 'server' },
  });
  expect(service?.['spec']).not.toHaveProperty('publishNotReadyAddresses');
  expect(resolveEnv(manifests, 'voter')).not.toHaveProperty('REPLICAS_DNS_NAME');
});
