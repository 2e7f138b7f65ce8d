/**
 * The gRPC server for peers. Only voters run one.
 *
 * It keeps only the newest stream from each voter and limits messages to MESSAGE_BYTES_MAX. The lease handler limits
 * concurrent lease requests. A caller from another cluster or with the wrong identity is rejected before its request is
 * processed.
 */
import type { PeerCertificate } from 'node:tls';
import { create } from '@bufbuild/protobuf';
import {
  type ConnectionInjector,
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type sendUnaryData,
  status,
} from '@grpc/grpc-js';
import type { DurationMs, MonotonicMs, WallMs } from '../../../core/time.ts';
import {
  type Caller,
  type ExchangeRequest,
  type ExchangeResponse,
  ExchangeResponseSchema,
  type LeaseRequest,
  type LeaseResponse,
  type SpendRequest,
  type SpendResponse,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import type { Membership } from '../../raft/cluster-bootstrap.ts';
import { type GroupRecord, NO_GROUP } from '../../raft/group-identity.ts';
import type { NodeId, Term } from '../../raft/log-entry.ts';
import type { Message } from '../../raft/message.ts';
import type { VoterEndpoint } from '../discovery/voter-endpoint.ts';
import { formatVoterList, isSameVoterList } from '../discovery/voter-list.ts';
import type { Checkpoint } from '../group/divergence.ts';
import type { PeerCounts } from '../group/peer-counts.ts';
import { decodeRaftMessage } from '../messages/raft-message.ts';
import {
  decodeGroup,
  decodeInteger,
  encodeGroup,
  encodeMembership,
  MalformedPeerMessage,
  type PeerTime,
  type Timestamped,
} from '../messages/wire-values.ts';
import { type IdentityProblem, PeerIdentities } from './peer-identities.ts';
import { PeerListener } from './peer-listener.ts';
import type { PeerRejection, PeerRejectionCause } from './peer-rejection.ts';
import { EXCHANGE, LEASE, MESSAGE_BYTES_MAX, type Method, SPEND } from './peer-rpc.ts';
import type { PeerTls } from './peer-tls.ts';
import { PeerCallError } from './voter-channel.ts';

/** Concurrent calls per connection. A replica needs only a few. */
const STREAMS_MAX = 64;
/** Once this many probe responses are buffered for a peer, further probes get no response. */
const UNREAD_RESPONSES_MAX = 16;

export interface PeerServerOptions {
  readonly listen: { readonly host: string; readonly port: number };
  readonly tls: PeerTls | null;
  readonly clusterId: string;
  readonly ownId: NodeId;
  /** Returns how far this voter is in joining the Raft group. See ClusterBootstrap. */
  readonly membership: () => Membership;
  readonly term: () => Term;
  readonly group: () => GroupRecord;
  /** The other voters. */
  readonly endpoints: ReadonlyMap<NodeId, Pick<VoterEndpoint, 'serverName'>>;
  /** The certificate names that replicas may use. Empty allows any. */
  readonly names: readonly string[];
  readonly monotonic: () => MonotonicMs;
  readonly wall: () => WallMs;
  readonly counts: PeerCounts;
  readonly time: PeerTime;
  readonly handlers: PeerHandlers;
}

/** If `lease` or `spend` rejects with a PeerCallError, the peer gets its status. Unexpected errors become INTERNAL. */
export interface PeerHandlers {
  readonly onMessage: (message: Message, senderGroup: GroupRecord) => void;
  readonly onCheckpoint: (from: NodeId, checkpoint: Checkpoint) => void;
  /** `arrivedAt` is the wall time when the request arrived. */
  readonly lease: (request: LeaseRequest, arrivedAt: WallMs) => Promise<LeaseResponse>;
  readonly spend: (request: SpendRequest) => Promise<SpendResponse>;
  /** Reports a rejected caller or a malformed message. */
  readonly onRejected: (rejection: PeerRejection) => void;
}

type Stream = ServerDuplexStream<ExchangeRequest, ExchangeResponse>;

interface Status {
  readonly code: status;
  readonly details: string;
}

interface Rejection extends Status {
  readonly cause: PeerRejectionCause;
}

type Call = Pick<Stream, 'getPeer' | 'getAuthContext'>;

export class PeerServer {
  readonly #options: PeerServerOptions;
  readonly #server: Server;
  readonly #injector: ConnectionInjector;
  readonly #listener: PeerListener;
  readonly #identities: PeerIdentities;
  readonly #streams = new Map<NodeId, Stream>();

  constructor(options: PeerServerOptions) {
    this.#options = options;
    this.#server = new Server({
      'grpc.max_receive_message_length': MESSAGE_BYTES_MAX,
      'grpc.max_send_message_length': MESSAGE_BYTES_MAX,
      'grpc.max_concurrent_streams': STREAMS_MAX,
      'grpc.enable_channelz': 0,
    });
    const exchange = (stream: Stream): void => this.#serveExchange(stream);
    const { path, request, response } = EXCHANGE;
    this.#server.register(path, exchange, response.toBytes, request.fromBytes, 'bidi');
    this.#addUnary(LEASE, (leaseRequest, certificate) =>
      this.#handleLease(leaseRequest, certificate),
    );
    this.#addUnary(SPEND, options.handlers.spend);
    this.#identities = new PeerIdentities(options);
    // The credentials are insecure because PeerListener has already terminated TLS.
    this.#injector = this.#server.createConnectionInjector(ServerCredentials.createInsecure());
    this.#listener = new PeerListener({
      listen: options.listen,
      tls: options.tls,
      onConnection: (socket) => this.#injector.injectConnection(socket),
      onRejected: (rejection) => this.#report(rejection),
    });
  }

  /** Resolves to the bound port. Rejects with a message for the operator. */
  listen(): Promise<number> {
    return this.#listener.listen();
  }

  /** See PeerListener.reloadTls. */
  reloadTls(tls: PeerTls): void {
    this.#listener.reloadTls(tls);
  }

  /** Ends streams immediately. Calls in progress get `graceMs` to finish. */
  close(graceMs: DurationMs): Promise<void> {
    this.#listener.close();
    for (const stream of this.#streams.values()) endWithStatus(stream, SHUTTING_DOWN);
    return new Promise((resolve) => {
      const forceTimer = setTimeout(() => {
        this.#server.forceShutdown();
        resolve();
      }, graceMs);
      this.#server.tryShutdown(() => {
        clearTimeout(forceTimer);
        resolve();
      });
    });
  }

  async #handleLease(
    leaseRequest: LeaseRequest,
    certificate: PeerCertificate | undefined,
  ): Promise<LeaseResponse> {
    const { handlers, wall } = this.#options;
    const response = await handlers.lease(leaseRequest, wall());
    const hasLease = response.outcome.case === 'granted';
    if (hasLease || leaseRequest.isLeaving) {
      this.#identities.recordLease(leaseRequest.caller?.nodeId ?? '', certificate, hasLease);
    }
    return response;
  }

  #serveExchange(stream: Stream): void {
    let from: NodeId | null = null;
    stream.on('error', () => undefined);
    stream.on('data', (request: ExchangeRequest) => {
      const rejection =
        this.#checkCluster(request.caller) ?? this.#checkSender(request, from, stream);
      if (rejection !== null) {
        this.#reportCall(stream, request.caller, rejection.cause, rejection.details);
        endWithStatus(stream, rejection);
        return;
      }
      from ??= this.#registerStream(request.caller?.nodeId ?? '', stream);
      this.#handleExchangeRequest(from, request, stream);
    });
    const unregister = (): void => {
      if (from !== null && this.#streams.get(from) === stream) this.#streams.delete(from);
    };
    stream.on('cancelled', unregister);
    stream.on('close', unregister);
    stream.on('end', () => {
      unregister();
      stream.end();
    });
  }

  #registerStream(from: NodeId, stream: Stream): NodeId {
    const previous = this.#streams.get(from);
    if (previous !== undefined) endWithStatus(previous, REPLACED);
    this.#streams.set(from, stream);
    return from;
  }

  #handleExchangeRequest(from: NodeId, request: ExchangeRequest, stream: Stream): void {
    const { counts, handlers, wall, time, membership, term, group } = this.#options;
    time.observe(request);
    try {
      if (request.probe > 0n && stream.writableLength < UNREAD_RESPONSES_MAX) {
        const { probe } = request;
        const response = {
          probe,
          wallMs: wall(),
          time: time.stamp(),
          standing: encodeMembership(membership()),
          term: BigInt(term()),
          group: encodeGroup(group()),
        };
        stream.write(create(ExchangeResponseSchema, response));
      }
      const { checkpoint } = request;
      if (checkpoint !== undefined) {
        const { index, fingerprint } = checkpoint;
        handlers.onCheckpoint(from, { index: decodeInteger(index), fingerprint });
      }
      if (request.message === undefined) return;
      const message = decodeRaftMessage(request.message);
      if (message === null) counts.recordMessage('unknown', 'dropped');
      else if (message.from === from) {
        counts.recordMessage(message.body.kind, 'received');
        handlers.onMessage(message, request.group ? decodeGroup(request.group) : NO_GROUP);
      } else
        throw new MalformedPeerMessage(`the sender ${message.from} is not the stream's caller`);
    } catch (error) {
      if (!(error instanceof MalformedPeerMessage)) throw error;
      counts.recordMessage('unknown', 'dropped');
      this.#reportCall(stream, request.caller, 'message', error.message);
    }
  }

  #reportCall(
    call: Call,
    caller: Caller | undefined,
    cause: PeerRejectionCause,
    reason: string,
  ): void {
    const subject = formatSubject(getCertificate(call)?.subject);
    this.#report({ cause, caller: caller?.nodeId ?? '', address: call.getPeer(), subject, reason });
  }

  #report(rejection: PeerRejection): void {
    const { counts, handlers } = this.#options;
    counts.rejections[rejection.cause] += 1;
    handlers.onRejected(rejection);
  }

  #checkCluster(caller: Caller | undefined): Rejection | null {
    const { clusterId } = this.#options;
    if (caller?.clusterId === clusterId) return null;
    const details = `QUOTA_CLUSTER_ID mismatch: the server has '${clusterId}', the caller has '${caller?.clusterId ?? ''}'`;
    return { code: status.FAILED_PRECONDITION, details, cause: 'cluster' };
  }

  /** The sender must be another voter with a certificate for its host, and must not change during the stream. */
  #checkSender(request: ExchangeRequest, from: NodeId | null, stream: Stream): Rejection | null {
    const id = request.caller?.nodeId ?? '';
    if (from === id) return null;
    if (from === null) {
      return (
        toRejection(this.#identities.checkVoter(id, getCertificate(stream))) ??
        this.#checkVoterList(request.caller)
      );
    }
    return toRejection({ cause: 'identity', reason: "the caller's ID changed during the stream" });
  }

  /** Voters with different lists could form two separate majorities and elect two leaders. */
  #checkVoterList(caller: Caller | undefined): Rejection | null {
    const { ownId, endpoints } = this.#options;
    const remoteVoters = caller?.voters ?? [];
    const localVoters = [ownId, ...endpoints.keys()];
    if (remoteVoters.length === 0 || isSameVoterList(remoteVoters, localVoters)) return null;
    const details = `QUOTA_PEERS mismatch: the server has ${formatVoterList(localVoters)}, but caller '${caller?.nodeId}' has ${formatVoterList(remoteVoters)}. Use the same list on all voters.`;
    return { code: status.FAILED_PRECONDITION, details, cause: 'voters' };
  }

  #addUnary<
    A extends Timestamped & { readonly caller?: Caller | undefined },
    B extends Timestamped,
  >(
    { path, request, response }: Method<A, B>,
    handle: (request: A, certificate: PeerCertificate | undefined) => Promise<B>,
  ): void {
    const serve = (call: ServerUnaryCall<A, B>, callback: sendUnaryData<B>): void => {
      const { caller } = call.request;
      const id = caller?.nodeId ?? '';
      const certificate = getCertificate(call);
      const rejection =
        this.#checkCluster(caller) ?? toRejection(this.#identities.checkLessee(id, certificate));
      if (rejection !== null) {
        this.#reportCall(call, caller, rejection.cause, rejection.details);
        callback(rejection);
        return;
      }
      const { time } = this.#options;
      time.observe(call.request);
      void respond(handle(call.request, certificate), time, callback);
    };
    this.#server.register(path, serve, response.toBytes, request.fromBytes, 'unary');
  }
}

