import { timestampMs } from '@bufbuild/protobuf/wkt';
import { formatExemptShare } from '../../core/exempt-share.ts';
import { formatCount } from '../../core/format-count.ts';
import { formatRoughDuration } from '../../core/rough-duration.ts';
import { quoteForShell } from '../../core/visible-text.ts';
import type { GetStatusResponse, Notice, Replica } from '../../gen/weir/admin/v1/admin_pb.ts';
import { connectAdmin, getReceivedJson } from '../admin-client.ts';
import { defineCommand, type OptionValues } from '../command.ts';
import { ExitCode } from '../errors.ts';
import { ADMIN_OPTIONS } from '../options.ts';
import { formatRate, printJson, printLines } from '../output/output.ts';
import { formatTable } from '../output/table.ts';

export const statusCommand = defineCommand({
  name: 'status',
  summary: 'Show the rule set, load and Redis latency of every replica',
  details: 'Lists any problems that need attention. The request rates cover the last minute.',
  options: ADMIN_OPTIONS,
  exitCodes: { 0: 'there are no problems', 1: 'a problem needs attention, or the request failed' },
  async run(options, context) {
    const { output, terminal } = context;
    const response = await (await connectAdmin(options, context)).getStatus({});
    if (options.json) printJson(getReceivedJson(response), output);
    else printLines(formatStatus(response, terminal.width, formatConnection(options)), output);
    return response.notices.length === 0 ? ExitCode.OK : ExitCode.FAILED;
  },
});

export function formatStatus(
  { fleet, notices, advisories, notes, replicas }: GetStatusResponse,
  width: number,
  connection: string,
): string[] {
  const sum = (field: 'requestsPerSecond' | 'refusedPerSecond'): string =>
    formatRate(replicas.reduce((total, replica) => total + replica[field], 0));
  const ruleSets = formatCount(new Set(replicas.map(({ ruleSet }) => ruleSet)).size, 'rule set');
  const rates = `${sum('requestsPerSecond')} requests/s, ${sum('refusedPerSecond')} rejected/s${formatExemptShare(replicas)}`;
  const numeric = ['>UPTIME', '>REQUESTS/S', '>REJECTED/S', '>REDIS', '>DEGRADED'];
  const headers = ['REPLICA', 'ROLE', 'VERSION', 'RULE SET', ...numeric];
  return [
    `${fleet && `${fleet}: `}${formatCount(replicas.length, 'replica')}, ${ruleSets}, ${rates}`,
    ...notices.flatMap((notice) => [
      `! ${formatNotice(notice)}`,
      ...formatCommands(notice, 'To restore service', connection),
    ]),
    ...advisories.flatMap((notice) => [
      `Note: ${formatNotice(notice)}`,
      ...formatCommands(notice, 'If this is a mistake', connection),
    ]),
    '',
    ...formatTable(headers, replicas.map(formatReplica), width),
    ...formatStores(replicas),
    ...formatClusterCalls(replicas),
    ...(notes.length === 0 ? [] : ['', ...notes.map((note) => `Note: ${note}`)]),
  ];
}

function formatCommands({ commands }: Notice, introduction: string, connection: string): string[] {
  if (commands.length === 0) return [];
  return [`  ${introduction}, run:`, ...commands.map((command) => `    ${command}${connection}`)];
}

/** Returns the flags that let another command reach the same replica. */
function formatConnection({ server, tokenFile }: OptionValues<typeof ADMIN_OPTIONS>): string {
  return [
    server === undefined ? '' : ` --server ${quoteForShell(server)}`,
    tokenFile === undefined ? '' : ` --token-file ${quoteForShell(tokenFile)}`,
  ].join('');
}

function formatStores(replicas: readonly Replica[]): string[] {
  const stores = new Set(replicas.flatMap(({ store }) => store || []));
  const names = Array.from(stores, (store) =>
    store === 'memory' ? 'in memory, not shared with other replicas' : store,
  );
  return names.length === 0 ? [] : ['', `Counters: ${names.join('; ')}`];
}

function formatNotice({ text, runbook }: Notice): string {
  return runbook ? `${text.replace(/[^.?]$/, '$&.')} See docs/runbooks.md#${runbook}` : text;
}

/**
 * Returns one line per Redis Cluster batching mode in use. A replica sends one call per node, or one call per bin
 * (counters that share a hash slot).
 */
function formatClusterCalls(replicas: readonly Replica[]): string[] {
  const counts = new Map<string, number>();
  for (const { clusterCalls: mode, clusterCallsReason: reason } of replicas) {
    if (mode === '') continue;
    const calls = mode === 'mixed' ? 'one call per bin for some nodes' : `one call per ${mode}`;
    const text = reason === '' ? calls : `${calls}, because ${reason}`;
    counts.set(text, (counts.get(text) ?? 0) + 1);
  }
  const lines = [...counts].map(
    ([text, count]) => `Redis Cluster (${formatCount(count, 'Weir replica')}): ${text}`,
  );
  return lines.length === 0 ? [] : ['', ...lines];
}

function formatReplica({ startedAt, redisTime, ...replica }: Replica): string[] {
  const uptimeMs = startedAt && Math.max(0, Date.now() - timestampMs(startedAt));
  return [
    replica.name,
    replica.role,
    replica.version,
    replica.ruleSet,
    uptimeMs === undefined ? '' : formatRoughDuration(Math.round(uptimeMs / 1000)),
    formatRate(replica.requestsPerSecond),
    formatRate(replica.refusedPerSecond),
    redisTime ? `${(Number(redisTime.seconds) * 1000 + redisTime.nanos / 1e6).toFixed(1)} ms` : '',
    `${Math.round(100 * replica.degraded)}%`,
  ];
}
