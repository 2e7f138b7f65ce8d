import { expect, onTestFinished, test, vi } from 'vitest';
import { LiveMonitor } from '../../../src/admin/live/live-monitor.ts';
import type { ReplicaReport } from '../../../src/admin/replica/live.ts';

test('reports the local replica regardless of when a hanging Redis call fails', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const results = Array.from({ length: 22 }, (_, step) => {
    const failsAt = Date.now() + 100 * step + 50;
    let reports = 0;
    const live = new LiveMonitor({
      monotonicNow: () => Date.now(),
      replica: {
        rejections: () => Promise.reject(new Error('not expected')),
        live: async () => ({ refused: [], decisions: {}, leftOut: {} }),
      },
      reporter: {
        id: 'a',
        name: 'a',
        resetBaseline: () => {},
        // The first report only sets the baseline.
        report: async () => ((reports += 1) === 1 ? null : ({ id: 'a' } as ReplicaReport)),
      },
      channel: {
        listQueries: () => [],
        syncSubscriptions: (own) =>
          own === null
            ? Promise.resolve(null)
            : new Promise((_resolve, reject) => {
                if (failsAt > Date.now())
                  setTimeout(reject, failsAt - Date.now(), new Error('cut'));
              }),
        publish: async () => {},
        receive: async () => [],
      },
    });
    onTestFinished(() => live.close());
    return vi.advanceTimersByTimeAsync(0).then(() => live.collectReports());
  });
  await vi.advanceTimersByTimeAsync(0);
  await vi.advanceTimersByTimeAsync(5000);
  for (const { reports, channelError } of await Promise.all(results)) {
    expect(reports).toEqual([{ id: 'a' }]);
    expect(channelError).toMatch(/./);
  }
});
