import { expect, it } from 'vitest';
import type { TlsRejection } from '../../../src/protocol/tls/rejection.ts';
import { createRejectionLog } from '../../../src/service/monitoring/rejection-log.ts';

const MINUTE = 60_000;
const REFUSAL: TlsRejection = {
  cause: 'certificate',
  address: '10.0.0.1',
  reason: 'CERT_HAS_EXPIRED',
  subject: 'CN=envoy',
};

function createLog(): {
  lines: Record<string, unknown>[];
  refuse: (timeMs: number, refusal?: Partial<TlsRejection>) => void;
} {
  const lines: Record<string, unknown>[] = [];
  let now = 0;
  const logger = { warn: (_text: string, fields = {}) => void lines.push(fields) };
  const log = createRejectionLog('gRPC', logger, () => now);
  return {
    lines,
    refuse: (timeMs, refusal = {}) => {
      now = timeMs;
      log({ ...REFUSAL, ...refusal });
    },
  };
}

it('logs a caller that retries every second for a day at growing intervals', () => {
  const { lines, refuse } = createLog();
  for (let second = 0; second < 86_400; second += 1) refuse(second * 1000);
  expect(lines[0]).toEqual(REFUSAL);
  expect(lines[1]).toEqual({ ...REFUSAL, leftOut: 9 });
  expect(lines[2]).toEqual({ ...REFUSAL, leftOut: 19 });
  expect(lines.length).toBeLessThan(35);
  // The interval resets after a quiet period.
  refuse(86_400_000 + 11 * MINUTE);
  refuse(86_400_000 + 11 * MINUTE + 10_000);
  expect(lines.at(-1)).toEqual({ ...REFUSAL });
});

it('logs each new kind immediately, but caps the number of kinds', () => {
  const { lines, refuse } = createLog();
  refuse(0);
  refuse(1, { reason: 'the client presented no certificate', subject: '' });
  const { subject: _, ...bare } = { ...REFUSAL, reason: 'the client presented no certificate' };
  expect(lines).toEqual([REFUSAL, bare]);
  for (let index = 0; index < 1000; index += 1) refuse(2, { subject: `CN=${index}` });
  expect(lines).toHaveLength(101);
  // Idle kinds are evicted, which frees their slots.
  refuse(20 * MINUTE, { subject: 'CN=new' });
  expect(lines.at(-1)).toMatchObject({ subject: 'CN=new' });
});
