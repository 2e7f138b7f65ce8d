/** The parser thread's entry point. Parsing here keeps reloads from blocking requests. */
import { parentPort } from 'node:worker_threads';
import { LimitsParser } from './limits-parser.ts';
import type { ParseRequest } from './parse-protocol.ts';

const port = parentPort as NonNullable<typeof parentPort>;
const parser = new LimitsParser();

port.on('message', (request: ParseRequest) => {
  void parser.handle(request).then((reply) => port.postMessage(reply));
});
