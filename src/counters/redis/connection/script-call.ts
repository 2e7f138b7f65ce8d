/** Sends one script call: EVALSHA first, and EVAL with the same arguments if the server doesn't have the script. */

import { Command, type Redis } from 'ioredis';
import { getErrorMessage } from '../../../core/error-text.ts';
import type { StoreFailure } from '../../../limiter/counter-store.ts';
import { keepLayout } from '../../../runtime/layouts.ts';
import type { Script } from '../scripts/load.ts';
import { type ArgumentWriter, CommandWriter } from './command-writer.ts';

/** Encoding is synchronous, so all calls can share one writer. */
const writer = new CommandWriter();
const NO_BYTES = Buffer.alloc(0);

export interface RedisCall {
  /** The `command` label for metrics and logs: one of ERROR_COMMANDS. */
  readonly command?: string;
  /** Overrides the connection's script. */
  readonly script?: Script;
  /** Sends ASKING first, for a cluster node that is importing the slot. */
  readonly isAsking?: boolean;
  /** Writes the number of keys, the keys and the arguments. */
  encode(target: ArgumentWriter): void;
}

/** The call never left the process. `cause` is the encoding or sending error. */
export class NotSentError extends Error {
  get failure(): StoreFailure {
    const { cause } = this;
    const text = getErrorMessage(cause);
    return { code: 'overloaded', text: `redis: not sent: ${text}` };
  }
}

export class NotConnectedError extends Error {}

export class ScriptCall {
  readonly #script: Script;
  readonly #call: RedisCall;
  /** The last command sent. It ends with the script's arguments. */
  #bytes: Buffer = NO_BYTES;
  #argumentCount = 0;
  #argumentBytes = 0;

  constructor(script: Script, call: RedisCall) {
    this.#script = script;
    this.#call = call;
    keepLayout(this);
  }

  /** Resolves with the reply. Rejects with NotSentError, NotConnectedError or an ioredis error. */
  send(redis: Redis | null): Promise<unknown> {
    return this.#sendCommand(redis, 'evalsha', () => {
      writer.text(this.#script.sha);
      const { count, size } = writer;
      this.#call.encode(writer);
      this.#argumentCount = writer.count - count;
      this.#argumentBytes = writer.size - size;
    });
  }

  /**
   * Resends the call with EVAL. It reuses the encoded arguments, because the caller may have modified its data since.
   */
  sendWithSource(redis: Redis | null): Promise<unknown> {
    return this.#sendCommand(redis, 'eval', () => {
      writer.text(this.#script.text);
      writer.appendEncoded(this.#argumentCount, this.#bytes.subarray(-this.#argumentBytes));
    });
  }

  #sendCommand(redis: Redis | null, name: string, write: () => void): Promise<unknown> {
    // Check first, because ioredis's errors don't show whether a command was sent.
    if (redis?.status !== 'ready') return Promise.reject(new NotConnectedError());
    try {
      writer.start();
      writer.text(name);
      write();
      this.#bytes = writer.finish();
      // ASKING applies only to the next command. If the connection is lost, that command reports the error.
      if (this.#call.isAsking === true) redis.call('asking', []).catch(() => {});
      return redis.sendCommand(new EncodedCommand(name, this.#bytes)) as Promise<unknown>;
    } catch (error) {
      return Promise.reject(new NotSentError('', { cause: error }));
    }
  }
}

/**
 * A pre-encoded ioredis command (command-writer.ts) that is cheap to garbage-collect.
 *
 * ioredis assigns a function literal to each command's `reject` property. V8 puts such functions in a part of the heap
 * that it rarely collects. The function keeps the command and its reply alive for seconds, which makes minor GC pauses
 * 5× longer. This class uses the promise's own `resolve` and `reject` instead.
 */
export class EncodedCommand extends Command {
  readonly #bytes: Buffer;

  /** `bytes` is the complete command. ioredis uses `name` only to classify it. */
  constructor(name: string, bytes: Buffer) {
    super(name, [], { replyEncoding: null });
    this.#bytes = bytes;
    keepLayout(this);
  }

  override toWritable(): Buffer {
    return this.#bytes;
  }
}

// A subclass cannot override `initPromise`, which is private in ioredis's types. Weir needs none of the original's
// extra work: converting arguments and replies, and clearing timers.
Object.defineProperty(EncodedCommand.prototype, 'initPromise', {
  value: function initPromise(this: EncodedCommand): void {
    this.promise = new Promise<unknown>((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  },
});
