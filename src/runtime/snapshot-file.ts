/**
 * A file that is replaced atomically and verified when it is read. Every line is JSON: a header, any number of strings,
 * and a SHA-256 of the preceding lines.
 */

import { createHash, randomUUID } from 'node:crypto';
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { DurationMs } from '../core/time.ts';
import { wallNow } from './clocks.ts';

/** The file is written in chunks of about this many characters. */
const CHUNK_LENGTH = 131_072;
/** A temporary file older than this was left by a crash. Another replica may still be writing a newer one. */
const ABANDONED_AFTER_MS: DurationMs = 600_000;

export class SnapshotFile {
  readonly path: string;
  readonly invalidPath: string;

  constructor(directory: string, name: string) {
    this.path = join(directory, name);
    this.invalidPath = `${this.path}.invalid`;
  }

  /**
   * Passes each string to `visit`. Returns the header, or null if the file does not exist. The checksum is verified
   * last, so if the promise rejects, discard what `visit` received.
   */
  async read(visit: (text: string) => void): Promise<unknown> {
    const hash = createHash('sha256');
    let header: unknown = null;
    let isVerified = false;
    const exists = await this.#readLines((line) => {
      if (isVerified) throw new Error('the file has text after its checksum');
      const value: unknown = parseLine(line);
      if (header === null) header = value;
      else if (typeof value === 'string') visit(value);
      else if (line === formatChecksum(hash.copy().digest('hex'))) isVerified = true;
      else throw new Error('the file does not match its checksum');
      hash.update(line);
      return true;
    });
    if (exists && !isVerified) throw new Error('the file is truncated');
    return header;
  }

  /** Returns the unverified header, or null if the file does not exist. */
  async readHeader(): Promise<unknown> {
    let header: unknown = null;
    await this.#readLines((line) => {
      header = parseLine(line);
      return false;
    });
    return header;
  }

  async write(header: object, texts: Iterable<string>): Promise<void> {
    const directory = dirname(this.path);
    await mkdir(directory, { recursive: true });
    await this.#removeAbandoned(directory);
    const temporary = `${this.path}.${randomUUID()}.tmp`;
    try {
      const file = await open(temporary, 'wx', 0o600);
      try {
        for (const chunk of formatChunks(header, texts)) await file.writeFile(chunk);
        await file.sync();
      } finally {
        await file.close();
      }
      await rename(temporary, this.path);
    } finally {
      await rm(temporary, { force: true });
    }
  }

  /** Renames an unreadable file to `invalidPath`, so that the operator can inspect it. */
  async setAside(): Promise<void> {
    await rename(this.path, this.invalidPath).catch(ignoreMissing);
  }

  async hasInvalidFile(): Promise<boolean> {
    return (await stat(this.invalidPath).catch(() => null)) !== null;
  }

  /** Stops when `visit` returns false. Returns false if the file does not exist. */
  async #readLines(visit: (line: string) => boolean): Promise<boolean> {
    const file = await open(this.path).catch(ignoreMissing);
    if (file === null) return false;
    try {
      const chunks = file.createReadStream({ encoding: 'utf8', autoClose: false });
      for await (const line of splitLines(chunks))
        if (line.trim() !== '' && !visit(line.trim())) break;
    } finally {
      await file.close();
    }
    return true;
  }

  async #removeAbandoned(directory: string): Promise<void> {
    for (const name of await readdir(directory)) {
      if (!name.startsWith(`${basename(this.path)}.`) || !name.endsWith('.tmp')) continue;
      const stats = await stat(join(directory, name)).catch(ignoreMissing);
      if (stats !== null && wallNow() - stats.mtimeMs > ABANDONED_AFTER_MS)
        await rm(join(directory, name), { force: true });
    }
  }
}

/** Node's `readline` also splits at U+2028 and U+2029, which JSON leaves unescaped. */
async function* splitLines(chunks: AsyncIterable<string>): AsyncGenerator<string> {
  let rest = '';
  for await (const chunk of chunks) {
    const [first = '', ...others] = chunk.split('\n');
    const lines = [rest + first, ...others];
    rest = lines.pop() ?? '';
    yield* lines;
  }
  yield rest;
}

function* formatChunks(header: object, texts: Iterable<string>): Generator<string> {
  const first = JSON.stringify(header);
  const hash = createHash('sha256').update(first);
  let chunk = `${first}\n`;
  for (const text of texts) {
    const line = JSON.stringify(text);
    hash.update(line);
    chunk += `${line}\n`;
    if (chunk.length < CHUNK_LENGTH) continue;
    yield chunk;
    chunk = '';
  }
  yield `${chunk}${formatChecksum(hash.digest('hex'))}\n`;
}

function formatChecksum(sha256: string): string {
  return JSON.stringify({ sha256 });
}

function parseLine(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch (cause) {
    throw new Error('the file is truncated, or is not a snapshot in UTF-8', { cause });
  }
}

function ignoreMissing(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT') return null;
  throw error;
}
