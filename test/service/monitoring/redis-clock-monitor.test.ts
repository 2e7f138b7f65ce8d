import { expect, it } from 'vitest';
import {
  RedisClockMonitor,
  type RedisClockReading,
} from '../../../src/service/monitoring/redis-clock-monitor.ts';

function createMonitor() {
  const lines: string[] = [];
  let readings: readonly RedisClockReading[] = [];
  const createRecorder =
    (channel: string) =>
    (text: string, fields: object = {}): void => {
      lines.push(`${channel} ${text} ${JSON.stringify(fields)}`);
    };
  const monitor = new RedisClockMonitor(
    () => readings,
    { warn: createRecorder('warn'), info: createRecorder('info') },
    ({ name, details }) => createRecorder('audit')(name, details),
  );
  const poll = (...current: readonly RedisClockReading[]): string[] => {
    readings = current;
    monitor.poll();
    return lines.splice(0);
  };
  return { watch: monitor, look: poll };
}

const createReading = (aheadMs: number, uncertaintyMs = 0, address = 'r:1'): RedisClockReading => ({
  address,
  aheadMs,
  uncertaintyMs,
});
const SKEWED_LINES = [
  'warn redis clock is skewed against this host {"address":"r:1","aheadMs":60}',
  'audit redis-clock-off {"address":"r:1","aheadMs":60}',
];

it('reports a skewed clock once, and again when it recovers', () => {
  const { look: poll } = createMonitor();
  expect(poll(createReading(49))).toEqual([]);
  expect(poll(createReading(60.4))).toEqual(SKEWED_LINES);
  expect(poll(createReading(-80))).toEqual([]);
  // Hysteresis keeps it from flapping near the threshold.
  expect(poll(createReading(45))).toEqual([]);
  expect(poll(createReading(39))).toEqual([
    'info redis clock is in sync with this host again {"address":"r:1","aheadMs":39}',
    'audit redis-clock-good {"address":"r:1","aheadMs":39}',
  ]);
});

it('ignores an offset that the round trip could explain', () => {
  const { look: poll } = createMonitor();
  expect(poll(createReading(60, 11), createReading(-900, 900))).toEqual([]);
  expect(poll(createReading(60, 10))).toEqual(SKEWED_LINES);
});

it('tracks each server separately and forgets removed servers', () => {
  const { look: poll } = createMonitor();
  expect(poll(createReading(60), createReading(-70, 0, 'r:2'))).toHaveLength(4);
  expect(poll(createReading(60))).toEqual([]);
  expect(poll(createReading(60), createReading(-70, 0, 'r:2'))).toHaveLength(2);
});

it('can be started and stopped twice', () => {
  const { watch: monitor } = createMonitor();
  monitor.start();
  monitor.start();
  monitor.stop();
  expect(() => monitor.stop()).not.toThrow();
});

it('exposes the offset of the first server that has replied', () => {
  const { watch: monitor, look: poll } = createMonitor();
  poll(createReading(0), createReading(7.4, 1, 'r:2'), createReading(3_600_000, 1, 'r:3'));
  expect(monitor.aheadMs).toBe(7);
  poll(createReading(0), createReading(0, 0, 'r:2'));
  expect(monitor.aheadMs).toBe(7);
});
