/** Other load would make calls time out outside the pause. backlog.extended.test.ts has more pauses. */
import { test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { sendThroughPauses } from './backlog.ts';

describeWithEnvoy('the backlog of a pause behind Envoy', (envoyPath) => {
  test('locks no client out, releases a slot and is billed, over TLS', () =>
    sendThroughPauses({ envoyPath, pausesMs: [1000], usesTls: true, keepsTimeouts: false }));
});
