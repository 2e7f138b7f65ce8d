/** Runs Weir with a given heap, and asks it how much of that is live. */
import type { RunningSetup } from './setups.ts';

const HEAP_PROBE = `process.on('SIGUSR2', () => {
  gc();
  console.log('live bytes: ' + process.memoryUsage().heapUsed);
});`;

export function buildProbedEnv(oldSpaceMib: number): Record<string, string> {
  return {
    NODE_OPTIONS: `--max-old-space-size=${oldSpaceMib} --expose-gc --import=data:text/javascript,${encodeURIComponent(HEAP_PROBE)}`,
    // Only a replica that knows that it is alone enforces concurrency limits in an outage.
    LOCAL_LIMITER_REPLICAS: '1',
    REDIS_TIMEOUT: '30s',
    REDIS_BREAKER_BACKOFF_MAX: '500ms',
    REDIS_BREAKER_RAMP: '0s',
  };
}

export async function measureLiveBytes({
  service: { child },
}: Pick<RunningSetup, 'service'>): Promise<number> {
  const start = child.output.length;
  child.signal('SIGUSR2');
  const read = () => /live bytes: (\d+)\n/.exec(child.output.slice(start))?.[1];
  await child.ready(async () => read() !== undefined);
  return Number(read());
}
