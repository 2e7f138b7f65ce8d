/** Runs the replica sync, and restarts it without the features that a proxy rules out if one is detected later. */
import { getErrorMessage } from '../core/error-text.ts';
import type { Settings } from '../settings/settings.ts';
import type { ReplicaContext, ReplicaSync } from './replica-sync.ts';
import { getRedisProxy } from './stores/redis-proxy.ts';

export class SyncRunner {
  readonly #settings: Settings;
  readonly #context: ReplicaContext;
  /** Null before `start` and after `stop`. */
  #sync: Promise<ReplicaSync> | null = null;
  #stopped: ReplicaSync | null = null;

  constructor(settings: Settings, context: ReplicaContext) {
    this.#settings = settings;
    this.#context = context;
  }

  /** `onStarted` is awaited now and after a restart. */
  async start(onStarted?: (sync: ReplicaSync) => Promise<void>): Promise<void> {
    const run = async (previous: Promise<ReplicaSync> | null): Promise<ReplicaSync> => {
      await (await previous)?.stop();
      const { startReplicaSync } = await import('./replica-sync.ts');
      const sync = await startReplicaSync(this.#settings, this.#context);
      await onStarted?.(sync);
      return sync;
    };
    const restart = (): void => {
      if (this.#sync === null) return;
      this.#sync = run(this.#sync);
      this.#sync.catch((error: unknown) =>
        this.#context.logger.error('cannot adapt to the Redis proxy: restart this replica', {
          error: getErrorMessage(error),
        }),
      );
    };
    if (this.#settings.redis !== null) getRedisProxy(this.#settings.redis).onKeysSplit(restart);
    this.#sync = run(null);
    await this.#sync;
  }

  /** Never rejects. */
  async stop(): Promise<void> {
    const sync = this.#sync;
    this.#sync = null;
    this.#stopped = (await sync?.catch(() => null)) ?? null;
    await this.#stopped?.stop();
  }

  /** Call it after `stop`. Never rejects. */
  async flush(): Promise<void> {
    await this.#stopped?.flush();
  }
}
