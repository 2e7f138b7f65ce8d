import { expect, it } from 'vitest';
import { buildListenerOptions } from '../../../src/service/listeners/listener-options.ts';
import { parseTestSettings } from '../../support/settings.ts';

it('maps the settings to listener options', () => {
  const settings = parseTestSettings({
    GRPC_HOST: '127.0.0.1',
    GRPC_PORT: '9',
    GRPC_MAX_CONCURRENT_STREAMS: '7',
    GRPC_MAX_CONNECTION_AGE: '1m',
    GRPC_MAX_CONNECTION_AGE_GRACE: '0s',
    GRPC_KEEPALIVE_TIME: '0s',
    GRPC_KEEPALIVE_TIMEOUT: '3s',
    REQUEST_MESSAGE_BYTES_MAX: '1000',
  });
  expect(buildListenerOptions(settings)).toEqual({
    listen: { kind: 'tcp', host: '127.0.0.1', port: 9 },
    receiveBytesMax: 1000,
    sendBytesMax: 1000 + 65_536,
    concurrentStreamsMax: 7,
    connectionAgeMsMax: 60_000,
    connectionAgeGraceMs: 0,
    keepaliveMs: 0,
    keepaliveTimeoutMs: 3000,
  });
});

it('uses a Unix socket instead of the host and port', () => {
  const settings = parseTestSettings({ GRPC_UDS: '/run/weir.sock' });
  expect(buildListenerOptions(settings).listen).toEqual({ socketPath: '/run/weir.sock' });
});
