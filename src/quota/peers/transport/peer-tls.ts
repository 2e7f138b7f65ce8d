/** TLS between replicas is always mutual. See peer-identities.ts for authorization. */
import { type ChannelCredentials, credentials } from '@grpc/grpc-js';
import { checkTlsName } from '../../../runtime/tls-name.ts';

/** All fields are PEM-encoded. */
export interface PeerTls {
  readonly cert: Buffer;
  readonly key: Buffer;
  readonly ca: Buffer;
}

export function createClientCredentials(tls: PeerTls | null): ChannelCredentials {
  if (tls === null) return credentials.createInsecure();
  return credentials.createSsl(tls.ca, tls.key, tls.cert, { checkServerIdentity: checkTlsName });
}
