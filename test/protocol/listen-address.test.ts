import { describe, expect, it } from 'vitest';
import {
  formatBindError,
  formatListenAddress,
  type ListenAddress,
} from '../../src/protocol/listen-address.ts';

const TCP: ListenAddress = { host: '0.0.0.0', port: 8081 };

describe('an address', () => {
  it.each<[ListenAddress, string]>([
    [TCP, '0.0.0.0:8081'],
    [{ host: '::1', port: 1 }, '[::1]:1'],
    [{ socketPath: '/run/weir.sock' }, '/run/weir.sock'],
  ])('%j is formatted as %s', (address, text) => {
    expect(formatListenAddress(address)).toBe(text);
  });
});

describe('a bind error', () => {
  it.each([
    ['listen EADDRINUSE: …', 'is already in use: stop the other listener or change GRPC_PORT'],
    ['listen EACCES: …', 'cannot be opened (permission denied): change GRPC_PORT'],
    ['listen EADDRNOTAVAIL: …', 'is not an address of this machine: change GRPC_HOST'],
    ['getaddrinfo ENOTFOUND …', 'has a host name that does not resolve: change GRPC_HOST'],
  ])('names the setting to change for %s', (cause, text) => {
    expect(formatBindError(TCP, cause)).toContain(`gRPC: 0.0.0.0:8081 ${text}`);
  });

  it('includes the cause if it is unknown', () => {
    expect(formatBindError(TCP, 'out of luck')).toBe(
      'gRPC: cannot listen on 0.0.0.0:8081: out of luck',
    );
  });
});
