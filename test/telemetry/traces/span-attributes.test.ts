import { expect, test } from 'vitest';
import { CallMode } from '../../../src/core/rules/request.ts';
import { RequestTrace } from '../../../src/protocol/handlers/request-trace.ts';
import { buildDecisionAttributes } from '../../../src/telemetry/traces/span-attributes.ts';

test('a span names the call mode, unless that is DEFAULT', () => {
  const trace = new RequestTrace({ caller: null, random: 0 }, { decide: () => {} });
  const build = (mode: number) =>
    buildDecisionAttributes({ domain: 'shop', descriptors: [], hitsAddend: 0, mode }, trace, true);
  expect(build(CallMode.DEFAULT)).toEqual({ domain: 'shop', 'request string': 'domain:"shop"' });
  expect(build(CallMode.CHECK)).toEqual({
    domain: 'shop',
    'request string': 'domain:"shop" quota_mode:CHECK',
    'weir.call_mode': 'CHECK',
  });
});
