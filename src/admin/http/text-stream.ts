/**
 * Streams long text responses, such as /rlconfig and /metrics, in chunks and with backpressure. Each event loop turn
 * renders one chunk of one response, so neither 100,000 rules nor 100 concurrent readers delay rate limit requests.
 */
import type { ServerResponse } from 'node:http';
import { nextTurn } from '../../runtime/pacer.ts';

export const TEXT_TYPE = 'text/plain; charset=utf-8';

/** Lines are joined into writes of about this many characters. */
export const CHUNK_LENGTH = 64 * 1024;

/** Sends the lines with `sendChunks`, adding a newline to each. */
export function sendLines(response: ServerResponse, lines: Iterable<string>): Promise<void> {
  return sendChunks(response, TEXT_TYPE, joinLines(lines));
}

/**
 * If `chunks` throws before its first chunk, nothing is sent. If the client disconnects, the iterator is closed and the
 * promise resolves.
 */
export async function sendChunks(
  response: ServerResponse,
  contentType: string,
  chunks: AsyncIterable<string>,
): Promise<void> {
  await nextTurn();
  for await (const chunk of chunks) {
    if (response.destroyed) return;
    if (!response.headersSent) response.writeHead(200, { 'content-type': contentType });
    if (!response.write(chunk)) await waitForDrain(response);
    await nextTurn();
  }
  if (!response.headersSent) response.writeHead(200, { 'content-type': contentType });
  response.end();
}

async function* joinLines(lines: Iterable<string>): AsyncGenerator<string> {
  let chunk = '';
  for (const line of lines) {
    chunk += line;
    chunk += '\n';
    if (chunk.length < CHUNK_LENGTH) continue;
    yield chunk;
    chunk = '';
  }
  if (chunk !== '') yield chunk;
}

function waitForDrain(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      response.off('drain', finish);
      response.off('close', finish);
      resolve();
    };
    response.on('drain', finish);
    response.on('close', finish);
  });
}
