/** A whole Weir service in the test's process, reached only through its gRPC, admin and debug ports. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import { type ClientHttp2Session, connect } from 'node:http2';
import { text } from 'node:stream/consumers';
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { RateLimitDescriptorSchema } from '../../src/gen/envoy/extensions/common/ratelimit/v3/ratelimit_pb.ts';
import {
  type QuotaMode,
  RateLimitRequestSchema,
  type RateLimitResponse,
  RateLimitResponseSchema,
} from '../../src/gen/envoy/service/ratelimit/v3/rls_pb.ts';
import type { RateLimitUnit } from '../../src/gen/envoy/type/v3/ratelimit_unit_pb.ts';
import { startWeir } from '../support/start-weir.ts';
import { CALL_MODES, type Call, type Entry, formatEntries, type Unit } from './inputs.ts';

const HOST = '127.0.0.1';
const GRPC_PREFIX_BYTES = 5;
const GRPC_HEADERS = {
  ':method': 'POST',
  ':path': '/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit',
  'content-type': 'application/grpc',
  te: 'trailers',
};

/** The units in the order of Envoy's RateLimitUnit enum, which starts at 1. */
export const PROTO_UNITS: readonly Unit[] = [
  'second',
  'minute',
  'hour',
  'day',
  'month',
  'year',
  'week',
];

/** An element of `counters` in a GetCounters response. */
export interface CounterJson {
  readonly allows: string;
  readonly capacity?: number;
  readonly used?: number;
  readonly isOver?: boolean;
  readonly isTrial?: boolean;
  readonly fromRequest?: boolean;
  readonly unknown?: string;
  readonly blockedUntil?: string;
}

/** An element of `limits` in the JSON form of `weir explain`. */
export interface ExplainedJson {
  readonly unlimited?: boolean;
  readonly count?: number | null;
  readonly countFailure?: string;
  readonly remaining?: number;
  readonly fromRequest?: boolean;
}

/** An element of `usages` in a ListUsage response. */
export interface UsageJson {
  readonly descriptor: string;
  readonly periodStart: string;
  readonly periodEnd: string;
  readonly allowed: number;
  readonly rejected: number;
  readonly notes: readonly string[];
}

export class HttpError extends Error {
  readonly status: number;

  constructor(path: string, status: number, body: string) {
    super(`${path} failed with status ${status}: ${body}`);
    this.status = status;
  }
}

interface Ports {
  readonly grpc: number;
  readonly admin: number;
  readonly debug: number;
}