const SHUTTING_DOWN = { code: status.UNAVAILABLE, details: 'the voter is shutting down' };
const REPLACED = {
  code: status.ABORTED,
  details: 'replaced by a newer stream from the same voter',
};

function toRejection(problem: IdentityProblem | null): Rejection | null {
  if (problem === null) return null;
  const { cause, reason: details, isTransient } = problem;
  const code = isTransient === true ? status.UNAVAILABLE : status.PERMISSION_DENIED;
  return { code, details, cause };
}

/** Returns undefined without TLS. With TLS, the listener requires a certificate. */
function getCertificate(call: Call): PeerCertificate | undefined {
  return call.getAuthContext().sslPeerCertificate;
}

/** Formats a subject as `CN=a,O=b`. */
function formatSubject(subject: PeerCertificate['subject'] | undefined): string {
  return Object.entries(subject ?? {})
    .map(([name, value]) => `${name}=${[value].flat().join('+')}`)
    .join(',');
}

/** grpc-js ends a stream with a non-OK status when that status is emitted as an 'error' event. */
function endWithStatus(stream: Stream, rejection: Status): void {
  stream.emit('error', rejection);
}

async function respond<B extends Timestamped>(
  pending: Promise<B>,
  time: PeerTime,
  callback: sendUnaryData<B>,
): Promise<void> {
  try {
    const response = await pending;
    response.time = time.stamp();
    callback(null, response);
  } catch (error) {
    callback(toStatus(error));
  }
}

function toStatus(error: unknown): Status {
  if (error instanceof PeerCallError) return { code: error.code, details: error.message };
  if (error instanceof MalformedPeerMessage) {
    return { code: status.INVALID_ARGUMENT, details: error.message };
  }
  return { code: status.INTERNAL, details: 'internal error' };
}
