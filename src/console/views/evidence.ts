/** Keeps a client's page from being green for lack of data. A rule for any value allows every text, even a mistyped one. */
import type { GetCountersResponse } from '../../gen/weir/admin/v1/admin_pb.ts';
import type { GetCustomerResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import type { ListRejectionsResponse } from '../../gen/weir/admin/v1/rejection_pb.ts';
import { listRejectionGaps } from '../format.ts';
import type { Polled } from '../polling.ts';
import type { Verdict } from './verdict.ts';

export interface Evidence {
  readonly usage: GetCountersResponse | undefined;
  /** The descriptor's record, and its customer's. Undefined if it could not be read. */
  readonly records: readonly (GetCustomerResponse | undefined)[];
  readonly rejections: Polled<ListRejectionsResponse>;
}

/** `none` requires that the counters, the records and the running replicas' rejections were read in full. */
export function findTraffic(evidence: Evidence): 'seen' | 'none' | 'unknown' {
  const { usage, records, rejections } = evidence;
  const counters = [...(usage?.counters ?? []), ...(records[0]?.coveredCounters ?? [])];
  const isSeen =
    counters.some(({ used = 0, blockedUntil }) => used > 0 || blockedUntil !== undefined) ||
    records.some((record) => record?.hasRecord) ||
    records[0]?.overrides.some(({ target }) => target?.entries.length) ||
    rejections.data?.rejections.length;
  if (isSeen) return 'seen';
  const isRead = counters.length > 0 && counters.every(({ used }) => used === 0);
  return isRead && !records.includes(undefined) && !lacksRejections(evidence) ? 'none' : 'unknown';
}

export function addMissingEvidence(verdict: Verdict, evidence: Evidence): Verdict {
  if (verdict.tone !== 'good') return verdict;
  if (lacksRejections(evidence)) {
    const text = `${verdict.text} Another limit may reject its requests, because the list of rejections is incomplete.`;
    return { ...verdict, tone: 'neutral', text };
  }
  const traffic = findTraffic(evidence);
  if (traffic !== 'none') return traffic === 'seen' ? verdict : { ...verdict, tone: 'neutral' };
  const text = `This descriptor has no current usage, known rejection, record or override. If you expected traffic, search for the client’s ID or watch live traffic. ${verdict.text}`;
  return { tone: 'neutral', title: 'No traffic seen', text };
}

function lacksRejections({ rejections: { data, error } }: Evidence): boolean {
  return data === undefined || error !== undefined || listRejectionGaps(data).length > 0;
}
