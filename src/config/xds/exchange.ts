/**
 * The client side of the xDS protocol, without timers or I/O.
 *
 * A control plane resends a NACKed response immediately, so NACKing every copy would loop thousands of times per
 * second. Weir therefore NACKs invalid content once and ACKs any repeat of it. The log and metrics still show the
 * error.
 */
import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { type Node, NodeSchema } from '../../gen/envoy/config/core/v3/base_pb.ts';
import {
  DiscoveryRequestSchema,
  DiscoveryResponseSchema,
} from '../../gen/envoy/service/discovery/v3/ads_pb.ts';
import { type Status, StatusSchema } from '../../gen/google/rpc/status_pb.ts';
import type { ResponseIdentity } from '../xds-limits.ts';

export const LIMITS_TYPE = 'type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig';

const INVALID_ARGUMENT = 3;
/** The maximum size of a NACK's error message, which the control plane logs. */
const NACK_MESSAGE_BYTES_MAX = 4096;

export interface ClientNode {
  readonly id: string;
  readonly metadata: Readonly<Record<string, string>>;
  /** Weir's version. */
  readonly version: string;
}

/**
 * - `partial`: the response was NACKed, but its valid parts are active.
 * - `repeated`: the same invalid content arrived again and was ACKed.
 * - `refused`: the response could not be loaded at all.
 */
export type ResponseOutcome = 'accepted' | 'partial' | 'repeated' | 'refused';

/**
 * A snapshot is the saved limits, encoded as an xDS response. Returns its version, or null if it has no resources.
 * Throws if the snapshot cannot be decoded.
 */
export function readSnapshotVersion(snapshot: Uint8Array): string | null {
  const { resources, versionInfo } = fromBinary(DiscoveryResponseSchema, snapshot);
  return resources.length === 0 ? null : versionInfo;
}

/** One variant of the xDS protocol: state of the world or incremental. */
export interface Exchange {
  /** The gRPC method name. */
  readonly method: string;
  buildInitialRequest(): Uint8Array;
  /** Converts a message to a response that has all resources. May throw if it cannot be decoded. */
  toFullResponse(message: Uint8Array): Uint8Array;
  /** Builds the ACK or NACK for a response that has been loaded. */
  reply(identity: ResponseIdentity, errors: readonly string[]): ExchangeReply;
}

export interface ExchangeReply {
  readonly outcome: ResponseOutcome;
  readonly request: Uint8Array;
}

export function toNodeMessage({ id, metadata, version }: ClientNode): Node {
  return create(NodeSchema, { id, metadata, userAgentName: 'weir', userAgentVersion: version });
}

/** Decides between ACK and NACK, and remembers the last NACKed content. */
export class NackTracker {
  #nackedHash = '';

  evaluate(
    { contentHash }: ResponseIdentity,
    errors: readonly string[],
  ): { readonly outcome: ResponseOutcome; readonly errorDetail?: Status } {
    const isRepeated = contentHash === this.#nackedHash;
    this.#nackedHash = errors.length > 0 ? contentHash : '';
    if (errors.length === 0) return { outcome: 'accepted' };
    if (isRepeated) return { outcome: 'repeated' };
    const message = Buffer.from(errors.join('\n')).toString('utf8', 0, NACK_MESSAGE_BYTES_MAX);
    return {
      outcome: 'partial',
      errorDetail: create(StatusSchema, { code: INVALID_ARGUMENT, message }),
    };
  }
}

/**
 * On a new stream, Weir reports this version for its active limits. The real version is unsafe to report: a restarted
 * control plane may have reused it for different limits, and would then not send those limits.
 */
export const PLACEHOLDER_VERSION = 'kept';

/** State-of-the-world xDS (CONFIG_TYPE=GRPC_XDS_SOTW): every response has all resources. */
export class SotwExchange implements Exchange {
  readonly method = 'StreamAggregatedResources';
  readonly #node: ClientNode;
  readonly #nacks = new NackTracker();
  #ackedVersion = '';
  /** A response that removes all limits has an empty version, so it leaves this field unchanged. */
  #lastNonEmptyVersion: string;

  /** `version` is the version of the active limits, or '' if there are none. */
  constructor(node: ClientNode, version: string) {
    this.#node = node;
    this.#lastNonEmptyVersion = version;
  }

  /**
   * The request has a version if limits are active. Without one, the control plane would assume that Weir has no
   * limits. If all limits had been removed meanwhile, it would then send nothing, and the old limits would stay active.
   */
  buildInitialRequest(): Uint8Array {
    const initialVersion = this.#lastNonEmptyVersion === '' ? '' : PLACEHOLDER_VERSION;
    const request = {
      typeUrl: LIMITS_TYPE,
      versionInfo: initialVersion,
      node: toNodeMessage(this.#node),
    };
    return toBinary(DiscoveryRequestSchema, create(DiscoveryRequestSchema, request));
  }

  toFullResponse(message: Uint8Array): Uint8Array {
    return message;
  }

  reply(identity: ResponseIdentity, errors: readonly string[]): ExchangeReply {
    const { version, nonce: responseNonce } = identity;
    const { outcome, ...detail } = this.#nacks.evaluate(identity, errors);
    if (outcome !== 'partial') this.#ackedVersion = version;
    if (version !== '') this.#lastNonEmptyVersion = version;
    const request = {
      typeUrl: LIMITS_TYPE,
      versionInfo: this.#ackedVersion,
      responseNonce,
      ...detail,
    };
    return {
      outcome,
      request: toBinary(DiscoveryRequestSchema, create(DiscoveryRequestSchema, request)),
    };
  }
}
