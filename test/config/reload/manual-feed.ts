import type { LimitsFeed, LoadResult } from '../../../src/config/reload/limits-feed.ts';
import type { LimitsJob } from '../../../src/config/reload/parse-protocol.ts';

/** A feed whose changes the test announces. */
export class ManualFeed implements LimitsFeed {
  readonly name: string;
  readonly results: LoadResult[] = [];
  isInitialized = false;
  job: LimitsJob | null;
  announce: () => void = () => {};
  #onLoaded: () => void = () => {};

  constructor(path: string) {
    this.name = path;
    this.job = { kind: 'directory', directory: { path, ignoreDotFiles: false } };
  }

  async start(onChange: () => void): Promise<void> {
    this.announce = onChange;
  }

  async close(): Promise<void> {}

  next(): LimitsJob | null {
    return this.job;
  }

  onLoaded(result: LoadResult): void {
    this.results.push(result);
    this.#onLoaded();
  }

  /** Announces a change, and resolves when its load has finished. */
  load(): Promise<void> {
    return new Promise((resolve) => {
      this.#onLoaded = resolve;
      this.announce();
    });
  }
}
