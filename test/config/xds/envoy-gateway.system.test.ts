/** Limits as Envoy Gateway generates them, and the requests that Envoy sends for them. */
import type { JsonObject } from '@bufbuild/protobuf';
import { expect, onTestFinished, test } from 'vitest';
import { RateLimitUnit } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { ControlPlane, type Resource } from './control-plane.ts';

const CHECKOUT = 'httproute/shop/checkout/rule/0/match/0/pay_example_org';
const CHAT = 'httproute/ai/chat/rule/0/match/0/*';
const SHARED = 'shop/per-ip/rule/0';
const namedEntry = (key: string) => ({ key, value: key });
const { SECOND, MINUTE, HOUR } = RateLimitUnit;
const limit = (requestsPerUnit: number, unit: RateLimitUnit) => ({
  rateLimit: { requestsPerUnit, unit },
});

const RESOURCES: Resource[] = [
  {
    name: 'edge/public/https',
    domain: 'edge/public/https',
    descriptors: [
      {
        ...namedEntry(CHECKOUT),
        descriptors: [
          {
            ...namedEntry('rule-0-match-0'),
            descriptors: [{ key: 'rule-0-match-1', ...limit(3, MINUTE) }],
          },
          { ...namedEntry('rule-1-match--1'), ...limit(1000, SECOND) },
        ],
      },
    ],
  },
  {
    name: 'shop/per-ip',
    domain: 'shop/per-ip',
    descriptors: [
      {
        ...namedEntry(SHARED),
        descriptors: [
          {
            key: 'masked_remote_address',
            value: '10.0.0.0/8',
            shadowMode: true,
            descriptors: [{ key: 'remote_address', shadowMode: true, ...limit(1, HOUR) }],
          },
        ],
      },
    ],
  },
  {
    name: 'edge/public/ai',
    domain: 'edge/public/ai',
    descriptors: [
      { ...namedEntry(CHAT), descriptors: [{ key: 'rule-0-match-0', ...limit(1000, HOUR) }] },
    ],
  },
];

test('responds as envoyproxy/ratelimit does', async () => {
  using server = new ControlPlane();
  await server.listen();
  server.set(RESOURCES);
  await using service = await startService({
    env: {
      CONFIG_TYPE: 'GRPC_XDS_SOTW',
      CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
    },
  });
  const client = new RlsClient(service.ports.grpc, 60_000);
  onTestFinished(() => client[Symbol.dispose]());
  /** Returns the overall code and the first limit's remaining hits. */
  const send = async (request: JsonObject): Promise<string> => {
    const outcome = await client.shouldRateLimit(request);
    if ('error' in outcome) return outcome.error.message;
    const { overallCode, statuses } = outcome.response;
    const [first] = statuses as { limitRemaining?: number }[];
    return `${String(overallCode)} ${first?.limitRemaining ?? 0}`;
  };
  // Every hour boundary is also a minute boundary, so this covers both units.
  await ensureTimeInWindow(60, 20);

  const checkout = {
    domain: 'edge/public/https',
    descriptors: [
      {
        entries: [
          namedEntry(CHECKOUT),
          namedEntry('rule-0-match-0'),
          { key: 'rule-0-match-1', value: 'ada' },
        ],
      },
      { entries: [namedEntry(CHECKOUT), namedEntry('rule-1-match--1')] },
    ],
  };
  const checkoutResults = [];
  for (let time = 0; time < 4; time += 1) checkoutResults.push(await send(checkout));
  expect(checkoutResults).toEqual(['OK 2', 'OK 1', 'OK 0', 'OVER_LIMIT 0']);

  const address = [
    namedEntry(SHARED),
    { key: 'masked_remote_address', value: '10.0.0.0/8' },
    { key: 'remote_address', value: '10.1.2.3' },
  ];
  const perIp = { domain: 'shop/per-ip', descriptors: [{ entries: address }] };
  expect([await send(perIp), await send(perIp)]).toEqual(['OK 0', 'OK 0']);

  // A stream is checked before it starts and charged with its tokens afterwards.
  const tokens = (hitsAddend: string): Promise<string> => {
    const entries = [namedEntry(CHAT), { key: 'rule-0-match-0', value: 'red' }];
    return send({ domain: 'edge/public/ai', descriptors: [{ entries, hitsAddend }] });
  };
  const streamed = [];
  for (let time = 0; time < 3; time += 1) streamed.push(await tokens('0'), await tokens('420'));
  streamed.push(await tokens('0'));
  expect(streamed).toEqual([
    'OK 1000',
    'OK 580',
    'OK 580',
    'OK 160',
    'OK 160',
    'OVER_LIMIT 0',
    'OVER_LIMIT 0',
  ]);
});
