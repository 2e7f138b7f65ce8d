/**
 * The outbound stream from one voter to another, reopened whenever it ends. Raft tolerates message loss, so nothing is
 * buffered for an unreachable peer, and a slow peer has a bounded queue. A new heartbeat replaces a queued one.
 *
 * A probe is sent every 500 ms regardless of traffic. Its response shows that the peer is alive and reports its clock.
 */

import { create } from '@bufbuild/protobuf';
import { status } from '@grpc/grpc-js';
import type { DurationMs, MonotonicMs } from '../../../core/time.ts';
import {
  type Caller,
  type ExchangeRequest,
  ExchangeRequestSchema,
  type ExchangeResponse,
} from '../../../gen/weir/peer/v1/peer_pb.ts';
import type { GroupRecord } from '../../raft/group-identity.ts';
import type { NodeId } from '../../raft/log-entry.ts';
import type { Message } from '../../raft/message.ts';
import type { Clocks } from '../clocks.ts';
import type { Checkpoint } from '../group/divergence.ts';
import type { PeerCounts } from '../group/peer-counts.ts';
import { encodeRaftMessage } from '../messages/raft-message.ts';
import { encodeGroup, type PeerTime } from '../messages/wire-values.ts';
import type { ExchangeStream, VoterChannel } from './voter-channel.ts';

/** A leader has at most 16 appends in flight per peer, plus a few replies. */
export const LINK_QUEUE_MAX = 64;
/** Matches the maximum bytes of log entries that Raft keeps in flight. */
const QUEUE_BYTES_MAX = 4 * 1024 * 1024;
const PROBE_INTERVAL_MS = 500;
/** The reconnect delay doubles after each failure. If the peer rejected this voter, it is REJECTED_RETRY_MS. */
const RETRY_MS_MIN = 100;
const RETRY_MS_MAX = 1000;
const REJECTED_RETRY_MS = 5000;
/**
 * A probe fails only if two `tick` calls find it overdue. After a pause of this process, the first call may run before
 * the response is read from the socket.
 */
const OVERDUE_TICKS_MAX = 2;

export interface PeerLinkOptions {
  readonly channel: VoterChannel;
  readonly caller: Caller;
  readonly clocks: Clocks;
  readonly counts: PeerCounts;
  readonly time: PeerTime;
  /** The stream is reopened if a probe gets no response within this time. */
  readonly probeTimeoutMs: DurationMs;
  readonly group: () => GroupRecord;
  readonly checkpoint: () => Checkpoint | null;
  /** Called on a stream's first response. */
  readonly onConnected: () => void;
  readonly onProbeResponse: (sentAt: MonotonicMs, response: ExchangeResponse) => void;
  /** Called when a stream ends, but only if the peer had responded on it or rejected it. `code` is a gRPC status. */
  readonly onDisconnected: (code: status, details: string) => void;
}

interface QueuedMessage {
  readonly request: ExchangeRequest;
  readonly kind: Message['body']['kind'];
  readonly isHeartbeat: boolean;
  readonly bytes: number;
}

export class PeerLink {
  readonly id: NodeId;
  readonly #options: PeerLinkOptions;
  #stream: ExchangeStream | null = null;
  #isWritable = false;
  #hasResponded = false;
  #queue: QueuedMessage[] = [];
  #queueBytes = 0;
  #probeId = 0;
  #lastProbeAt: MonotonicMs = -Infinity;
  /** At most one probe is outstanding. */
  #pendingProbe: { readonly probe: number; readonly sentAt: MonotonicMs } | null = null;
  #overdueTicks = 0;
  #retryAt: MonotonicMs = -Infinity;
  #retryMs: DurationMs = RETRY_MS_MIN;

  constructor(id: NodeId, options: PeerLinkOptions) {
    this.id = id;
    this.#options = options;
  }

  /** True once the peer has responded on the current stream. */
  get isConnected(): boolean {
    return this.#stream !== null && this.#hasResponded;
  }

  get queued(): number {
    return this.#queue.length;
  }

