/**
 * Bounds the memory used by request bodies that are still arriving. Bodies are stored in blocks of BLOCK_BYTES. Every
 * body gets its first block, which is enough for a typical request. Further blocks come from a shared budget, and one
 * client address can use at most half of that budget. So large incomplete bodies cannot exhaust memory or starve other
 * clients.
 */
import type { IncomingMessage } from 'node:http';

/** Chunks are copied into blocks, because even a 1-byte chunk can keep a whole socket read buffer in memory. */
const BLOCK_BYTES = 16_384;

/** The most chunks of one body per event loop turn. A client could otherwise stall the loop with 1-byte chunks. */
const CHUNKS_PER_TURN = 256;
const DRAIN_MS_MAX = 2000;

export type Body =
  | { readonly kind: 'complete'; readonly bytes: Buffer }
  /** The rest of the body was not read. */
  | { readonly kind: 'too-long' }
  /** The shared budget is exhausted. */
  | { readonly kind: 'no-capacity' };

export interface BodyLimits {
  /** REQUEST_MESSAGE_BYTES_MAX. */
  readonly bodyBytesMax: number;
  /** The shared budget, which excludes each body's first block. */
  readonly totalBytesMax: number;
}

export class BodyMemory {
  readonly #limits: BodyLimits;
  /** The blocks of the shared budget that each client address uses. The connection limit bounds this map. */
  readonly #blocksByAddress = new Map<string, number>();
  #blocks = 0;
  /** The number of bodies that were rejected because the budget was exhausted. */
  rejected = 0;

  constructor(limits: BodyLimits) {
    this.#limits = limits;
  }

  get bodyBytesMax(): number {
    return this.#limits.bodyBytesMax;
  }

  /** The used part of `totalBytesMax`. */
  get bytes(): number {
    return this.#blocks * BLOCK_BYTES;
  }

  /** Reads the whole body. Rejects if the client disconnects first. `HttpListener` enforces the timeout. */
  read(request: IncomingMessage, bodyBytesMax = this.#limits.bodyBytesMax): Promise<Body> {
    if (request.destroyed) return Promise.reject(new Error('the client closed the connection'));
    const address = request.socket.remoteAddress ?? '';
    const contentLength = Number(request.headers['content-length'] ?? 0);
    if (contentLength > bodyBytesMax) return Promise.resolve({ kind: 'too-long' });
    if (!this.#hasCapacity(address, Math.ceil(contentLength / BLOCK_BYTES) - 1)) {
      this.rejected += 1;
      return Promise.resolve({ kind: 'no-capacity' });
    }
    return new Promise((resolve, reject) => {
      let blocks: Buffer[] = [];
      let length = 0;
      const release = (): void => {
        this.#reserve(address, -Math.max(blocks.length - 1, 0));
        blocks.forEach(free);
        blocks = [];
      };
      const abort = (kind: 'too-long' | 'no-capacity'): void => {
        release();
        length = 0;
        request.removeAllListeners('data');
        request.pause();
        resolve({ kind });
      };
      onChunk(request, (chunk) => {
        const needed = Math.ceil((length + chunk.length) / BLOCK_BYTES);
        const extraBlocks = Math.max(needed, 1) - Math.max(blocks.length, 1);
        if (length + chunk.length > bodyBytesMax) abort('too-long');
        else if (!this.#hasCapacity(address, extraBlocks)) {
          this.rejected += 1;
          abort('no-capacity');
        } else {
          this.#reserve(address, extraBlocks);
          append(blocks, length, chunk);
          length += chunk.length;
        }
        free(chunk);
      });
      request.once('end', () => {
        const bytes = Buffer.concat(blocks, length);
        release();
        resolve({ kind: 'complete', bytes });
      });
      request.once('error', (error) => {
        release();
        reject(error);
      });
    });
  }

  #hasCapacity(address: string, blocks: number): boolean {
    if (blocks <= 0) return true;
    const blocksMax = this.#limits.totalBytesMax / BLOCK_BYTES;
    const held = (this.#blocksByAddress.get(address) ?? 0) + blocks;
    return held <= blocksMax / 2 && this.#blocks + blocks <= blocksMax;
  }

  #reserve(address: string, blocks: number): void {
    if (blocks === 0) return;
    this.#blocks += blocks;
    const held = (this.#blocksByAddress.get(address) ?? 0) + blocks;
    if (held > 0) this.#blocksByAddress.set(address, held);
    else this.#blocksByAddress.delete(address);
  }
}

/** Listens for body chunks, and lets other work run after every CHUNKS_PER_TURN of them. */
function onChunk(request: IncomingMessage, listener: (chunk: Buffer) => void): void {
  let chunks = 0;
  request.on('data', (chunk: Buffer) => {
    chunks += 1;
    if (chunks % CHUNKS_PER_TURN === 0) {
      request.pause();
      setImmediate(() => {
        if (request.listenerCount('data') > 0) request.resume();
      });
    }
    listener(chunk);
  });
}

/**
 * Reads and drops the rest of a rejected body, for at most DRAIN_MS_MAX. Closing a socket that has unread data resets the
 * connection, and a client that is still sending would see the reset instead of the error response.
 */
export function drain(request: IncomingMessage): Promise<void> {
  if (request.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      clearTimeout(timer);
      resolve();
    };
    const timer = setTimeout(finish, DRAIN_MS_MAX);
    request.once('close', finish);
    onChunk(request, free);
    request.resume();
  });
}

/** Copies a chunk to the blocks at offset `length`. */
function append(blocks: Buffer[], length: number, chunk: Buffer): void {
  let copied = 0;
  while (copied < chunk.length) {
    const offset = (length + copied) % BLOCK_BYTES;
    if (offset === 0) blocks.push(Buffer.allocUnsafeSlow(BLOCK_BYTES));
    copied += chunk.copy(blocks.at(-1) as Buffer, offset, copied);
  }
}

export function discardBufferedBody(request: IncomingMessage): void {
  for (let chunk = request.read(); chunk !== null; chunk = request.read()) free(chunk as Buffer);
}

/**
 * Frees a buffer's memory immediately, by transferring it to an empty ArrayBuffer. The garbage collector would let tens
 * of MiB accumulate first, which takes one second in a flood of large bodies.
 */
function free({ buffer, length }: Buffer): void {
  if (buffer.byteLength === length) (buffer as ArrayBuffer).transfer(0);
}
