/** The calls of Envoy Gateway before 1.9, which sends a shared rule's descriptor to every domain of the listener. */
import { expect, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { formatRequest } from '../../support/replica-pair.ts';

const LISTENER = 'default/eg/http';
const POLICY = 'default/per-user';
const OTHER_POLICY = 'default/per-tenant';

const buildLimits = (domain: string): string => `domain: ${domain}
descriptors:
  - key: ${domain}/rule/0
    value: ${domain}/rule/0
    descriptors: [{ key: rule-0-match-0, rate_limit: { unit: year, requests_per_unit: 2 } }]
`;
const formatDescriptor = (rule: string): string => `${rule}=${rule},rule-0-match-0=ann`;
const SHARED = formatDescriptor(`${POLICY}/rule/0`);

async function startGatewayReplica() {
  const files = { 'a.yaml': buildLimits(POLICY), 'b.yaml': buildLimits(OTHER_POLICY) };
  const replica = await startAdminReplica({ files });
  return {
    send: async (domain: string, text: string): Promise<number> =>
      (await replica.json(formatRequest(domain, text))).status,
    metrics: replica.metrics,
    /** Returns the exit code of `weir status`, and the unmatched descriptors that the alerts read. */
    report: async () => {
      const [code] = await replica.weir('status');
      const samples = (await replica.metrics()).matchAll(/^weir_unmatched\w+\{(.*)\} ([1-9].*)/gm);
      return { code, unmatched: [...samples].map(([, labels, count]) => `${labels} ${count}`) };
    },
  };
}

test('a shared rule is enforced, and its copies raise no alarm', async () => {
  const { send, metrics, report } = await startGatewayReplica();
  for (const expected of [200, 200, 429]) {
    expect(await send(LISTENER, SHARED)).toBe(200);
    expect(await send(OTHER_POLICY, SHARED)).toBe(200);
    expect(await send(POLICY, SHARED)).toBe(expected);
  }
  expect(await report()).toEqual({ code: 0, unmatched: [] });
  expect(await metrics()).toMatch(/^ratelimit_service_\S*domain_not_found\S* 3$/m);
});

test.each([
  ['a policy that is not loaded', LISTENER, formatDescriptor('default/lost/rule/0'), 'domain'],
  ['a rule that the policy lacks', OTHER_POLICY, formatDescriptor(`${POLICY}/rule/1`), 'rule'],
  ["a miss in the policy's own domain", POLICY, `${SHARED},rule-0-match-1=a`, 'rule'],
  ['an unshared rule before a copy', LISTENER, `httproute/a/b/rule/0=a + ${SHARED}`, 'domain'],
])('%s is still reported', { tags: 'slow' }, async (_, domain, text, cause) => {
  const { send, report } = await startGatewayReplica();
  await send(domain, text);
  expect(await report()).toEqual({
    code: 1,
    unmatched: [`domain="${domain}",cause="${cause}" 1`],
  });
});
