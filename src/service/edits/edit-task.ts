/** Connects the record of edits to the service's settings and lifecycle. */
import { formatReplicaName } from '../../admin/live/replica-name.ts';
import { wallNow } from '../../runtime/clocks.ts';
import type { Settings } from '../../settings/settings.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { SideListener } from '../service.ts';
import { getValueHasher } from '../value-hasher.ts';
import { EditRecorder } from './edit-recorder.ts';
import { SharedEdits } from './shared-edits.ts';

export function createEditRecorder(settings: Settings, logger: Logger): EditRecorder {
  const { keyFormat } = settings.counters;
  return new EditRecorder({ logger, replicaName: formatReplicaName(settings), wallNow, keyFormat });
}

/** Shares the edits through Redis, if it is configured. Startup does not wait for Redis. */
export function createEditTask(settings: Settings, edits: EditRecorder): SideListener {
  let shared: SharedEdits | null = null;
  return {
    listen: async () => {
      if (settings.redis === null) return 0;
      const { openSharedRedis } = await import('../stores/shared-redis.ts');
      const redis = openSharedRedis(settings.redis, settings);
      shared = new SharedEdits(redis, settings.counters.keyPrefix);
      edits.share(shared, getValueHasher(settings) === null);
      return 0;
    },
    close: async () => {
      edits.stop();
      shared?.close();
    },
  };
}
