/**
 * Reads header blocks that span one or more frames. Even the block of an ignored stream must be decoded, to keep the
 * HPACK tables in sync.
 *
 * Proxies forward their clients' headers, so blocks can be very long. The reader decodes each frame as it arrives and
 * buffers at most one incomplete field. A block therefore needs only a few KiB of memory.
 */
import type { ConnectionState } from './connection-state.ts';
import type { Frame } from './frame-reader.ts';
import { HeaderBlockCache } from './header-block-cache.ts';
import { type FieldSink, HpackDecoder } from './hpack/decoder.ts';
import { ErrorCode, FRAME_BYTES_MAX } from './protocol.ts';
import { HeadBuilder, type RequestHead, TrailerValidator } from './request-head.ts';

const NO_BYTES = new Uint8Array(0);
/** A block may use `continuationFramesMax` CONTINUATION frames, plus one extra frame per this many bytes received. */
const BYTES_PER_EXTRA_CONTINUATION = FRAME_BYTES_MAX / 2;

export class HeaderBlockReader {
  readonly #state: ConnectionState;
  readonly #decoder: HpackDecoder;
  readonly #headBuilder: HeadBuilder;
  readonly #trailers = new TrailerValidator();
  readonly #cache = new HeaderBlockCache();
  /** The start of a field whose remaining bytes are in the next CONTINUATION frame. */
  #partialField: Uint8Array = NO_BYTES;
  #blockBytes = 0;
  #continuations = 0;
  #sink: FieldSink;
  /** The stream of the incomplete block; 0 if there is none. */
  streamId = 0;
  startMs = 0;

  constructor(state: ConnectionState) {
    this.#state = state;
    this.#decoder = new HpackDecoder(state.limits.hpackTableBytesMax, (field) =>
      this.#headBuilder.ignoresValue(field),
    );
    this.#headBuilder = new HeadBuilder(state.exposedHeaders);
    this.#sink = this.#headBuilder;
  }

  /** Starts a block from a HEADERS frame without END_HEADERS. `isRequestHead` is false for trailers. */
  begin(frame: Frame, isRequestHead: boolean): void {
    this.streamId = frame.streamId;
    this.startMs = this.#state.nowMs;
    this.#continuations = 0;
    this.#blockBytes = 0;
    this.#decoder.begin();
    this.#sink = this.#selectSink(isRequestHead);
    this.#read(frame.bytes, frame.start, frame.end);
  }

  /** Reads a CONTINUATION frame. Fails the connection if the block exceeds its limits. */
  readContinuation(frame: Frame): void {
    const { continuationFramesMax, headerBlockBytesMax } = this.#state.limits;
    const framesMax =
      continuationFramesMax + Math.floor(this.#blockBytes / BYTES_PER_EXTRA_CONTINUATION);
    const bytes = this.#blockBytes + frame.end - frame.start;
    if (++this.#continuations > framesMax || bytes > headerBlockBytesMax) {
      this.#state.counters.headersTooLarge++;
      this.#state.fail(ErrorCode.ENHANCE_YOUR_CALM, 'header block too large');
      return;
    }
    const partialField = this.#partialField;
    if (partialField.length === 0) {
      this.#read(frame.bytes, frame.start, frame.end);
      return;
    }
    const joined = new Uint8Array(partialField.length + frame.end - frame.start);
    joined.set(partialField);
    joined.set(frame.bytes.subarray(frame.start, frame.end), partialField.length);
    this.#read(joined, 0, joined.length);
  }

  /** Completes the block. If it is truncated, fails the connection and returns false. */
  end(): boolean {
    this.#state.counters.headerBlocksDecoded++;
    this.streamId = 0;
    const isComplete = this.#partialField.length === 0 && this.#decoder.isAtEnd;
    this.#partialField = NO_BYTES;
    if (!isComplete) this.#fail();
    return isComplete;
  }

  /** Returns the request headers of the completed block, or null if the request is malformed. */
  takeHead(): RequestHead | null {
    return this.#headBuilder.finish();
  }

  get areTrailersValid(): boolean {
    return this.#trailers.isValid;
  }

  /** Reads a single-frame request block. Returns null if the request is malformed, and undefined if decoding fails. */
  readHead(bytes: Uint8Array, start: number, end: number): RequestHead | null | undefined {
    const { generation } = this.#decoder;
    const cached = this.#cache.find(bytes, start, end, generation);
    if (cached !== null) return cached;
    if (!this.#decodeBlock(bytes, start, end, this.#selectSink(true))) return undefined;
    const head = this.#headBuilder.finish();
    if (head !== null && generation === this.#decoder.generation) {
      this.#cache.add(bytes.subarray(start, end), generation, head);
    }
    return head;
  }

  /** Reads a single-frame trailer block. Returns false if decoding fails. */
  readTrailers(bytes: Uint8Array, start: number, end: number): boolean {
    return this.#decodeBlock(bytes, start, end, this.#selectSink(false));
  }

  #selectSink(isRequestHead: boolean): FieldSink {
    if (isRequestHead) return this.#headBuilder;
    this.#trailers.isValid = true;
    return this.#trailers;
  }

  #decodeBlock(bytes: Uint8Array, start: number, end: number, sink: FieldSink): boolean {
    this.#state.counters.headerBlocksDecoded++;
    const isComplete = this.#decoder.decode(bytes, start, end, sink);
    if (!isComplete) this.#fail();
    return isComplete;
  }

  #read(bytes: Uint8Array, start: number, end: number): void {
    this.#blockBytes += end - start - this.#partialField.length;
    const resumeOffset = this.#decoder.read(bytes, start, end, this.#sink);
    if (resumeOffset < 0) this.#fail();
    else if (resumeOffset === end) this.#partialField = NO_BYTES;
    // `bytes` may be a Buffer, whose `slice` would not copy.
    else this.#partialField = new Uint8Array(bytes.subarray(resumeOffset, end));
  }

  #fail(): void {
    this.#state.fail(ErrorCode.COMPRESSION_ERROR, 'invalid header block (RFC 9113, 4.3)');
  }
}
