/** Builds incremental xDS responses. */
import { create, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { anyPack } from '@bufbuild/protobuf/wkt';
import { DeltaDiscoveryResponseSchema } from '../../../src/gen/envoy/service/discovery/v3/ads_pb.ts';
import {
  RateLimitConfigSchema,
  RateLimitUnit,
} from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';

/** Builds a domain with one limit. */
export function createResource(name: string, version: string, requestsPerUnit = 1) {
  const rateLimit = { requestsPerUnit, unit: RateLimitUnit.HOUR };
  const config = { name, domain: name, descriptors: [{ key: 'user', rateLimit }] };
  const packed = anyPack(RateLimitConfigSchema, create(RateLimitConfigSchema, config));
  return { name, version, resource: packed };
}

export function encodeDelta(
  init: MessageInitShape<typeof DeltaDiscoveryResponseSchema>,
): Uint8Array {
  return toBinary(DeltaDiscoveryResponseSchema, create(DeltaDiscoveryResponseSchema, init));
}
