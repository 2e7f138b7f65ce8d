import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pause } from '../waiting.ts';

const PROBE_INTERVAL_MS = 100;
/** Another process can fare worse than this one, so this is a tenth of the timeouts at stake. */
const STALL_MS_MIN = 100;

/** Detects stalls of the machine's CPU and disk, independently of the code under test. */
export class StallWatch {
  #isStopped = false;
  #wasStalled = false;
  #dueMs = performance.now();
  readonly #done = this.#probe();

  /** Includes a stall that has not ended yet. */
  get wasStalled(): boolean {
    return this.#wasStalled || performance.now() - this.#dueMs >= STALL_MS_MIN;
  }

  async #probe(): Promise<void> {
    const directory = await mkdtemp(join(tmpdir(), 'weir-stalls-'));
    while (!this.#isStopped) {
      await writeFile(join(directory, 'probe'), 'probe', { flush: true });
      this.#wasStalled = this.wasStalled;
      this.#dueMs = performance.now() + PROBE_INTERVAL_MS;
      await pause(PROBE_INTERVAL_MS);
    }
    await rm(directory, { recursive: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    return this.#done;
  }
}
