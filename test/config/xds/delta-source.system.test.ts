/** The service with an incremental xDS control plane. */
import { promisify } from 'node:util';
import { fromBinary } from '@bufbuild/protobuf';
import { Server, ServerCredentials, type ServerDuplexStream } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import {
  type DeltaDiscoveryRequest,
  DeltaDiscoveryRequestSchema,
} from '../../../src/gen/envoy/service/discovery/v3/ads_pb.ts';
import { startService } from '../../support/service.ts';
import { createResource, encodeDelta } from './delta-responses.ts';

const decodeRequest = (bytes: Uint8Array) => fromBinary(DeltaDiscoveryRequestSchema, bytes);

test('CONFIG_TYPE=GRPC_XDS_DELTA requests incremental updates and applies them', async () => {
  const requests: DeltaDiscoveryRequest[] = [];
  const server = new Server();
  onTestFinished(() => server.forceShutdown());
  const path = '/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources';
  const asBytes = (bytes: Uint8Array): Buffer => Buffer.from(bytes);
  const method = {
    path,
    requestStream: true,
    responseStream: true,
    requestSerialize: asBytes,
    requestDeserialize: decodeRequest,
    responseSerialize: asBytes,
    responseDeserialize: asBytes,
  };
  const changes = [
    encodeDelta({
      nonce: '1',
      resources: [createResource('shop', '1', 3), createResource('other', '1')],
    }),
    encodeDelta({ nonce: '2', resources: [createResource('shop', '2', 4)] }),
  ];
  const stream = (call: ServerDuplexStream<DeltaDiscoveryRequest, Uint8Array>): void => {
    call.on('error', () => {});
    call.on('data', (request: DeltaDiscoveryRequest) => {
      requests.push(request);
      const next = changes.shift();
      if (next !== undefined) call.write(next);
    });
  };
  server.addService({ stream: method }, { stream });
  const bind = promisify(server.bindAsync.bind(server));
  const port = await bind('127.0.0.1:0', ServerCredentials.createInsecure());
  await using service = await startService({
    env: { CONFIG_TYPE: 'GRPC_XDS_DELTA', CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${port}` },
  });
  await expect
    .poll(() => requests.map(({ responseNonce }) => responseNonce))
    .toEqual(['', '1', '2']);
  const rules = await service.get('debug', '/rlconfig');
  expect(rules).toMatch(/^shop\.user: unit=HOUR requests_per_unit=4/m);
  expect(rules).toMatch(/^other\.user: unit=HOUR requests_per_unit=1/m);
});
