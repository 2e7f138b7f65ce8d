/** What a stopped replica did not keep is noted, but does not put idle and healthy clients in doubt. */
import { createClient } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { expect, test } from 'vitest';
import { listRejectionGaps } from '../../src/console/format.ts';
import { findSuggestions } from '../../src/console/search/find-suggestions.ts';
import { Rank } from '../../src/console/search/ranking.ts';
import { RejectionService } from '../../src/gen/weir/admin/v1/rejection_pb.ts';
import { RuleService } from '../../src/gen/weir/admin/v1/rule_pb.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 9 } }
  - { key: site, value: all, rate_limit: { unit: year, requests_per_unit: 1 } }
`;

test('after a rollout, only the past is unknown', async () => {
  const { port: redisPort } = await startOwnRedis();
  const old = await startReplica(LIMITS, { redisPort });
  await old.allowed('user=ann + site=all', 2);
  await old.stop();
  const replica = await startReplica(LIMITS, { redisPort });
  const baseUrl = new URL(replica.url).origin;
  const transport = createConnectTransport({ baseUrl, useBinaryFormat: true });
  const rejectionApi = createClient(RejectionService, transport);

  const listing = await rejectionApi.listRejections({ domain: 'shop', descriptor: 'user=bob' });
  expect(listRejectionGaps(listing)).toEqual([]);
  const { suggestions, problems } = await findSuggestions('bob', {
    domains: ['shop'],
    customerKeys: {},
    ruleApi: createClient(RuleService, transport),
    rejectionApi,
    customerApi: null,
    signal: new AbortController().signal,
  });
  expect(suggestions).toContainEqual(
    expect.objectContaining({ title: 'user=bob', rank: Rank.IDLE }),
  );
  expect(problems).toEqual([expect.stringMatching(/^Stopped replicas kept .* may be missing/)]);
  expect((await replica.weir('explain', 'shop', 'user=bob')).join('\n')).toMatch(
    /^! stopped replicas kept .* may be missing/m,
  );
});
