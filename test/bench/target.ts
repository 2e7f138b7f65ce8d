/** Starts the server that a scenario measures. */
import { once } from 'node:events';
import { encodeRateLimitResponse } from '../../src/wire/rls/encode-response.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { isListening, spawnService } from '../support/service.ts';
import { response, rule, status } from '../wire/rls/responses.ts';
import { forkPinned, PIN } from './one-core.ts';
import type { Scenario, Server, Traffic } from './scenario.ts';
import { buildLimitsFile } from './traffic.ts';

export interface Target extends AsyncDisposable {
  readonly host: string;
  readonly port: number;
  /** Null if unknown, in which case CPU time is not measured. */
  readonly pid: number | null;
  readonly redisPid: number | null;
  /** A shorter response means that no limit matched. */
  readonly responseBytesMin: number;
}

/** Another RateLimitService, with its own rules and store. */
export interface Peer {
  readonly host: string;
  readonly port: number;
  readonly pid: number | null;
  readonly redisPid: number | null;
}

const LOOPBACK = '127.0.0.1';
/** The size of one complete descriptor status. */
const STATUS_BYTES_MIN = 12;
/** Loading 100,000 rules takes many seconds on a busy machine. */
const READY_MS_MAX = 120_000;

export function startTarget({ server, traffic }: Scenario, peer: Peer | null): Promise<Target> {
  if (server.kind === 'weir') return startWeir(server, traffic);
  if (server.kind === 'grpc-js') return startGrpcJs();
  if (peer === null) throw new Error('the scenario requires --peer');
  const target = { ...peer, responseBytesMin: 0 };
  return Promise.resolve({ ...target, [Symbol.asyncDispose]: () => Promise.resolve() });
}

async function startWeir(
  { store, listener, main, isControlled = false }: Extract<Server, { kind: 'weir' }>,
  traffic: Traffic,
): Promise<Target> {
  const redis = store === 'redis' ? await startRedis() : null;
  const service = await spawnService({
    files: { 'limits.yaml': buildLimitsFile(traffic) },
    redisPort: redis?.port,
    env: { GRPC_LISTENER: listener, GRPC_OVERLOAD_CONTROL: String(isControlled) },
    commandPrefix: PIN,
    main,
  });
  const stop = async (): Promise<void> => {
    await service[Symbol.asyncDispose]();
    await redis?.stop();
  };
  try {
    await service.child.ready(async () => {
      const health = await fetch(`http://${LOOPBACK}:${service.ports.http}/healthcheck`);
      await health.arrayBuffer();
      return health.ok && (await isListening(service.ports.grpc));
    }, READY_MS_MAX);
  } catch (error) {
    await stop();
    throw error;
  }
  return {
    host: LOOPBACK,
    port: service.ports.grpc,
    pid: service.child.pid,
    redisPid: redis?.pid ?? null,
    responseBytesMin: STATUS_BYTES_MIN,
    [Symbol.asyncDispose]: stop,
  };
}

async function startGrpcJs(): Promise<Target> {
  const reply = encodeRateLimitResponse(
    response({ statuses: [status({ rule: rule(), remaining: 9, resetSeconds: 42 })] }),
  );
  const child = forkPinned('grpc-js-child.ts', [Buffer.from(reply).toString('hex')]);
  const [port] = (await once(child, 'message')) as [number];
  return {
    host: LOOPBACK,
    port,
    pid: child.pid ?? null,
    redisPid: null,
    responseBytesMin: reply.length,
    [Symbol.asyncDispose]: async () => {
      const ended = once(child, 'exit');
      child.disconnect();
      await ended;
    },
  };
}
