/** A loopback server that issues access tokens, as Google's metadata server and Security Token Service do. */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';

export const GOOGLE_TOKEN = 'ya29.access-token';

export interface GoogleMock {
  /** Keeps Google's library from calling any other server, or finding a real account. */
  readonly env: Readonly<Record<string, string>>;
  /** The decoded path and query of each request. */
  readonly requests: readonly string[];
  /** Tests can change how the server responds. */
  readonly behavior: { state: 'working' | 'denying' | 'silent'; token: string; seconds: number };
  /** Responds to the requests that arrived while the server was silent. */
  release(): void;
  /** Writes workload identity federation credentials that lead to this server, and returns their path. */
  writeCredentials(): string;
}

/** The server stops when the test finishes. */
export async function startGoogleMock(): Promise<GoogleMock> {
  const requests: string[] = [];
  const held: ServerResponse[] = [];
  const behavior: GoogleMock['behavior'] = { state: 'working', token: GOOGLE_TOKEN, seconds: 3600 };
  const grant = (response: ServerResponse): void => {
    response.writeHead(200, { 'Metadata-Flavor': 'Google', 'Content-Type': 'application/json' });
    response.end(JSON.stringify({ access_token: behavior.token, expires_in: behavior.seconds }));
  };
  const server = createServer((request, response) => {
    requests.push(decodeURIComponent(request.url ?? ''));
    if (behavior.state === 'silent') held.push(response);
    else if (behavior.state === 'denying') response.writeHead(403).end('no service account');
    else grant(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const home = mkdtempSync(join(tmpdir(), 'weir-google-'));
  onTestFinished(() => {
    server.close().closeAllConnections();
    rmSync(home, { recursive: true });
  });
  const writeCredentials = (): string => {
    const [path, subject] = [join(home, 'credentials.json'), join(home, 'subject')];
    writeFileSync(subject, 'subject');
    const credentials = {
      type: 'external_account',
      audience: 'weir',
      subject_token_type: 'urn:ietf:params:oauth:token-type:jwt',
      token_url: `http://${host}/v1/token`,
      credential_source: { file: subject },
    };
    writeFileSync(path, JSON.stringify(credentials));
    return path;
  };
  const env = {
    HOME: home,
    GCE_METADATA_HOST: host,
    // Each of these variables would take precedence over one of the two above.
    GCE_METADATA_IP: '',
    CLOUDSDK_CONFIG: home,
    GOOGLE_APPLICATION_CREDENTIALS: '',
    google_application_credentials: '',
  };
  const release = (): void => held.splice(0).forEach(grant);
  return { env, requests, behavior, release, writeCredentials };
}

/** Starts the mock for this process. Only HOME is restored afterward, so that a late lookup still stays on loopback. */
export async function useGoogleMock(): Promise<GoogleMock> {
  const google = await startGoogleMock();
  const { HOME, ...lasting } = google.env;
  Object.assign(process.env, lasting);
  vi.stubEnv('HOME', HOME);
  onTestFinished(() => void vi.unstubAllEnvs());
  return google;
}
