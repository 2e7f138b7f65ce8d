import { fromBinary } from '@bufbuild/protobuf';
import { describe, expect, test } from 'vitest';
import { Backoff } from '../../../src/config/xds/backoff.ts';
import { SotwExchange } from '../../../src/config/xds/exchange.ts';
import { DiscoveryRequestSchema } from '../../../src/gen/envoy/service/discovery/v3/ads_pb.ts';

const decodeRequest = (bytes: Uint8Array) => fromBinary(DiscoveryRequestSchema, bytes);

describe('SotwExchange', () => {
  const exchange = new SotwExchange({ id: 'n', metadata: {}, version: '1' }, 'kept');
  const reply = (version: string, contentHash: string, ...errors: string[]) => {
    const { outcome, request } = exchange.reply(
      { version, nonce: `n${version}`, contentHash },
      errors,
    );
    const { versionInfo, responseNonce, errorDetail } = decodeRequest(request);
    return [outcome, versionInfo, responseNonce, errorDetail?.message ?? ''];
  };

  test('NACKs invalid content once, with the previous version', () => {
    expect(decodeRequest(exchange.buildInitialRequest()).versionInfo).toBe('kept');
    expect(reply('1', 'a')).toEqual(['accepted', '1', 'n1', '']);
    expect(reply('2', 'b', 'wrong', 'too')).toEqual(['partial', '1', 'n2', 'wrong\ntoo']);
    expect(reply('2', 'b', 'wrong', 'too')).toEqual(['repeated', '2', 'n2', '']);
    expect(reply('3', 'c', 'again')).toEqual(['partial', '2', 'n3', 'again']);
    expect(reply('4', 'd')).toEqual(['accepted', '4', 'n4', '']);
    expect(decodeRequest(exchange.buildInitialRequest()).versionInfo).toBe('kept');
    // An empty version removes everything. The next stream must still send a version to be notified again.
    expect(reply('', '')).toEqual(['accepted', '', 'n', '']);
    expect(decodeRequest(exchange.buildInitialRequest()).versionInfo).toBe('kept');
  });
});

test('doubles the backoff up to the maximum, and resets it after a success', () => {
  const options = { firstMs: 100, maxMs: 500, factor: 0.5, random: () => 0 };
  const plain = new Backoff({ ...options, hasJitter: false });
  expect([1, 2, 3, 4].map(() => plain.next())).toEqual([100, 200, 400, 500]);
  plain.reset();
  expect(plain.next()).toBe(100);
  const jittered = new Backoff({ ...options, hasJitter: true });
  expect([1, 2].map(() => jittered.next())).toEqual([50, 100]);
  expect(new Backoff({ ...options, firstMs: 0, maxMs: 0, hasJitter: false }).next()).toBe(100);
});
