/** Runs envoy/llm-usage.lua in a real Envoy, and reads the metadata that it sets from the access log. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll } from 'vitest';
import { readCodeBlock } from '../../../support/docs/code-blocks.ts';
import { Envoy } from '../../../support/servers/envoy.ts';
import { createTestBootstrap } from '../../../support/servers/envoy-bootstrap.ts';
import {
  cloneListener,
  getConnectionConfig,
  type Listener,
} from '../../../support/servers/envoy-listeners.ts';
import { GENERATION_PATH, KEEP_IDLE_CONNECTIONS } from '../../../support/servers/upstream.ts';
import { EVENT_MS_MAX, until } from '../../../support/waiting.ts';

const ACCESS_LOG = {
  name: 'stdout',
  typed_config: {
    '@type': 'type.googleapis.com/envoy.extensions.access_loggers.stream.v3.StdoutAccessLog',
    log_format: {
      text_format_source: { inline_string: 'usage %REQ(x-id)% %DYNAMIC_METADATA(token.usage)%\n' },
    },
  },
};

/** 40 bytes, which the filter estimates as 10 tokens. */
export const PROMPT = '{"messages":[{"content":"How are you"}]}';
export const REPORTED = { total: 4690, output: 4567, cost: 'reported' };
export const UNSURE = { ...REPORTED, cost: 'estimated' };
export const FREE = { total: 0, output: 0, cost: 'reported' };

/**
 * `shipped` is the listener of envoy/token-quota.yaml. `undeclared` has no refuse_uncounted, as in 0.8.0, and allows
 * WebSockets, as Istio does. `switched` has the other values of the Lua file's switches, and the paths that the manual adds.
 */
export type Setup = 'shipped' | 'undeclared' | 'switched';

function cloneAndEdit(name: Setup, listener: Listener, edits: Record<string, unknown>): Listener {
  return JSON.parse(JSON.stringify(cloneListener(name, listener)), (key, value) =>
    Object.hasOwn(edits, key) ? edits[key] : value,
  );
}

function buildBootstrap(modelPort: number) {
  // The requests have no x-user-id, so Envoy never calls Weir.
  const bootstrap = createTestBootstrap('token-quota.yaml', { application: [modelPort], weir: [] });
  const listener = bootstrap.static_resources.listeners[0] as Listener;
  Object.assign(getConnectionConfig(listener), {
    access_log: [ACCESS_LOG],
    // The filter must not depend on these settings, which a gateway may lack.
    normalize_path: false,
    merge_slashes: false,
    path_with_escaped_slashes_action: 'KEEP_UNCHANGED',
  });
  const undeclared = cloneAndEdit('undeclared', listener, {
    'envoy.filters.http.lua': undefined,
    upgrade_configs: undefined,
  });
  Object.assign(getConnectionConfig(undeclared), {
    upgrade_configs: [{ upgrade_type: 'websocket' }],
  });
  const source = readFileSync(new URL('../../../../envoy/llm-usage.lua', import.meta.url), 'utf8');
  const inline_string = source
    .replace('ADD_STREAM_OPTIONS = true', 'ADD_STREAM_OPTIONS = false')
    .replace('ALLOW_SEVERAL_CHOICES = false', 'ALLOW_SEVERAL_CHOICES = true')
    .concat(readCodeBlock('reference/llm-filter.md', 'table.insert'));
  bootstrap.static_resources.listeners = [
    cloneListener('shipped', listener),
    undeclared,
    cloneAndEdit('switched', listener, { default_source_code: { inline_string } }),
  ];
  return bootstrap;
}

/** Starts Envoy for the tests of a suite, which play both the client and the model. */
export function useLlmFilter(envoyPath: string) {
  const resources = new AsyncDisposableStack();
  const model = createServer(KEEP_IDLE_CONNECTIONS);
  let envoy: Envoy;

  beforeAll(async () => {
    await once(resources.use(model).listen(0, '127.0.0.1'), 'listening');
    const { port } = model.address() as AddressInfo;
    envoy = resources.use(await Envoy.start(envoyPath, buildBootstrap(port)));
  });
  afterAll(() => resources.disposeAsync());

  async function readUsage(id: string): Promise<unknown> {
    const line = new RegExp(`^usage ${id} (.*)\n`, 'm');
    const match = await until(() => line.exec(envoy.child.output), Boolean);
    return JSON.parse(match?.[1] as string);
  }

  /** Sends a request, and resolves when the model has received it. */
  async function start(
    body: string | Buffer = PROMPT,
    path = GENERATION_PATH,
    setup: Setup = 'shipped',
    ownHeaders: Record<string, string> = {},
  ) {
    const id = randomUUID();
    const headers = { 'x-id': id, 'accept-encoding': 'gzip', ...ownHeaders };
    const options = { path, method: 'POST', headers };
    const client = request(envoy.urls.get(setup) as string, { ...options, agent: false }).end(body);
    const [received, response] = (await once(model, 'request')) as [
      IncomingMessage,
      ServerResponse,
    ];
    const receivedBody = await text(received);
    async function sendHeaders(): Promise<IncomingMessage> {
      response.flushHeaders();
      return (await once(client, 'response'))[0];
    }
    return {
      receivedHeaders: received.headers,
      receivedBody,
      response,
      /** Sends each chunk after the client has received the previous one, so that Envoy cannot merge them. */
      async send(chunks: Iterable<string | Buffer>): Promise<void> {
        const incoming = await sendHeaders();
        for (const chunk of chunks) {
          response.write(chunk);
          await once(incoming, 'data');
        }
      },
      /** Sends a whole stream, each chunk after Envoy has read the previous one, and returns what the client got. */
      async stream(chunks: Iterable<string>): Promise<string> {
        response.setHeader('content-type', 'text/event-stream');
        const delivered = text(await sendHeaders());
        const readBytes = () => envoy.stat('cluster.application.upstream_cx_rx_bytes_total');
        let bytes = await readBytes();
        for (const chunk of chunks) {
          response.write(chunk);
          bytes = await until(readBytes, (now) => now > bytes, EVENT_MS_MAX, 1);
        }
        response.end();
        return delivered;
      },
      finish(): Promise<unknown> {
        response.end();
        return readUsage(id);
      },
      disconnect(): Promise<unknown> {
        client.once('error', () => {}).destroy();
        return readUsage(id);
      },
    };
  }

  return {
    model,
    get envoy(): Envoy {
      return envoy;
    },
    readUsage,
    start,
  };
}
