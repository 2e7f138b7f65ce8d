/** The simulated clock of the replicas. Wall time stands still between jumps, and monotonic time jumps with it. */

/** `read` returns the wall time. Returns a function that restores the real clocks. */
export function installClock(read: () => number): () => void {
  const [{ now }, readMonotonic] = [Date, performance.now.bind(performance)];
  const startedAt = read();
  Date.now = read;
  performance.now = () => readMonotonic() + read() - startedAt;
  return () => {
    Date.now = now;
    Reflect.deleteProperty(performance, 'now');
  };
}
