/**
 * Parses a small limits directory on the main thread at startup, when blocking is harmless. A parser thread would use
 * 30 MB of memory and take longer to start than the parsing takes.
 */
import { EventEmitter } from 'node:events';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { LimitsDirectory } from '../files/directory-walk.ts';
import { LimitsParser } from './limits-parser.ts';
import type { ParseRequest } from './parse-protocol.ts';
import type { ParseThread } from './parse-worker.ts';

/** This much YAML takes about 200 ms to parse. */
const SMALL_DIRECTORY_BYTES_MAX = 65_536;

export class InlineParser extends EventEmitter implements ParseThread {
  readonly #parser = new LimitsParser();

  postMessage(request: ParseRequest): void {
    setImmediate(() => {
      this.#parser.handle(request).then(
        (reply) => this.emit('message', reply),
        (error: unknown) => this.emit('error', error),
      );
    });
  }

  terminate(): Promise<number> {
    return Promise.resolve(0);
  }

  unref(): void {}
}

/**
 * Whether the directory holds only a few small files. Returns false on an error, so that the parser thread runs and
 * reports the error.
 */
export function isSmallDirectory({ path }: LimitsDirectory): boolean {
  try {
    let bytes = 0;
    for (const name of readdirSync(path)) {
      const stat = statSync(join(path, name));
      // Skips a ConfigMap's internal folders. Their files are counted through symlinks.
      if (stat.isDirectory() && name.startsWith('..')) continue;
      bytes += stat.size;
      if (!stat.isFile() || bytes > SMALL_DIRECTORY_BYTES_MAX) return false;
    }
    return true;
  } catch {
    return false;
  }
}
