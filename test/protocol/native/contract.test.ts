import { rpcServerContract } from '../../contract/rpc-server.ts';
import { startNative } from './native-fixture.ts';

/** Short intervals keep the tests fast. */
const TUNING = { tickMs: 5, lingerMs: 50 };

rpcServerContract('the native listener', (methods, options) =>
  startNative(methods, { ...options, tuning: TUNING }),
);
