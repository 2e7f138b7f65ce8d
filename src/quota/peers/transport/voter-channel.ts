/**
 * The gRPC channel to one voter, shared by all calls to it. grpc-js handles reconnection, but this class resolves the
 * addresses, so that a voter's new address is found quickly.
 */
import {
  type CallOptions,
  type ChannelCredentials,
  Client,
  type ClientDuplexStream,
  connectivityState,
  type ServiceError,
  status,
} from '@grpc/grpc-js';
import type { DurationMs } from '../../../core/time.ts';
import type { ExchangeRequest, ExchangeResponse } from '../../../gen/weir/peer/v1/peer_pb.ts';
import { encodeTlsName } from '../../../runtime/tls-name.ts';
import type { VoterEndpoint } from '../discovery/voter-endpoint.ts';
import { EXCHANGE, MESSAGE_BYTES_MAX, type Method } from './peer-rpc.ts';

export type ExchangeStream = ClientDuplexStream<ExchangeRequest, ExchangeResponse>;

/** A failed call to a peer. `code` is a gRPC status. */
export class PeerCallError extends Error {
  readonly code: status;

  constructor(code: status, message: string) {
    super(message);
    this.name = 'PeerCallError';
    this.code = code;
  }
}

/** The reconnect delays are short, because a restarted voter must be reached within an election timeout. */
const RECONNECT_MS_MIN = 100;
const RECONNECT_MS_MAX = 1000;
/**
 * A connection attempt that takes longer than this is restarted. Otherwise TCP would wait ever longer between
 * retransmissions, and a handshake with a dead peer would never end.
 */
const CONNECT_MS_MAX = 3000;
/** Keepalive pings detect a dead peer well before a lease expires. */
const KEEPALIVE_MS = 1000;
const KEEPALIVE_TIMEOUT_MS = 2000;

export class VoterChannel {
  readonly endpoint: VoterEndpoint;
  #credentials: ChannelCredentials;
  #client: Client | null = null;
  /** The addresses that the current client connects to, as a grpc-js target string. */
  #target = '';
  /** Incremented for each failed client, to alternate between IPv4 and IPv6. */
  #attempt = 0;
  /** Whether the current client failed. Several failed calls count as one failure. */
  #hasClientFailed = false;
  /** The timeout of the current connection attempt (see CONNECT_MS_MAX). */
  #connectTimer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(endpoint: VoterEndpoint, credentials: ChannelCredentials) {
    this.endpoint = endpoint;
    this.#credentials = credentials;
    void endpoint.refresh(false);
  }

  /**
   * Opens the stream that carries Raft messages. Returns null while no address is known. The stream reports failures as
   * events.
   */
  openExchangeStream(): ExchangeStream | null {
    const { path, request, response } = EXCHANGE;
    const client = this.#getClient();
    if (client === null) return null;
    const stream = client.makeBidiStreamRequest(path, request.toBytes, response.fromBytes);
    stream.on('error', ({ code }: Partial<ServiceError>) => this.#recordFailure(client, code));
    return stream;
  }

  /** Rejects with a PeerCallError on failure or timeout. */
  call<A, B>(method: Method<A, B>, request: A, timeoutMs: DurationMs): Promise<B> {
    const client = this.#getClient();
    if (client === null) {
      return Promise.reject(
        new PeerCallError(status.UNAVAILABLE, "the voter's address is not resolved"),
      );
    }
    const { path, request: requestCodec, response } = method;
    // grpc-js deadlines use the wall clock.
    const options: CallOptions = { deadline: Date.now() + timeoutMs };
    return new Promise((resolve, reject) => {
      const done = (error: ServiceError | null, result?: B): void => {
        if (error === null) resolve(result as B);
        else {
          this.#recordFailure(client, error.code);
          reject(new PeerCallError(error.code, error.details));
        }
      };
      try {
        const { toBytes } = requestCodec;
        client.makeUnaryRequest(path, toBytes, response.fromBytes, request, options, done);
      } catch (error) {
        reject(new PeerCallError(status.INTERNAL, String(error)));
      }
    });
  }

  /** Applies to new calls. An open stream continues. */
  setCredentials(credentials: ChannelCredentials): void {
    this.#credentials = credentials;
    this.#closeClient();
  }

  close(): void {
    this.#isClosed = true;
    this.#closeClient();
  }

  /** A failure may mean that the voter's address changed. */
  #recordFailure(client: Client, code: status | undefined): void {
    if (code !== status.UNAVAILABLE && code !== status.DEADLINE_EXCEEDED) return;
    void this.endpoint.refresh(true);
    // A timeout does not mark the client as failed, because a slow voter is still reachable. Failures of a replaced
    // client are ignored.
    if (code === status.UNAVAILABLE && client === this.#client) this.#hasClientFailed = true;
  }

  #getClient(): Client | null {
    if (this.#isClosed) return null;
    void this.endpoint.refresh(false);
    if (this.#hasClientFailed) this.#attempt += 1;
    this.#hasClientFailed = false;
    const target = formatTarget(this.endpoint.targets, this.#attempt);
    if (target === '') return null;
    if (target !== this.#target) this.#closeClient();
    this.#target = target;
    this.#client ??= this.#createClient(target);
    this.#startConnectTimer(this.#client);
    return this.#client;
  }

  /** Avoids `waitForReady` in grpc-js, which reconnects a client even if the client was closed during the wait. */
  #startConnectTimer(client: Client): void {
    const isReady = () =>
      client.getChannel().getConnectivityState(false) === connectivityState.READY;
    if (this.#connectTimer !== null || isReady()) return;
    this.#connectTimer = setTimeout(() => {
      this.#connectTimer = null;
      if (isReady()) return;
      this.#hasClientFailed = true;
      this.#closeClient();
    }, CONNECT_MS_MAX);
  }

  #closeClient(): void {
    if (this.#connectTimer !== null) clearTimeout(this.#connectTimer);
    this.#connectTimer = null;
    this.#client?.close();
    this.#client = null;
  }

  #createClient(target: string): Client {
    const { serverName } = this.endpoint;
    return new Client(target, this.#credentials, {
      'grpc.ssl_target_name_override': encodeTlsName(serverName),
      'grpc.default_authority': serverName,
      'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
      'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
      'grpc.initial_reconnect_backoff_ms': RECONNECT_MS_MIN,
      'grpc.max_reconnect_backoff_ms': RECONNECT_MS_MAX,
      'grpc.keepalive_time_ms': KEEPALIVE_MS,
      'grpc.keepalive_timeout_ms': KEEPALIVE_TIMEOUT_MS,
      'grpc.use_local_subchannel_pool': 1,
      // A request that may already have been counted must not be retried.
      'grpc.enable_retries': 0,
      // An HTTP proxy set in the environment is not meant for traffic between replicas.
      'grpc.enable_http_proxy': 0,
      'grpc.service_config_disable_resolution': 1,
      'grpc.enable_channelz': 0,
    });
  }
}

/** Formats the addresses of one IP family as a grpc-js target. */
function formatTarget(targets: readonly string[], attempt: number): string {
  const families = [
    { name: 'ipv4', members: targets.filter((target) => !target.startsWith('[')) },
    { name: 'ipv6', members: targets.filter((target) => target.startsWith('[')) },
  ].filter(({ members }) => members.length > 0);
  const family = families[attempt % families.length];
  return family === undefined ? '' : `${family.name}:${family.members.join(',')}`;
}