export class Replica {
  readonly #ports: Ports;
  readonly #stopService: () => Promise<void>;
  readonly #session: ClientHttp2Session;
  /** Drops idle connections long before the service does, which could otherwise close one just as it is reused. */
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000 });

  private constructor(ports: Ports, stopService: () => Promise<void>) {
    this.#ports = ports;
    this.#stopService = stopService;
    this.#session = connect(`http://${HOST}:${ports.grpc}`);
    // Each open stream reports the error too, and fails its call.
    this.#session.on('error', () => {});
  }

  static async start(settings: Readonly<Record<string, string>>): Promise<Replica> {
    // One timeout in a million calls would fail the comparison with the oracle.
    const { service, env } = await startWeir({ REDIS_TIMEOUT: '1m', ...settings });
    const ports = {
      grpc: Number(env.GRPC_PORT),
      admin: Number(env.ADMIN_PORT),
      debug: Number(env.DEBUG_PORT),
    };
    return new Replica(ports, () => service.stop());
  }

  async stop(): Promise<void> {
    this.#session.destroy();
    this.#agent.destroy();
    await this.#stopService();
  }

  shouldRateLimit(domain: string, call: Call): Promise<RateLimitResponse> {
    return new Promise((resolve, reject) => {
      const stream = this.#session.request(GRPC_HEADERS);
      const chunks: Buffer[] = [];
      let message = '';
      stream.on('response', (headers) => (message = String(headers['grpc-message'])));
      stream.on('data', (chunk: Buffer) => chunks.push(chunk));
      stream.on('error', reject);
      stream.on('close', () => {
        const bytes = Buffer.concat(chunks);
        if (bytes.length === 0) reject(new Error(`ShouldRateLimit failed: ${message}`));
        else resolve(fromBinary(RateLimitResponseSchema, bytes.subarray(GRPC_PREFIX_BYTES)));
      });
      stream.end(encodeCall(domain, call));
    });
  }

  /** Calls a method of the admin API. Throws an HttpError unless the status is 200. */
  admin(method: string, body: object): Promise<unknown> {
    const service = method.endsWith('Customer') ? 'CustomerService' : 'AdminService';
    return this.#fetchJson(this.#ports.admin, `/weir.admin.v1.${service}/${method}`, body);
  }

  /** Returns what `weir counter get` shows. */
  async getCounters(domain: string, entries: readonly Entry[]): Promise<readonly CounterJson[]> {
    const response = await this.admin('GetCounters', { target: { domain, entries } });
    return (response as { counters?: CounterJson[] }).counters ?? [];
  }

  /** Returns what `weir usage` shows, with possible repeats. */
  async listUsage(query: object): Promise<UsageJson[]> {
    const usages: UsageJson[] = [];
    let pageToken = '';
    do {
      const path = '/weir.admin.v1.UsageService/ListUsage';
      const page = await this.#fetchJson(this.#ports.admin, path, { ...query, pageToken });
      usages.push(...(page as { usages: UsageJson[] }).usages);
      pageToken = (page as { nextPageToken: string }).nextPageToken;
    } while (pageToken !== '');
    return usages;
  }

  /** Returns what `weir explain --json` shows. */
  async explain(domain: string, entries: readonly Entry[]): Promise<readonly ExplainedJson[]> {
    const query = new URLSearchParams({
      domain,
      descriptor: formatEntries(entries),
      format: 'json',
    });
    const response = await this.#fetchJson(this.#ports.debug, `/explain?${query}`);
    return (response as { limits: ExplainedJson[] }).limits;
  }

  async #fetchJson(port: number, path: string, body?: object): Promise<unknown> {
    const post = body && { method: 'POST', headers: { 'content-type': 'application/json' } };
    const outgoing = request({ host: HOST, port, path, agent: this.#agent, ...post });
    outgoing.end(JSON.stringify(body));
    const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
    const content = await text(response);
    if (response.statusCode !== 200) throw new HttpError(path, response.statusCode ?? 0, content);
    return JSON.parse(content);
  }
}

function encodeCall(domain: string, call: Call): Buffer {
  const descriptors = call.descriptors.map(({ entries, hits, cost, isRefund, limit, slot }) =>
    create(RateLimitDescriptorSchema, {
      entries: [
        ...entries,
        ...(cost ? [{ key: 'weir_cost', value: cost }] : []),
        ...(slot ? [{ key: 'weir_place', value: slot.token }] : []),
      ],
      isNegativeHits: isRefund === true,
      ...(hits !== undefined && { hitsAddend: BigInt(hits) }),
      ...(limit && {
        limit: {
          requestsPerUnit: limit.requests,
          unit: (PROTO_UNITS.indexOf(limit.unit) + 1) as RateLimitUnit,
          ...(limit.multiplier > 1 && { unitMultiplier: limit.multiplier }),
        },
      }),
    }),
  );
  const message = create(RateLimitRequestSchema, {
    domain,
    descriptors,
    hitsAddend: call.hits ?? 0,
    quotaMode: CALL_MODES.indexOf(call.mode) as QuotaMode,
  });
  const bytes = toBinary(RateLimitRequestSchema, message);
  const prefix = Buffer.alloc(GRPC_PREFIX_BYTES);
  prefix.writeUInt32BE(bytes.length, 1);
  return Buffer.concat([prefix, bytes]);
}
