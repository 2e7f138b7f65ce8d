import { expect, test } from 'vitest';
import type { TraceOrigin } from '../../../src/protocol/handlers/request-trace.ts';
import { readSamplingDecision, TRACE_HEADERS } from '../../../src/telemetry/traces/sampling.ts';

const LONG = '0af7651916cd43dd8448eb211c80319c';
const SHORT = '8448eb211c80319c';
const SPAN = 'b7ad6b7169203331';
const MULTIPLE = { 'x-b3-traceid': LONG, 'x-b3-spanid': SPAN };

test.each<[Record<string, string>, boolean | null]>([
  [{}, null],
  [{ traceparent: `00-${LONG}-${SPAN}-01` }, true],
  [{ traceparent: `00-${LONG}-${SPAN}-0b` }, true],
  [{ traceparent: `00-${LONG}-${SPAN}-00` }, false],
  [{ traceparent: `00-${LONG}-${SPAN}-0a` }, false],
  [{ traceparent: 'cut' }, null],
  [{ b3: `${LONG}-${SPAN}-1` }, true],
  [{ b3: `${SHORT}-${SPAN}-d` }, true],
  [{ b3: `${SHORT}-${SPAN}-1-${SPAN}` }, true],
  [{ b3: `${SHORT}-${SPAN}-0` }, false],
  [{ b3: `${LONG}-${SPAN}` }, false],
  [{ b3: '0' }, false],
  [{ b3: `${LONG}-${SPAN}-0`, traceparent: `00-${LONG}-${SPAN}-01` }, false],
  [{ ...MULTIPLE, 'x-b3-sampled': '1' }, true],
  [{ ...MULTIPLE, 'x-b3-sampled': 'true' }, true],
  [{ ...MULTIPLE, 'x-b3-flags': '1' }, true],
  [{ ...MULTIPLE, 'x-b3-sampled': '0' }, false],
  [MULTIPLE, false],
  [{ 'x-b3-sampled': '0' }, false],
])('reads the headers %o as %s', (headers, sampled) => {
  expect(Object.keys(headers).every((name) => TRACE_HEADERS.has(name))).toBe(true);
  const call = { header: (name: string) => headers[name] ?? '' } as TraceOrigin['caller'];
  expect(readSamplingDecision(call as NonNullable<typeof call>)).toBe(sampled);
});
