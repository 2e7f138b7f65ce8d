/** The reasons why Weir doubts recorded usage. The admin API returns the codes, and its clients add the explanations. */
export const USAGE_NOTES = {
  data_loss: 'the store lost recorded hits, so usage may be too low',
  partial_period:
    'Redis has no usage from the start of the period, because recording began later or Redis was emptied',
  redis_restarted:
    'Redis restarted or failed over, and no running replica could confirm that it kept all usage',
  unflushed_hits:
    'a replica crashed or lost its connection to Redis, so its last hits may be missing',
  unverified:
    'Weir cannot tell whether usage is complete, because Redis denies access to the usage journal, or the journal is full',
  unread_responses:
    'allowed includes requests for which Envoy had stopped waiting. An Envoy that fails open served them, unless it retried the call after a per-try timeout. With such retries or failure_mode_deny, give --strict a bound, as in --accept unread_responses=0',
  canceled_hits:
    'allowed omits requests whose clients seem to have hung up. If Envoy itself stalled, it may have served some of them. To limit that loss, give --strict a bound, as in --accept canceled_hits=100',
  not_durable:
    'usage may be too low, because it is kept in the per-second Redis, or in the memory of a replica that started after the period began',
  unrecorded_hits:
    'some requests were not recorded, because keep_periods was added during the period, an override forced the mode, or the store failed',
  inferred_payments:
    'some rejected costs were inferred to be finished work. They count as allowed until the limit was used up, and as rejected after that. Set costs in the limits file',
  estimated_costs:
    'the caller declared some costs to be estimates (weir_cost=estimated), as when a client leaves an LLM stream',
  refunded_rejections:
    'Weir inferred which refunds were for rejected requests, and did not deduct them. If your gateway refunds only served requests, set charge: all_or_nothing',
  late_refund:
    'a refund exceeded the count of its period, so Weir inferred which period it was for',
  limit_changed:
    'an edit of the limits file changed how a descriptor is counted, so its row may cover only part of the period',
  plan_unknown: "the period's plan and limit were not recorded, so the row shows today's",
  period_open: 'the month, or a period that starts in it, has not ended',
  period_expired: 'some selected periods are older than keep_periods',
} as const;

export type UsageNote = keyof typeof USAGE_NOTES;

/** A crash loop can leave thousands of gaps. A listing has the latest ones of each note. */
export const GAPS_PER_NOTE_MAX = 20;

/** A newer server can send a code that this release does not know. */
export function explainUsageNote(note: string): string {
  return (USAGE_NOTES as Record<string, string>)[note] ?? 'see the usage guide';
}
