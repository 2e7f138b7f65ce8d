/**
 * Reads the single message of a unary or server-streaming request: a 5-byte prefix (compressed flag and length), then
 * the payload.
 *
 * Nearly all messages arrive in one piece and are passed on without copying. Others are reassembled in a buffer that
 * grows with the bytes received, not with the declared length.
 */
import { gunzipSync } from 'node:zlib';
import { GrpcStatus } from '../rpc-server.ts';

/** Why a message was rejected. */
export class MessageFailure {
  readonly status: GrpcStatus;
  readonly text: string;

  constructor(status: GrpcStatus, text: string) {
    this.status = status;
    this.text = text;
  }
}

/** One connection's memory budget for incomplete messages. */
export interface AssemblyBudget {
  /** Returns false if the bytes do not fit in the budget. */
  tryReserve(bytes: number): boolean;
  release(bytes: number): void;
}

/** Decompresses a message. Returns a failure if it is not valid gzip or expands beyond `bytesMax`. */
export type Gunzip = (bytes: Uint8Array, bytesMax: number) => Uint8Array | MessageFailure;

export interface MessageReaderOptions {
  readonly isGzip: boolean;
  readonly receiveBytesMax: number;
  readonly gunzip: Gunzip;
  readonly budget: AssemblyBudget;
}

export const PREFIX_BYTES = 5;

const sharedPrefix = new Uint8Array(PREFIX_BYTES);
const ASSEMBLY_BYTES_MIN = 1024;
const NO_BYTES = new Uint8Array(0);

export class MessageReader {
  readonly #options: MessageReaderOptions;
  #assembly: Uint8Array = NO_BYTES;
  #bufferedBytes = 0;

  constructor(options: MessageReaderOptions) {
    this.#options = options;
  }

  /**
   * Adds bytes[start, end). Returns the message or a failure, or null while the request is incomplete. The message may
   * share the socket's read buffer, so the caller must use it synchronously.
   */
  read(bytes: Uint8Array, start: number, end: number, isLast: boolean): MessageOutcome {
    if (isLast && this.#bufferedBytes === 0) return this.#parse(bytes, start, end);
    const failure = this.#add(bytes, start, end);
    if (failure !== null) return failure;
    return isLast ? this.#parse(this.#assembly, 0, this.#bufferedBytes) : null;
  }

  /** Releases the reassembly buffer. */
  clear(): void {
    this.#options.budget.release(this.#assembly.length);
    this.#assembly = NO_BYTES;
    this.#bufferedBytes = 0;
  }

  #add(bytes: Uint8Array, start: number, end: number): MessageFailure | null {
    const bufferedBytes = this.#bufferedBytes + end - start;
    if (!this.#ensureCapacity(bufferedBytes)) {
      return new MessageFailure(GrpcStatus.RESOURCE_EXHAUSTED, 'too many incomplete requests');
    }
    this.#assembly.set(bytes.subarray(start, end), this.#bufferedBytes);
    this.#bufferedBytes = bufferedBytes;
    if (bufferedBytes < PREFIX_BYTES) return null;
    const length = readMessageLength(this.#assembly, 0);
    return this.#checkLength(length, bufferedBytes - PREFIX_BYTES > length);
  }

  #ensureCapacity(bytes: number): boolean {
    const { length } = this.#assembly;
    if (bytes <= length) return true;
    const capacity = Math.max(bytes, length * 2, ASSEMBLY_BYTES_MIN);
    if (!this.#options.budget.tryReserve(capacity - length)) return false;
    const assembly = new Uint8Array(capacity);
    assembly.set(this.#assembly);
    this.#assembly = assembly;
    return true;
  }

  #parse(bytes: Uint8Array, start: number, end: number): MessageOutcome {
    const bodyBytes = end - start;
    if (bodyBytes < PREFIX_BYTES) {
      return new MessageFailure(GrpcStatus.INTERNAL, 'the request contains no message');
    }
    const length = readMessageLength(bytes, start);
    const failure = this.#checkLength(length, bodyBytes - PREFIX_BYTES > length);
    if (failure !== null) return failure;
    if (bodyBytes - PREFIX_BYTES < length) {
      return new MessageFailure(
        GrpcStatus.INTERNAL,
        'the message is shorter than its declared length',
      );
    }
    const offset = bytes.byteOffset + start + PREFIX_BYTES;
    const message = new Uint8Array(bytes.buffer, offset, length);
    const flag = bytes[start] as number;
    return flag === 0 ? message : this.#decompress(flag, message);
  }

  #decompress(flag: number, message: Uint8Array): Uint8Array | MessageFailure {
    if (flag !== 1) {
      return new MessageFailure(GrpcStatus.INTERNAL, `invalid compressed flag ${flag}`);
    }
    const { isGzip, gunzip, receiveBytesMax } = this.#options;
    if (isGzip) return gunzip(message, receiveBytesMax);
    return new MessageFailure(
      GrpcStatus.INTERNAL,
      'the message is compressed, but grpc-encoding is not gzip',
    );
  }

  #checkLength(length: number, hasExtraBytes: boolean): MessageFailure | null {
    const { receiveBytesMax } = this.#options;
    if (length > receiveBytesMax) {
      return new MessageFailure(
        GrpcStatus.RESOURCE_EXHAUSTED,
        `the message is too large: ${length} bytes, the maximum is ${receiveBytesMax}`,
      );
    }
    return hasExtraBytes
      ? new MessageFailure(GrpcStatus.INTERNAL, 'the request contains more than one message')
      : null;
  }
}

export type MessageOutcome = Uint8Array | MessageFailure | null;

function readMessageLength(bytes: Uint8Array, start: number): number {
  const high = bytes[start + 1] as number;
  const rest =
    ((bytes[start + 2] as number) << 16) |
    ((bytes[start + 3] as number) << 8) |
    (bytes[start + 4] as number);
  return high * 0x100_0000 + rest;
}

/**
 * The fast path: returns a view of the message if the body is exactly one uncompressed message of an allowed size.
 * Otherwise returns null, and MessageReader handles the body.
 */
export function readCompleteMessage(
  bytes: Uint8Array,
  start: number,
  end: number,
  bytesMax: number,
): Uint8Array | null {
  const length = end - start - PREFIX_BYTES;
  if (length < 0 || length > bytesMax || bytes[start] !== 0) return null;
  const declaredLength =
    ((bytes[start + 1] as number) << 24) |
    ((bytes[start + 2] as number) << 16) |
    ((bytes[start + 3] as number) << 8) |
    (bytes[start + 4] as number);
  if (declaredLength !== length) return null;
  return new Uint8Array(bytes.buffer, bytes.byteOffset + start + PREFIX_BYTES, length);
}

/** Decompresses synchronously. The size limit keeps the work to a few milliseconds. */
export function gunzipMessage(bytes: Uint8Array, bytesMax: number): Uint8Array | MessageFailure {
  try {
    return gunzipSync(bytes, { maxOutputLength: Math.max(bytesMax, 1) });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE') {
      const text = `the decompressed message is too large: the maximum is ${bytesMax} bytes`;
      return new MessageFailure(GrpcStatus.RESOURCE_EXHAUSTED, text);
    }
    return new MessageFailure(GrpcStatus.INTERNAL, 'the compressed message is not valid gzip');
  }
}

/** Returns a shared buffer, which is valid until this function is called again. */
export function encodeMessagePrefix(length: number): Uint8Array {
  sharedPrefix[1] = length >>> 24;
  sharedPrefix[2] = length >>> 16;
  sharedPrefix[3] = length >>> 8;
  sharedPrefix[4] = length;
  return sharedPrefix;
}
