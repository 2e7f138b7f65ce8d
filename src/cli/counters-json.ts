/** The JSON output of `weir explain` and `weir counter get`, which both call GetCounters. */
import type { JsonObject } from '@bufbuild/protobuf';
import type { GetCountersResponse } from '../gen/weir/admin/v1/admin_pb.ts';
import { getReceivedJson } from './admin-client.ts';

const PLAN_LABEL = /^customer's plan '\S+'|(?<=, ignored: the )customer's plan(?= is enforced)/;

/** The released JSON output calls a plan's limit an `override`, and scripts may match that text. */
export function getCountersJson(response: GetCountersResponse): JsonObject {
  const explanation = response.explanation.map((line) => line.replace(PLAN_LABEL, 'override'));
  return { ...getReceivedJson(response), ...(explanation.length > 0 && { explanation }) };
}
