/**
 * The `/siblings` route, on which other replicas send the hits of their local fallback. A message's seal authenticates
 * it, so JSON_ENDPOINT and client certificates do not apply. Only decrypting shows whether a message is genuine, so the
 * route bounds how many it decrypts in vain.
 */
import { SIBLING_MESSAGE_BYTES_MAX, WITNESS_HEADER } from '../../core/siblings-route.ts';
import type { DurationMs, MonotonicMs } from '../../core/time.ts';
import { monotonicNow } from '../../runtime/clocks.ts';
import type { Replica } from '../replica/replica.ts';
import type { BodyMemory } from './body-memory.ts';
import { parseQuery, type RouteHandler, sendText } from './http-listener.ts';

const PERIOD_MS: DurationMs = 1000;
/** Behind a sidecar, all siblings have one address. Each sends at most 2 refused messages per second. */
const ADDRESS_REFUSALS_MAX = 100;
/** Higher than the maximum of one address, so that a single caller cannot stop the exchange. */
const REFUSALS_MAX = 500;

export interface SiblingsRouteOptions extends Pick<Replica, 'receiveHits' | 'whyNotReady'> {
  readonly bodies: BodyMemory;
}

export function createSiblingsRoute(options: SiblingsRouteOptions): RouteHandler {
  const { bodies, receiveHits, whyNotReady } = options;
  let period = new Refusals(monotonicNow());
  return async (request, response) => {
    const address = request.socket.remoteAddress ?? '';
    const body = await bodies.read(request, SIBLING_MESSAGE_BYTES_MAX).catch(() => null);
    // The client disconnected.
    if (body === null) return;
    if (monotonicNow() - period.startedAt >= PERIOD_MS) period = new Refusals(monotonicNow());
    const refusals = period;
    if (body.kind !== 'complete') response.setHeader('connection', 'close');
    if (body.kind === 'too-long') sendText(response, 413, 'the message is too large\n');
    else if (body.kind === 'no-capacity' || refusals.isAtMaximum(address))
      sendText(response, 429, 'too many messages: retry later\n');
    else {
      // A worker's answer takes time, so the message counts as refused until then.
      refusals.add(address, 1);
      const reply = await receiveHits(body.bytes, Number(parseQuery(request).get('worker')));
      if (reply !== 'refused') refusals.add(address, -1);
      // A replica that is draining or waiting for a rollout could not take the sender's traffic.
      if (reply === 'witnessed' && whyNotReady() === null) response.setHeader(WITNESS_HEADER, '1');
      if (reply === 'accepted' || reply === 'witnessed') response.writeHead(204).end();
      else if (reply === 'declined')
        sendText(response, 409, 'cannot take this handover: try another replica\n');
      else sendText(response, 403, 'not a current message for this replica\n');
    }
  };
}

/** The messages that were refused in one period. */
class Refusals {
  readonly startedAt: MonotonicMs;
  readonly #byAddress = new Map<string, number>();
  #total = 0;

  constructor(startedAt: MonotonicMs) {
    this.startedAt = startedAt;
  }

  isAtMaximum(address: string): boolean {
    const count = this.#byAddress.get(address) ?? 0;
    return count >= ADDRESS_REFUSALS_MAX || this.#total >= REFUSALS_MAX;
  }

  add(address: string, count: number): void {
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + count);
    this.#total += count;
  }
}
