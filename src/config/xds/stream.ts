/** One gRPC stream to the xDS control plane. It carries raw bytes, because another thread parses the limits. */

import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { createSecureContext } from 'node:tls';
import {
  type ChannelCredentials,
  type ChannelOptions,
  Client,
  type ClientDuplexStream,
  credentials,
  experimental,
  Metadata,
  status,
} from '@grpc/grpc-js';
import { getErrorMessage } from '../../core/error-text.ts';
import { checkTlsName, encodeTlsName } from '../../runtime/tls-name.ts';

const SERVICE = '/envoy.service.discovery.v3.AggregatedDiscoveryService/';
/** gRPC servers close connections that ping more often than every 5 minutes. */
const KEEPALIVE_MS = 310_000;
const KEEPALIVE_TIMEOUT_MS = 20_000;
/** Without a timeout, a connection attempt would hang for minutes if the network drops its packets. */
const CONNECT_MS_MAX = 20_000;

export interface XdsTls {
  /** Set both `certPath` and `keyPath`, or leave both empty. */
  readonly certPath: string;
  readonly keyPath: string;
  /** CAs to trust in addition to the system's. Can be empty. */
  readonly caPath: string;
  /** Returns the system CAs as PEM. */
  readonly systemCas: () => readonly string[];
  /** The name to verify in the server's certificate. If empty, the URL's host is used. */
  readonly serverName: string;
}

export interface XdsServer {
  /** `host:port` or a gRPC target. */
  readonly url: string;
  readonly tls: XdsTls | null;
  readonly headers: readonly (readonly [string, string])[];
  readonly messageBytesMax: number;
}

export interface StreamListener {
  /** Called once connected. From then on, silence means that the control plane has nothing to send. */
  opened(): void;
  received(response: Uint8Array): void;
  /** Called once when the stream ends, with or without an error. */
  ended(reason: string): void;
}

const copyToBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes);

export class XdsStream {
  readonly #client: Client;
  readonly #stream: ClientDuplexStream<Uint8Array, Uint8Array>;
  #hasEnded = false;

  /** Throws if a TLS file is unreadable or invalid. The message is shown to the operator. */
  constructor(server: XdsServer, method: string, listener: StreamListener) {
    this.#client = new Client(
      server.url,
      createCredentials(server.tls),
      createChannelOptions(server),
    );
    const metadata = new Metadata();
    for (const [name, value] of server.headers) metadata.add(name, value);
    this.#stream = this.#client.makeBidiStreamRequest(
      SERVICE + method,
      copyToBuffer,
      copyToBuffer,
      metadata,
    );
    const end = (reason: string): void => {
      if (this.#hasEnded) return;
      this.#hasEnded = true;
      this.#client.close();
      listener.ended(reason);
    };
    this.#stream.on('data', (response: Uint8Array) => listener.received(response));
    // Errors are ignored here, because the 'status' event reports the same failure.
    this.#stream.on('error', () => {});
    this.#stream.on('status', ({ code, details }) => end(formatEndReason(code, details)));
    this.#client.waitForReady(Date.now() + CONNECT_MS_MAX, (error) => {
      if (this.#hasEnded) return;
      if (error === undefined) listener.opened();
      else end(`connection timed out after ${CONNECT_MS_MAX / 1000} s`);
    });
  }

  send(request: Uint8Array): void {
    if (!this.#hasEnded) this.#stream.write(request);
  }

  /** Does not notify the listener. */
  close(): void {
    this.#hasEnded = true;
    this.#stream.cancel();
    this.#client.close();
  }
}

function createChannelOptions({ url, tls, messageBytesMax }: XdsServer): ChannelOptions {
  const tlsName = tls === null ? '' : tls.serverName || findIpAddress(url);
  return {
    'grpc.max_receive_message_length': messageBytesMax,
    'grpc.keepalive_time_ms': KEEPALIVE_MS,
    'grpc.keepalive_timeout_ms': KEEPALIVE_TIMEOUT_MS,
    'grpc.enable_http_proxy': 0,
    // Each attempt gets its own connection, so that it resolves DNS and reads the TLS files again.
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_retries': 0,
    ...(tlsName !== '' && { 'grpc.ssl_target_name_override': encodeTlsName(tlsName) }),
  };
}

/** Returns the first IP address of a gRPC target, or '' if the target names a host or a socket. */
function findIpAddress(target: string): string {
  const [endpoint = ''] = target.replace(/^(?:dns|ipv4|ipv6):(?:.*\/)?/, '').split(',');
  const host = experimental.splitHostPort(endpoint)?.host ?? '';
  return isIP(host) === 0 ? '' : host;
}

function formatEndReason(code: status, details: string): string {
  const isTooLarge = code === status.RESOURCE_EXHAUSTED && details.includes('larger than max');
  if (isTooLarge) return `${details}: raise XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES`;
  return details || `the stream ended with gRPC status ${code}`;
}

function createCredentials(tls: XdsTls | null): ChannelCredentials {
  if (tls === null) return credentials.createInsecure();
  const { certPath, keyPath, caPath, systemCas } = tls;
  const customCas = readTlsFile('CONFIG_GRPC_XDS_SERVER_TLS_CACERT', caPath);
  const cas = Buffer.from([...systemCas(), customCas ?? ''].join('\n'));
  const key = readTlsFile('CONFIG_GRPC_XDS_CLIENT_TLS_KEY', keyPath);
  const cert = readTlsFile('CONFIG_GRPC_XDS_CLIENT_TLS_CERT', certPath);
  try {
    // As in Go, an intermediate CA is a trust anchor even without its root.
    const options = { ca: cas, allowPartialTrustChain: true, ...(key && cert && { key, cert }) };
    return credentials.createFromSecureContext(createSecureContext(options), {
      checkServerIdentity: checkTlsName,
    });
  } catch (cause) {
    // Files are rotated one at a time, so the certificate and key may briefly mismatch.
    const files = [certPath, keyPath, caPath].filter((path) => path !== '').join(', ');
    throw new Error(`cannot load the TLS files ${files}: ${getErrorMessage(cause)}`, { cause });
  }
}

function readTlsFile(setting: string, path: string): Buffer | null {
  if (path === '') return null;
  try {
    return readFileSync(path);
  } catch (cause) {
    throw new Error(`cannot read ${setting}: ${getErrorMessage(cause)}`, { cause });
  }
}
