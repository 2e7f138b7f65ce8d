/** Sends one user's requests through the gateway at a steady rate, and compares them with the count in the responses. */
import { setTimeout as sleep } from 'node:timers/promises';

const INTERVAL_MS = 25;
const RESPONSE_MS_MAX = 30_000;

export interface TallyResult {
  sent: number;
  /** Responses without rate limit headers. Envoy allowed these requests without an answer from Weir. */
  failedOpen: number;
  /** Requests without a response, or with a status other than 200. */
  failed: number;
  /** The highest count that a response has shown. */
  counted: number;
}

export class Tally {
  /** The limit in the latest response. */
  limit = 0;
  readonly #result: TallyResult = { sent: 0, failedOpen: 0, failed: 0, counted: 0 };
  readonly #done: Promise<unknown>;
  #isStopped = false;

  constructor(url: string, user: string) {
    this.#done = this.#run(url, user);
  }

  async stop(): Promise<TallyResult> {
    this.#isStopped = true;
    await this.#done;
    return this.#result;
  }

  async #run(url: string, user: string): Promise<unknown> {
    const requests: Promise<void>[] = [];
    while (!this.#isStopped) {
      requests.push(this.#send(url, user));
      await sleep(INTERVAL_MS);
    }
    return Promise.all(requests);
  }

  async #send(url: string, user: string): Promise<void> {
    const result = this.#result;
    result.sent += 1;
    const signal = AbortSignal.timeout(RESPONSE_MS_MAX);
    const response = await fetch(url, { headers: { 'x-user-id': user }, signal }).catch(() => null);
    await response?.arrayBuffer();
    const read = (name: string): number =>
      Number.parseInt(response?.headers.get(`x-ratelimit-${name}`) ?? '', 10);
    if (response?.status !== 200) result.failed += 1;
    else if (Number.isNaN(read('limit'))) result.failedOpen += 1;
    else {
      this.limit = read('limit');
      result.counted = Math.max(result.counted, this.limit - read('remaining'));
    }
  }
}
