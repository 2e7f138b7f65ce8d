/**
 * Implements grpc.health.v1. Both service names, "" and "ratelimit", report the real state. envoyproxy/ratelimit always
 * reports SERVING for "", so a load balancer keeps using an unhealthy replica.
 */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import {
  type HealthCheckRequest,
  HealthCheckRequestSchema,
  type HealthCheckResponse_ServingStatus,
  HealthCheckResponseSchema,
  HealthListResponseSchema,
  HealthCheckResponse_ServingStatus as ServingStatus,
} from '../../gen/grpc/health/v1/health_pb.ts';
import type { StreamCall, StreamHandler, UnaryHandler } from '../rpc-server.ts';
import {
  createMalformedError,
  createTooManyWatchesError,
  createUnknownServiceError,
  type GrpcError,
} from './grpc-errors.ts';
import type { HealthState } from './health-state.ts';
import type { RpcObserver } from './rpc-observer.ts';

export const HEALTH_CHECK = '/grpc.health.v1.Health/Check';
export const HEALTH_WATCH = '/grpc.health.v1.Health/Watch';
export const HEALTH_LIST = '/grpc.health.v1.Health/List';

const SERVICES: ReadonlySet<string> = new Set(['', 'ratelimit']);

/** A request holds only a service name, so longer messages are rejected without decoding. */
const REQUEST_BYTES_MAX = 4096;

/** The maximum number of concurrent Watch calls. A client connection normally needs one. */
export const DEFAULT_HEALTH_WATCHES_MAX = 1000;

export interface HealthServiceOptions {
  readonly state: HealthState;
  readonly observer: RpcObserver;
  /** The maximum number of concurrent Watch calls. */
  readonly watchesMax: number;
}

export class HealthService {
  readonly #state: HealthState;
  readonly #observer: RpcObserver;
  readonly #watchesMax: number;
  /** Watches of known services. Together with `#unknownWatchCount`, bounded by `watchesMax`. */
  readonly #watches = new Set<StreamCall>();
  /** Watches of unknown services, which stay open but receive no updates. */
  #unknownWatchCount = 0;

  constructor(options: HealthServiceOptions) {
    this.#state = options.state;
    this.#observer = options.observer;
    this.#watchesMax = options.watchesMax;
    this.#state.onChange((isServing) => {
      const message = encodeResponse(toServingStatus(isServing));
      for (const watch of this.#watches) watch.send(message);
    });
  }

  readonly check: UnaryHandler = (bytes, call) => {
    const startMs = performance.now();
    const request = decodeRequest(bytes);
    if ('status' in request) {
      call.fail(request.status, request.text);
    } else if (SERVICES.has(request.service)) {
      call.reply(encodeResponse(toServingStatus(this.#state.isServing)));
    } else {
      const error = createUnknownServiceError(request.service);
      call.fail(error.status, error.text);
    }
    this.#observer.requestFinished('Check', performance.now() - startMs);
  };

  readonly list: UnaryHandler = (_bytes, call) => {
    const status = create(HealthCheckResponseSchema, {
      status: toServingStatus(this.#state.isServing),
    });
    const statuses = Object.fromEntries([...SERVICES].map((service) => [service, status]));
    call.reply(toBinary(HealthListResponseSchema, create(HealthListResponseSchema, { statuses })));
  };

  readonly watch: StreamHandler = (bytes, call) => {
    const request = decodeRequest(bytes);
    if ('status' in request) {
      call.end(request.status, request.text);
    } else if (this.#watches.size + this.#unknownWatchCount >= this.#watchesMax) {
      const error = createTooManyWatchesError(this.#watchesMax);
      call.end(error.status, error.text);
    } else if (SERVICES.has(request.service)) {
      this.#watches.add(call);
      call.onClose(() => this.#watches.delete(call));
      call.send(encodeResponse(toServingStatus(this.#state.isServing)));
    } else {
      this.#unknownWatchCount += 1;
      call.onClose(() => {
        this.#unknownWatchCount -= 1;
      });
      call.send(encodeResponse(ServingStatus.SERVICE_UNKNOWN));
    }
  };
}

function decodeRequest(bytes: Uint8Array): HealthCheckRequest | GrpcError {
  if (bytes.length > REQUEST_BYTES_MAX) {
    return createMalformedError('HealthCheckRequest', `longer than ${REQUEST_BYTES_MAX} bytes`);
  }
  try {
    return fromBinary(HealthCheckRequestSchema, bytes);
  } catch (error) {
    return createMalformedError('HealthCheckRequest', (error as Error).message);
  }
}

function toServingStatus(isServing: boolean): HealthCheckResponse_ServingStatus {
  return isServing ? ServingStatus.SERVING : ServingStatus.NOT_SERVING;
}

function encodeResponse(status: HealthCheckResponse_ServingStatus): Uint8Array {
  return toBinary(HealthCheckResponseSchema, create(HealthCheckResponseSchema, { status }));
}
