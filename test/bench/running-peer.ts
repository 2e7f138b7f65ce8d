/**
 * `npm run bench -- --peer HOST:PORT[,PID[,REDIS_PID]]` adds a column for a rate limit service that is already running.
 * Its CPU time and memory are measured only if you give the process IDs.
 *
 * Give the peer its own store and the limits in traffic.ts. Pin it to the last core and its Redis to the first
 * (`taskset -c`), as the benchmark does with Weir.
 */
import { existsSync } from 'node:fs';
import { fromBinary } from '@bufbuild/protobuf';
import { RateLimitResponseSchema } from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import { SHOULD_RATE_LIMIT } from '../../src/protocol/handlers/should-rate-limit.ts';
import { H2cConnection } from '../support/clients/h2c-connection.ts';
import { formatLimits } from './traffic.ts';

export interface Target {
  readonly host: string;
  readonly port: number;
  readonly pid: number | null;
  readonly redisPids: readonly number[];
}

/** Low enough that no service sheds calls. */
const IN_FLIGHT = 16;
const PORT_MAX = 65_535;

/** Throws if the text is malformed or a process does not exist. */
export function parsePeer(text: string): Target {
  const [, host, port, ids = ''] = /^\[?([^,]+?)\]?:(\d+)((?:,\d+){0,2})$/.exec(text) ?? [];
  if (host === undefined || Number(port) > PORT_MAX)
    throw new Error(`invalid --peer '${text}': expected HOST:PORT[,PID[,REDIS_PID]]`);
  const pids = ids.split(',').slice(1).map(Number);
  const missing = pids.find((pid) => !existsSync(`/proc/${pid}`));
  if (missing !== undefined) throw new Error(`invalid --peer: no process has the PID ${missing}`);
  return { host, port: Number(port), pid: pids[0] ?? null, redisPids: pids.slice(1) };
}

/**
 * Sends each request once, and sums the quota that their first descriptors have used, including these hits. This shows
 * what the peer has counted without access to its store.
 */
export async function sumUsedQuota(
  { host, port }: Target,
  messages: readonly Uint8Array[],
): Promise<number> {
  const { promise, resolve, reject } = Promise.withResolvers<number>();
  const fail = (reason: string): void =>
    reject(new Error(`cannot read the counts of the peer at ${host}:${port}: ${reason}`));
  let [sent, ended, used] = [0, 0, 0];
  const connection: H2cConnection = new H2cConnection(
    { host, port, path: SHOULD_RATE_LIMIT, messages },
    {
      onMessage: (_stream, bytes) => {
        const [status] = fromBinary(RateLimitResponseSchema, bytes).statuses;
        if (status?.currentLimit === undefined || status.limitRemaining === 0)
          return fail(`a limit is missing or exhausted. Use these limits:\n${formatLimits()}`);
        used += status.currentLimit.requestsPerUnit - status.limitRemaining;
      },
      onEnd: (_stream, status) => {
        ended += 1;
        if (status !== 0) fail(`gRPC status ${status}`);
        if (ended === messages.length) resolve(used);
      },
      onReadComplete: () => {
        const end = Math.min(messages.length, ended + IN_FLIGHT);
        for (; sent < end && connection.hasCapacity; sent += 1) connection.call(sent);
        connection.flush();
      },
      onClose: fail,
    },
  );
  try {
    return await promise;
  } finally {
    connection.close();
  }
}
