/**
 * Reads the caller's sampling decision from trace headers. This runs for every request, including the many that are not
 * traced, so it allocates nothing.
 */
import type { TraceOrigin } from '../../protocol/handlers/request-trace.ts';

type Call = NonNullable<TraceOrigin['caller']>;

/** W3C Trace Context, and Zipkin B3 in its single-header and multi-header forms. */
export const TRACE_HEADERS: ReadonlySet<string> = new Set([
  'traceparent',
  'tracestate',
  'b3',
  'x-b3-traceid',
  'x-b3-spanid',
  'x-b3-sampled',
  'x-b3-flags',
]);

/** The index of the last digit of `00-<32 digits>-<16 digits>-<flags>`. That digit's lowest bit is the sampled flag. */
const TRACEPARENT_FLAG_INDEX = 54;
const ODD_DIGITS = '13579bdf';
/** The `b3` header is `<trace ID of 32 or 16 digits>-<span ID of 16 digits>-<sampling flag>`. */
const B3_LONG_ID_LENGTH = 32;
const B3_SHORT_ID_LENGTH = 16;
const B3_FLAG_OFFSET_AFTER_ID = 18;

/** Returns null if the caller has not decided. B3 takes precedence, as in envoyproxy/ratelimit. */
export function readSamplingDecision(call: Call): boolean | null {
  return readB3Decision(call) ?? readTraceparentDecision(getHeader(call, 'traceparent'));
}

function getHeader(call: Call, name: string): string {
  return call.header?.(name) ?? '';
}

function readTraceparentDecision(text: string): boolean | null {
  const flag = text.charAt(TRACEPARENT_FLAG_INDEX);
  return flag === '' ? null : ODD_DIGITS.includes(flag);
}

function readB3Decision(call: Call): boolean | null {
  const b3 = getHeader(call, 'b3');
  if (b3 === '0') return false;
  if (b3.length > B3_FLAG_OFFSET_AFTER_ID) {
    const idLength = b3.charAt(B3_LONG_ID_LENGTH) === '-' ? B3_LONG_ID_LENGTH : B3_SHORT_ID_LENGTH;
    return isSampledFlag(b3.charAt(idLength + B3_FLAG_OFFSET_AFTER_ID));
  }
  const sampled = getHeader(call, 'x-b3-sampled');
  if (sampled === '0' || sampled === 'false') return false;
  if (getHeader(call, 'x-b3-traceid') === '') return null;
  return isSampledFlag(sampled) || getHeader(call, 'x-b3-flags') === '1';
}

/** `d` means debug, which implies sampling. */
function isSampledFlag(flag: string): boolean {
  return flag === '1' || flag === 'd' || flag === 'true';
}
