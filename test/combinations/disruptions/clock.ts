/** The simulated clock of the replicas. Wall time stands still between jumps, and monotonic time jumps with it. */
import { RedisClockMonitor } from '../../../src/service/monitoring/redis-clock-monitor.ts';

/** `read` returns the wall time. Returns a function that restores the real clocks. */
export function installClock(read: () => number): () => void {
  const [{ now }, readMonotonic] = [Date, performance.now.bind(performance)];
  const { poll } = RedisClockMonitor.prototype;
  const startedAt = read();
  Date.now = read;
  performance.now = () => readMonotonic() + read() - startedAt;
  // Redis has the same simulated clock. A replica would assume that it has run on since the last reply, and would
  // move the local fallback's windows ahead in the middle of an outage.
  RedisClockMonitor.prototype.poll = () => {};
  return () => {
    Date.now = now;
    Reflect.deleteProperty(performance, 'now');
    RedisClockMonitor.prototype.poll = poll;
  };
}
