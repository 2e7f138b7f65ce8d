/** The xDS control plane of a gateway, and the certificates that Envoy Gateway mounts to reach it. */
import { ServerCredentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import { ControlPlane, type Resource } from '../../config/xds/control-plane.ts';
import { readPem } from '../../protocol/tls/pems.ts';

const IDENTITY = { cert_chain: readPem('server'), private_key: readPem('server.key') };
export const MTLS = ServerCredentials.createSsl(readPem('ca'), [IDENTITY], true);
export const CERTIFICATE_FILES = {
  'certs/ca.crt': String(readPem('ca')),
  'certs/tls.crt': String(readPem('server')),
  'certs/tls.key': String(readPem('server.key')),
};

/** The control plane stops when the test finishes. */
export async function startControlPlane(resources: readonly Resource[], tls?: ServerCredentials) {
  const server = new ControlPlane();
  await server.listen(0, tls);
  onTestFinished(() => server[Symbol.dispose]());
  server.set(resources);
  return server;
}
