/** A loopback server that issues credentials, by default for one hour, as STS and the container endpoint of EKS and ECS do. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';

const HOUR_MS = 3_600_000;

export interface AwsMock {
  readonly url: string;
  /** Keeps the AWS SDK from calling any other server. */
  readonly env: Readonly<Record<string, string>>;
  /** The token with which each request identified itself. STS rejects the token `denied`. */
  readonly identities: readonly string[];
  /** Tests can change how the server responds. */
  readonly behavior: { state: 'working' | 'failing' | 'silent'; lifetimeMs: number };
  close(): void;
}

/** The nth request gets the key `KEYn` and the session token `sessionn`. */
export async function startAwsMock(): Promise<AwsMock> {
  const identities: string[] = [];
  const behavior: AwsMock['behavior'] = { state: 'working', lifetimeMs: HOUR_MS };
  const serve = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const webIdentity = new URLSearchParams(await text(request)).get('WebIdentityToken');
    if (behavior.state === 'failing')
      response.writeHead(503).end(formatError('ServiceUnavailable', 'STS is down'));
    if (behavior.state !== 'working') return;
    const number = identities.push(webIdentity ?? request.headers.authorization ?? '');
    const Expiration = new Date(Date.now() + behavior.lifetimeMs).toISOString();
    const keys = { AccessKeyId: `KEY${number}`, SecretAccessKey: 'secret', Expiration };
    const session = `session${number}`;
    if (webIdentity === null) response.end(JSON.stringify({ ...keys, Token: session }));
    else if (webIdentity === 'denied')
      response.writeHead(403).end(formatError('AccessDenied', 'Not authorized'));
    else {
      const Credentials = toXml({ ...keys, SessionToken: session });
      const AssumeRoleWithWebIdentityResult = toXml({ Credentials });
      response.end(
        toXml({ AssumeRoleWithWebIdentityResponse: toXml({ AssumeRoleWithWebIdentityResult }) }),
      );
    }
  };
  const server = createServer((request, response) => void serve(request, response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = {
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    AWS_ENDPOINT_URL: url,
    AWS_ENDPOINT_URL_STS: url,
  };
  return { url, env, identities, behavior, close: () => server.close().closeAllConnections() };
}

function formatError(Code: string, Message: string): string {
  return toXml({ ErrorResponse: toXml({ Error: toXml({ Code, Message }) }) });
}

function toXml(fields: Readonly<Record<string, string>>): string {
  return Object.entries(fields)
    .map(([name, value]) => `<${name}>${value}</${name}>`)
    .join('');
}
