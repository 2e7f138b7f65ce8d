/** The recent rejections with which `weir explain` and `weir customer get` begin. */
import type { JsonObject } from '@bufbuild/protobuf';
import { type Timestamp, timestampDate } from '@bufbuild/protobuf/wkt';
import { formatCount } from '../../core/format-count.ts';
import type { ListRejectionsResponse } from '../../gen/weir/admin/v1/rejection_pb.ts';
import { type Connection, connectService, getReceivedJson } from '../admin-client.ts';
import type { Context } from '../command.ts';
import { CommandError, InterruptedError } from '../errors.ts';
import { formatTable } from '../output/table.ts';

/** A failure becomes part of the result, because the rest of the command's output is still useful. */
export async function fetchRecentRejections(
  { domain, descriptor, ...connection }: Connection & { domain: string; descriptor: string },
  context: Context,
): Promise<{ lines: string[]; json: JsonObject }> {
  const { RejectionService: service } = await import('../../gen/weir/admin/v1/rejection_pb.ts');
  try {
    const client = await connectService(service, connection, context);
    const response = await client.listRejections({ domain, descriptor });
    return {
      lines: [...formatRejections(response), ''],
      json: { recentRejections: getReceivedJson(response) },
    };
  } catch (error) {
    if (!(error instanceof CommandError) || error instanceof InterruptedError) throw error;
    return {
      lines: [`recent rejections are unknown: ${error.message}`, ''],
      json: { recentRejectionsUnknown: error.message },
    };
  }
}

function formatRejections({ rejections, since, replicas, gaps }: ListRejectionsResponse): string[] {
  const scope = `on ${formatCount(replicas, 'running replica')} since ${formatTime(since)} UTC`;
  const warnings = gaps.map((gap) => `! ${gap}`);
  if (rejections.length === 0) return [`no rejections recorded ${scope}`, ...warnings];
  const table = formatTable(
    ['>REQUESTS', 'REJECTED BY', 'DESCRIPTOR', 'FIRST', 'LAST'],
    rejections.map(({ requests, summary, isShadow, descriptor, firstAt, lastAt }) => [
      String(requests),
      isShadow ? `shadow mode only: ${summary}` : summary,
      descriptor,
      formatTime(firstAt),
      formatTime(lastAt),
    ]),
  );
  return [`recent rejections ${scope}:`, ...table, ...warnings];
}

function formatTime(time: Timestamp | undefined): string {
  return time === undefined ? '' : timestampDate(time).toISOString().slice(0, 19).replace('T', ' ');
}