  /** Best effort: drops the message if there is no stream or the queue is full. */
  send(message: Message): void {
    const { kind } = message.body;
    const item = toQueuedMessage(message, this.#options);
    if (this.#stream === null || !this.#enqueue(item)) {
      this.#options.counts.recordMessage(kind, 'not_sent');
      return;
    }
    this.#flushQueue();
  }

  /** Call several times per second. Opens the stream, sends probes and detects timeouts. */
  tick(): void {
    const now = this.#options.clocks.monotonic();
    if (this.#stream === null) {
      if (now >= this.#retryAt) this.#open();
      return;
    }
    if (
      this.#pendingProbe !== null &&
      now - this.#pendingProbe.sentAt >= this.#options.probeTimeoutMs
    ) {
      this.#overdueTicks += 1;
      if (this.#overdueTicks >= OVERDUE_TICKS_MAX)
        this.#end(status.DEADLINE_EXCEEDED, 'the peer did not respond to a probe in time');
    } else if (this.#pendingProbe === null && now - this.#lastProbeAt >= PROBE_INTERVAL_MS)
      this.#sendProbe();
  }

  close(): void {
    this.#retryAt = Infinity;
    const stream = this.#stream;
    this.#reset();
    stream?.cancel();
  }

  #open(): void {
    const stream = this.#options.channel.openExchangeStream();
    if (stream === null) {
      this.#backOff();
      return;
    }
    this.#stream = stream;
    this.#isWritable = true;
    this.#hasResponded = false;
    const ifCurrent = (action: () => void): void => {
      if (this.#stream === stream) action();
    };
    stream.on('data', (response) => ifCurrent(() => this.#onResponse(response)));
    stream.on('drain', () =>
      ifCurrent(() => {
        this.#isWritable = true;
        this.#flushQueue();
      }),
    );
    stream.on('error', ({ code, details }: { code?: status; details?: string }) =>
      ifCurrent(() => this.#end(code ?? status.UNKNOWN, details ?? '')),
    );
    stream.on('end', () =>
      ifCurrent(() => this.#end(status.UNAVAILABLE, 'the peer closed the stream')),
    );
    this.#sendProbe();
  }

  #onResponse(response: ExchangeResponse): void {
    const { probe } = response;
    this.#options.time.observe(response);
    const pending = this.#pendingProbe;
    if (pending === null || Number(probe) !== pending.probe) return;
    this.#pendingProbe = null;
    this.#overdueTicks = 0;
    if (!this.#hasResponded) this.#options.onConnected();
    this.#hasResponded = true;
    this.#retryMs = RETRY_MS_MIN;
    this.#options.onProbeResponse(pending.sentAt, response);
  }

  /** Probes bypass the queue, so that a backlog cannot delay them. */
  #sendProbe(): void {
    if (!this.#isWritable) return;
    const { caller, clocks, checkpoint, time } = this.#options;
    const sentAt = clocks.monotonic();
    this.#probeId += 1;
    this.#lastProbeAt = sentAt;
    this.#pendingProbe = { probe: this.#probeId, sentAt };
    const latest = checkpoint();
    this.#write(
      create(ExchangeRequestSchema, {
        caller,
        probe: BigInt(this.#probeId),
        time: time.stamp(),
        ...(latest === null
          ? {}
          : { checkpoint: { index: BigInt(latest.index), fingerprint: latest.fingerprint } }),
      }),
    );
  }

  /** Returns false if the queue is full. */
  #enqueue(item: QueuedMessage): boolean {
    if (item.isHeartbeat) {
      const queuedIndex = this.#queue.findIndex(({ isHeartbeat }) => isHeartbeat);
      if (queuedIndex >= 0) {
        this.#queue[queuedIndex] = item;
        this.#options.counts.recordMessage(item.kind, 'not_sent');
        return true;
      }
    }
    const bytes = this.#queueBytes + item.bytes;
    if (this.#queue.length >= LINK_QUEUE_MAX || bytes > QUEUE_BYTES_MAX) return false;
    this.#queue.push(item);
    this.#queueBytes = bytes;
    return true;
  }

  #flushQueue(): void {
    while (this.#isWritable && this.#stream !== null) {
      const next = this.#queue.shift();
      if (next === undefined) return;
      this.#queueBytes -= next.bytes;
      this.#options.counts.recordMessage(next.kind, 'sent');
      this.#write(next.request);
    }
  }

  #write(request: ExchangeRequest): void {
    this.#isWritable = this.#stream?.write(request) ?? false;
  }

  #end(code: status, details: string): void {
    const stream = this.#stream;
    const shouldReport = this.#hasResponded || isRejection(code);
    this.#reset();
    stream?.cancel();
    this.#backOff(code);
    // The peer's address may have changed, and another process may now have the old one.
    void this.#options.channel.endpoint.refresh(true);
    if (shouldReport) this.#options.onDisconnected(code, details);
  }

  #reset(): void {
    for (const { kind } of this.#queue) this.#options.counts.recordMessage(kind, 'not_sent');
    this.#stream = null;
    this.#queue = [];
    this.#queueBytes = 0;
    this.#pendingProbe = null;
    this.#overdueTicks = 0;
  }

  #backOff(code: status = status.UNAVAILABLE): void {
    const { monotonic, random } = this.#options.clocks;
    const delayMs = isRejection(code) ? REJECTED_RETRY_MS : this.#retryMs;
    this.#retryAt = monotonic() + delayMs * (0.5 + random() / 2);
    this.#retryMs = Math.min(RETRY_MS_MAX, this.#retryMs * 2);
  }
}

function isRejection(code: status): boolean {
  return code === status.FAILED_PRECONDITION || code === status.PERMISSION_DENIED;
}

function toQueuedMessage(
  message: Message,
  { caller, time, group }: PeerLinkOptions,
): QueuedMessage {
  const { body } = message;
  const entries = body.kind === 'append' ? body.entries : [];
  const chunkBytes = body.kind === 'snapshot-chunk' ? body.bytes.length : 0;
  return {
    request: create(ExchangeRequestSchema, {
      caller,
      message: encodeRaftMessage(message),
      group: encodeGroup(group()),
      time: time.stamp(),
    }),
    kind: body.kind,
    isHeartbeat: body.kind === 'append' && entries.length === 0,
    bytes: entries.reduce((sum, { payload }) => sum + (payload?.length ?? 0), chunkBytes),
  };
}
