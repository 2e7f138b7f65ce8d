/** The rows of metric-table.ts for responses and their latency. */
import { counter, histogram } from './metric-row.ts';

export const RESPONSE_METRICS = [
  counter('weir_answers_total', ['answer', 'degraded'], {
    help: 'ShouldRateLimit and `/json` responses, by answer: ok, over_limit (rejected), shadowed (allowed only because of shadow mode), store_error (Redis is unavailable), internal_error (a bug, no valid limits, or load shedding), refused (an invalid request, not a 429; Envoy allows it by default). degraded is true if a failure mode decided a descriptor.',
  }),
  histogram('weir_answer_duration_seconds', [], {
    help: 'Latency of ShouldRateLimit and `/json` from arrival to response, always in seconds.',
  }),
  counter('weir_payments_over_limit_total', [], {
    help: 'OVER_LIMIT responses to payments (costs reported after a request has finished). These responses reject no request, so subtract them from `weir_answers_total{answer="over_limit"}` to count rejected requests.',
  }),
  counter('weir_answers_late_total', [], {
    help: "ShouldRateLimit responses that were ready only after the caller's deadline (`grpc-timeout`). A call without a deadline is never late.",
  }),
] as const;
