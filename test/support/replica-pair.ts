/** In-process replicas that share a Redis, and a short notation for their requests. */
import { type AdminReplicaOptions, startAdminReplica, startOwnRedis } from './admin-replica.ts';

/**
 * Builds the body of `/json`. `a=b,c=d` is a descriptor, and ` + ` joins descriptors. `@5` is a cost of 5, `@-5` a refund,
 * and `~50/HOUR` a request-supplied limit. The text may start with a call mode, as in `CHECK a=b@5`.
 */
export function formatRequest(domain: string, text: string): string {
  const [, quotaMode, rest = ''] = /^(?:(CHECK\w*|CONSUME) )?(.*)/s.exec(text) ?? [];
  const descriptors = rest.split(' + ').map((part) => {
    const [, entries = '', sign, hits, requests, unit] =
      /^(.+?)(?:@(-?)(\d+))?(?:~(\d+)\/(\w+))?$/.exec(part) ?? [];
    return {
      entries: entries.split(',').map((entry) => {
        const [key, value] = entry.split('=');
        return { key, value };
      }),
      ...(hits !== undefined && { hitsAddend: hits, isNegativeHits: sign === '-' }),
      ...(unit !== undefined && { limit: { requestsPerUnit: Number(requests), unit } }),
    };
  });
  return JSON.stringify({ domain, descriptors, quotaMode });
}

export async function startReplica(
  limits: string,
  options: Omit<AdminReplicaOptions, 'files'> = {},
) {
  const domain = /^domain: (\S+)/m.exec(limits)?.[1] ?? '';
  const replica = await startAdminReplica({
    files: { 'limits.yaml': limits },
    windowSeconds: 3600,
    ...options,
  });
  const send = async (text: string) => {
    const { status, body } = await replica.json(formatRequest(domain, text));
    const response = JSON.parse(body.split('\n')[0] ?? '');
    const headers: { key: string; value: string }[] = response.responseHeadersToAdd ?? [];
    return {
      status,
      statuses: response.statuses,
      metadata: response.dynamicMetadata,
      headers: Object.fromEntries(headers.map(({ key, value }) => [key, value])),
      body: Buffer.from(response.rawBody ?? '', 'base64').toString(),
    };
  };
  const counters = async (descriptor: string) => {
    const [, ...lines] = await replica.weir('counter', 'get', domain, descriptor, '--json');
    return JSON.parse(lines.join('\n')).counters as {
      used?: number;
      allows: string;
      fromRequest?: true;
    }[];
  };
  return {
    ...replica,
    send,
    counters,
    /** Sends identical requests one after another, and returns how many were allowed. */
    allowed: async (text: string, times: number): Promise<number> => {
      let allowed = 0;
      for (let sent = 0; sent < times; sent += 1) {
        if ((await send(text)).status === 200) allowed += 1;
      }
      return allowed;
    },
    /** The count of each limit of a descriptor. */
    counts: async (descriptor: string) => (await counters(descriptor)).map(({ used = 0 }) => used),
  };
}

export async function startReplicaPair(limits: string, env: Record<string, string> = {}) {
  const redis = await startOwnRedis();
  const start = () => startReplica(limits, { redisPort: redis.port, env });
  const [a, b] = await Promise.all([start(), start()]);
  return { a, b, redis, start };
}
