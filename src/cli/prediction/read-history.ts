/** Asks a running Weir for the traffic history of the limits that an edit tightens. */
import { timestampMs } from '@bufbuild/protobuf/wkt';
import type { Client } from '@connectrpc/connect';
import type { ChangedRule, ChangedRules } from '../../check/limits/prediction/changed-rules.ts';
import { computePastEffect, type PastEffect } from '../../check/limits/prediction/past-effect.ts';
import type { Rule } from '../../core/rules/rule.ts';
import type { TrafficService } from '../../gen/weir/admin/v1/traffic_pb.ts';
import { ApiError } from '../errors.ts';

export interface EditHistory {
  readonly limits: readonly PastEffect[];
  /** Why the history is missing or incomplete. */
  readonly gaps: readonly string[];
  /** Why a server that keeps a history could not read it. */
  readonly error: string | null;
  /** The changes for which the history is conclusive, so that they need no observation. */
  readonly settled: readonly ChangedRule[];
  readonly unsettled: readonly UnsettledLimit[];
  /** All other changes only loosen limits. */
  readonly isConclusive: boolean;
}

/** A limit whose history cannot settle the edit, but shows how busy an observation must be. */
interface UnsettledLimit {
  /** The rows of a prediction that have the limit's requests. */
  readonly rules: ReadonlySet<string>;
  readonly effect: PastEffect;
}

/** The maximum of GetTrafficHistory. */
const LIMITS_PER_CALL_MAX = 10;
/** Further limits of a domain are left to the observation. */
const LIMITS_PER_DOMAIN_MAX = 1000;

export async function readHistory(
  client: Pick<Client<typeof TrafficService>, 'getTrafficHistory'>,
  changed: ChangedRules,
): Promise<EditHistory> {
  const effects = new Map<Rule, PastEffect>();
  const unsettled: UnsettledLimit[] = [];
  const tightened = Map.groupBy(
    changed.tightened,
    ({ domain, before }) => `${domain} ${before.path}`,
  );
  let failure: string | null = null;
  try {
    for (const [domain, wanted] of splitIntoCalls(changed)) {
      const paths = wanted.map(({ before }) => before.path);
      const response = await client.getTrafficHistory({ domain, rules: paths });
      if (response.error !== '') failure = response.error;
      for (const [index, { before, rules }] of wanted.entries()) {
        const { since, hours = [], isUnrecorded = false } = response.limits[index] ?? {};
        if (since === undefined || response.now === undefined) continue;
        const recording = {
          sinceMs: timestampMs(since),
          nowMs: timestampMs(response.now),
          hours: hours.map((hour) => ({ ...hour, startMs: timestampMs(hour.start ?? since) })),
          lacksReplicas: response.error !== '',
          isUnrecorded,
        };
        const [limit] = tightened.get(`${domain} ${before.path}`) ?? [];
        // If the counts do not apply to the edit, only the effect's numbers of requests are used.
        const unchanged = { domain, before, after: before, isOnlyResized: false };
        const effect = computePastEffect(limit ?? unchanged, recording);
        if (limit !== undefined) effects.set(limit.after, effect);
        if (!effect.isConclusive) unsettled.push({ rules, effect });
      }
    }
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    failure = error.message;
  }
  const settled = changed.all.filter(
    ({ stricter }) =>
      stricter.length > 0 && stricter.every((limit) => effects.get(limit)?.isConclusive),
  );
  const isConclusive =
    changed.stricterDomains.length === 0 &&
    changed.all.every((rule) => rule.isOnlyLoosened || settled.includes(rule));
  const gaps = failure === null ? [] : [failure];
  const limits = [...effects.values()];
  return { limits, gaps, error: failure, settled, unsettled, isConclusive };
}

function* splitIntoCalls(changed: ChangedRules) {
  for (const domain of changed.domains) {
    const limits = changed.listSuperseded(domain).slice(0, LIMITS_PER_DOMAIN_MAX);
    while (limits.length > 0) yield [domain, limits.splice(0, LIMITS_PER_CALL_MAX)] as const;
  }
}
