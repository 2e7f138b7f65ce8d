/** Replays Envoy Gateway's output for BackendTrafficPolicies. Weir gets the recorded environment and xDS limits. */
import { fromJsonString } from '@bufbuild/protobuf';
import { expect, onTestFinished, test } from 'vitest';
import { RateLimitConfigSchema } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { CERTIFICATE_FILES, MTLS, startControlPlane } from '../integrators/control-plane.ts';
import { Pod } from '../integrators/pod.ts';
import { ReplayedGateway } from './replay.ts';
import {
  findGuideBlock,
  MANY_HEADERS,
  type Resource,
  readObjects,
  readRecording,
} from './scenarios.ts';

const recording = readRecording('envoy-gateway-policies');
const [container] = recording.Deployment.spec.template.spec.containers;
const [settings] = readObjects('k8s/gateways/envoy-gateway-settings.yaml');
/** The variables from Secrets are left out. */
const env = {
  ...settings.data,
  ...Object.fromEntries(
    container.env.flatMap(({ name, value }: Resource) =>
      value === undefined ? [] : [[name, value]],
    ),
  ),
};

const ANN = { 'x-user-id': 'ann' };
const BOB = { 'x-user-id': 'bob' };
const from = (address: string) => ({ 'x-forwarded-for': address });
const withAllHeaders = (value: string) =>
  Object.fromEntries(MANY_HEADERS.map((name) => [name, value]));

/** Each row is a path of inputs/policy-rules.yaml, request headers, and the statuses of consecutive requests. */
const EXPECTED: [string, Record<string, string>, number[]][] = [
  ['exact-header', { 'x-plan': 'free' }, [200, 200, 429]],
  ['exact-header', { 'x-plan': 'pro' }, [200, 200, 200]],
  ['inverted-header', { 'x-plan': 'pro' }, [200, 200, 200]],
  ['inverted-header', { 'x-plan': 'free' }, [200, 200, 429]],
  ['each-address', from('192.0.2.1'), [200, 200, 429]],
  ['each-address', from('192.0.2.2'), [200, 200, 429]],
  ['each-address', from('198.51.100.1'), [200, 200, 200]],
  ['whole-network', from('192.0.2.1'), [200, 200, 429]],
  ['whole-network', from('192.0.2.2'), [429]],
  ['shared', ANN, [200, 200]],
  ['also-shared', ANN, [429]],
  ['also-shared', BOB, [200]],
  ['request-cost', ANN, [200, 200, 429]],
  ['shadow', ANN, [200, 200, 200, 429]],
  ['many-headers', withAllHeaders('a'), [200, 200, 429]],
  ['many-headers', withAllHeaders('b'), [200]],
];

/** The host shop.example has the guide's first policy, on a route with three matches. */
const FIRST_POLICY = {
  '/cart, x-user-id: ann': '100 allowed, then rejected',
  '/checkout, x-user-id: ann': 'rejected',
  '/, x-user-id: ann': 'rejected',
};
/** The host everyday.example has the guide's further rules. A rejected request counts toward the other rules. */
const EVERYDAY_RULES = {
  'POST /cart, x-user-id: ann': '20 allowed, then rejected',
  'PUT /, x-user-id: ann': 'rejected',
  '/, x-user-id: ann': '78 allowed, then rejected',
  '/cart, x-user-id: bob': '100 allowed, then rejected',
  'PUT /, x-user-id: acme': '20 allowed, then rejected',
  '/cart, x-user-id: acme': '129 allowed, then rejected',
  '/cart, user-agent: Mozilla/5.0 (compatible; GPTBot/1.2)': '10 allowed, then rejected',
  '/, user-agent: gptbot/2.0': 'rejected',
  '/checkout': '20 allowed, then rejected',
  '/x/../CHECKOUT.json?x=1': 'rejected',
  '/cart?next=/checkout': 'all allowed',
  '/signup from 192.0.2.7': '3 allowed, then rejected',
  '//SignUp?x=1 from 192.0.2.7': 'rejected',
  '/signup from 192.0.2.8': '3 allowed, then rejected',
  '/signup from 2001:db8::1': '3 allowed, then rejected',
  '/signup from 2001:db8::2': '3 allowed, then rejected',
  '/cart from 192.0.2.7': 'all allowed',
};

