/** Preloaded into services that run from source (see service.ts). */
import { subscribe } from 'node:diagnostics_channel';
import { flushCompileCache } from 'node:module';

subscribe('tracing:net.server.listen:asyncEnd', () => flushCompileCache());
