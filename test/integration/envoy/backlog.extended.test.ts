/** A cheaper test is backlog.serial.test.ts. */
import { test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { sendThroughPauses } from './backlog.ts';

describeWithEnvoy('pauses of 0.5, 2 and 6 s behind Envoy', (envoyPath) => {
  test.each([
    { usesTls: false, keepsTimeouts: false },
    { usesTls: false, keepsTimeouts: true },
    { usesTls: true, keepsTimeouts: false },
    { usesTls: true, keepsTimeouts: true },
  ])(
    'lock no client out, release a slot and are billed (TLS: $usesTls, shipped keepalive: $keepsTimeouts)',
    (options) => sendThroughPauses({ envoyPath, pausesMs: [500, 2000, 6000], ...options }),
  );
});