async function startWeir(ADMIN_PORT: string): Promise<Pod> {
  const resources = recording.RateLimitConfig.map((json: Resource) =>
    // A minute could end during the test.
    fromJsonString(RateLimitConfigSchema, JSON.stringify(json).replaceAll('MINUTE', 'DAY')),
  );
  const controlPlane = await startControlPlane(resources, MTLS);
  const addresses = {
    REDIS_URL: `127.0.0.1:${(await startOwnRedis()).port}`,
    CONFIG_GRPC_XDS_SERVER_URL: `localhost:${controlPlane.port}`,
    ADMIN_PORT,
  };
  const pod = await Pod.start({ env }, addresses, {
    ...CERTIFICATE_FILES,
    'etc/statsd-exporter/conf.yaml': 'mappings: []\n',
    [`${env['SNAPSHOT_DIR']}/empty`]: '',
  });
  onTestFinished(() => pod[Symbol.asyncDispose]());
  await expect.poll(() => controlPlane.requests.at(-1)?.versionInfo).toBe('1');
  return pod;
}

test("the swap replaces a pinned image, and keeps the user's other values", () => {
  const [{ config }] = readObjects(
    'test/integration/gateways/inputs/envoy-gateway-user-values.yaml',
  );
  const own = config.envoyGateway.provider.kubernetes.rateLimitDeployment;
  const { replicas, template } = recording.Deployment.spec;
  expect(replicas).toBe(own.replicas);
  expect(template.spec.volumes).toEqual(expect.arrayContaining(own.pod.volumes));
  const url = { name: 'REDIS_URL', valueFrom: config.envoyGateway.rateLimit.backend.redis.urlRef };
  expect(container).toMatchObject({
    image: expect.stringContaining('/weir:'),
    env: expect.arrayContaining([...own.container.env, url]),
    envFrom: [{ configMapRef: { name: settings.metadata.name } }],
    volumeMounts: expect.arrayContaining(own.container.volumeMounts),
  });
  expect(JSON.stringify(recording.Listener)).toContain('"timeout":"5s"');
});

test('the snapshots are on a writable volume', () => {
  const writable = container.volumeMounts.filter(({ readOnly }: Resource) => !readOnly);
  expect(writable).toContainEqual(expect.objectContaining({ mountPath: env['SNAPSHOT_DIR'] }));
  expect(env['XDS_SNAPSHOT_FILE']).toMatch(new RegExp(`^${env['SNAPSHOT_DIR']}/`));
});

describeWithEnvoy('recorded Envoy Gateway with policies', (envoyPath) => {
  test("enforces the guide's policy on every listener, and each kind of rule", async () => {
    await ensureTimeInWindow(86_400, 120);
    const ADMIN_PORT = String(await freePort());
    const gateway = await ReplayedGateway.start(
      envoyPath,
      recording,
      (await startWeir(ADMIN_PORT)).ports.grpc,
    );
    expect(await gateway.runGuideCheck('envoy-gateway')).toBe(
      findGuideBlock('envoy-gateway', '200 429'),
    );
    expect(await gateway.sendReported(4, 'http://shop.example/response-cost', ANN)).toEqual([
      200, 200, 200, 429,
    ]);
    for (const [path, headers, statuses] of EXPECTED) {
      const actual = await gateway.send(statuses.length, `http://shop.example/${path}`, headers);
      expect(actual, `${path} ${JSON.stringify(headers)}`).toEqual(statuses);
    }
    for (const [host, samples] of [
      ['shop.example', FIRST_POLICY],
      ['everyday.example', EVERYDAY_RULES],
    ] as const) {
      for (const [request, result] of Object.entries(samples))
        expect.soft(await gateway.runSample(host, request), `${host} ${request}`).toBe(result);
    }
    expect(await gateway.send(1, 'https://api.example/', ANN)).toEqual([429]);
    const { headers } = (await gateway.open('http://shop.example/shared', ANN)).resume();
    expect(Number(headers['retry-after'])).toBeGreaterThan(0);
    const status = (await runAdminCli({ ADMIN_PORT }, ['status'])).join('\n');
    expect(status).toContain('1 replica');
    expect(status).not.toContain('not limited');
  });
});
