/** Checks the Envoy cluster and the warnings that `helm install` prints. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { describeWithEnvoy } from '../support/programs.ts';
import { readBootstrap } from '../support/servers/envoy-bootstrap.ts';
import { installKubernetesTools, type Manifest, renderChartNotes } from './kubernetes-tools.ts';

const PEMS = fileURLToPath(new URL('../protocol/tls/', import.meta.url));
const HOST = 'w-weir-headless.limits.svc';

beforeAll(installKubernetesTools, 15 * 60_000);

async function renderCluster(values: Manifest): Promise<Manifest> {
  const [snippet = ''] =
    /^ {2}- name: .*\n(?: {4}.*\n)+/m.exec(await renderChartNotes(values)) ?? [];
  return parse(snippet)[0];
}

test('the cluster has the settings of envoy/basic.yaml and the headless Service', async () => {
  const { clusters } = readBootstrap('basic.yaml').static_resources;
  const address = { socket_address: { address: HOST, port_value: 8081 } };
  expect(await renderCluster({})).toEqual({
    ...clusters.find(({ name }) => name === 'weir'),
    name: 'ratelimit',
    load_assignment: {
      cluster_name: 'ratelimit',
      endpoints: [{ lb_endpoints: [{ endpoint: { address } }] }],
    },
  });
});

describeWithEnvoy('with TLS', (envoyPath) => {
  test.each([false, true])(
    'Envoy accepts the cluster when clientCertificates is %s',
    async (clientCertificates) => {
      const cluster = await renderCluster({ tls: { existingSecret: 'tls', clientCertificates } });
      const { sni, common_tls_context } = cluster['transport_socket'].typed_config;
      expect(sni).toBe(HOST);
      expect('tls_certificates' in common_tls_context).toBe(clientCertificates);
      const config = JSON.stringify({ static_resources: { clusters: [cluster] } })
        .replace('/etc/envoy/weir/ca.crt', `${PEMS}ca.pem`)
        .replace('/etc/envoy/weir/tls.crt', `${PEMS}envoy.pem`)
        .replace('/etc/envoy/weir/tls.key', `${PEMS}envoy.key.pem`);
      const args = ['--mode', 'validate', '--config-yaml', config];
      const { status, stderr } = spawnSync(envoyPath, args, { encoding: 'utf8', timeout: 60_000 });
      expect(status, stderr).toBe(0);
    },
  );
});

const SOURCES = [{ podSelector: {} }];
const ISSUER = { issuerRef: { kind: 'Issuer', name: 'own' } };

test.each([
  [{}, []],
  [{ networkPolicy: { enabled: true, from: 'all' } }, ['networkPolicy.metricsFrom']],
  [{ networkPolicy: { enabled: true, from: SOURCES } }, ['networkPolicy.metricsFrom']],
  [{ networkPolicy: { enabled: true, from: SOURCES, metricsFrom: SOURCES } }, []],
  [{ tls: { clientCertificates: true, existingSecret: 'tls' } }, []],
  [{ tls: { clientCertificates: true }, certManager: ISSUER }, []],
])('with %j, the warnings ask for %j', async (values, missing) => {
  const warnings = (await renderChartNotes(values)).match(/^WARNING: .*\n.*/gm) ?? [];
  expect(warnings).toEqual(missing.map((name) => expect.stringContaining(name)));
});

test.each([
  [{}, 'a single replica counts in its own memory'],
  [{ replicas: 3 }, 'up to 3 times'],
  [{ autoscaling: { enabled: true }, settings: { BACKEND_TYPE: 'memory' } }, 'up to 6 times'],
])('with %j and no Redis, the notes say "%s"', async (values, text) => {
  expect(await renderChartNotes(values)).toContain(text);
});
