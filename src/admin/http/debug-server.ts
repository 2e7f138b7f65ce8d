/**
 * The debug port (DEBUG_PORT, 6070) serves the active rules, stats and profiles. It exposes internal details and is for
 * operators only.
 */

import type { IncomingMessage, ServerResponse } from 'node:http';
import { unmapAddress } from '../../core/socket-address.ts';
import type { ProfileKind, Replica } from '../replica/replica.ts';
import { isHostAllowed } from './caller-checks.ts';
import {
  type ErrorLog,
  type HttpAddress,
  HttpListener,
  parseQuery,
  type RouteHandler,
  sendText,
} from './http-listener.ts';
import { createMetricsRoute, type MetricsPage } from './metrics-server.ts';
import { PROFILE_SECONDS_DEFAULT, PROFILE_SECONDS_MAX } from './profile.ts';
import { sendLines } from './text-stream.ts';

/** Lines are read over several event loop turns, so their source may change in the meantime. */
export interface DebugServerOptions
  extends Pick<Replica, 'explain' | 'profile' | 'listStatLines' | 'quotaLines'> {
  readonly address: HttpAddress;
  /** The active rules, one per line. */
  readonly listRuleLines: () => Iterable<string>;
  /** Null with DISABLE_STATS. */
  readonly metrics: MetricsPage | null;
  readonly log: ErrorLog;
  /** DEBUG_ALLOWED_HOSTS. Every host is allowed if the list is absent or empty. */
  readonly allowedHosts?: readonly string[];
  /** DEBUG_PROFILES. */
  readonly hasProfiles: boolean;
  readonly onProfile: (kind: ProfileKind, seconds: number, address: string) => void;
}

interface Page {
  readonly path: string;
  readonly help: string;
  /**
   * The query parameters that the page accepts. If absent, the page ignores the query, so scrapers may add any
   * parameter.
   */
  readonly parameters?: readonly string[];
  readonly handler: RouteHandler;
}

export function createDebugServer(options: DebugServerOptions): HttpListener {
  const pages = [
    ...createDebugPages(options),
    ...(options.hasProfiles ? createProfilePages(options) : []),
  ];
  const lines = pages.map(({ path, help }) => `${path}: ${help}`).toSorted();
  const index: Page = {
    path: '/',
    help: '',
    handler: (_request, response) => sendLines(response, lines),
  };
  const routes = new Map(
    [...pages, index].map((page) => [page.path, guardPage(page, options.allowedHosts ?? [])]),
  );
  return new HttpListener({ address: options.address, routes, log: options.log });
}

function guardPage({ handler, parameters }: Page, allowedHosts: readonly string[]): RouteHandler {
  return async (request, response) => {
    if (!isHostAllowed(request.headers.host, allowedHosts)) {
      const advice = 'use an IP address or localhost, or add the name to DEBUG_ALLOWED_HOSTS';
      sendText(response, 403, `Host header is not allowed: ${advice}\n`);
      return;
    }
    const names = [...parseQuery(request).keys()];
    const invalid =
      parameters &&
      names.find((name, index) => !parameters.includes(name) || names.indexOf(name) < index);
    if (invalid === undefined) await handler(request, response);
    else {
      const text = `unknown or repeated query parameter '${encodeURIComponent(invalid)}'`;
      sendText(response, 400, `${text}: this page takes ${parameters?.join(', ')}\n`);
    }
  };
}

function createMetricsPages(metrics: MetricsPage | null): Page[] {
  if (metrics === null) return [];
  const help = 'Prometheus metrics';
  return [{ path: '/metrics', help, handler: createMetricsRoute(metrics) }];
}

function createLeasePages(quotaLines: DebugServerOptions['quotaLines']): Page[] {
  if (quotaLines === null) return [];
  const help = 'leased limits: the leader, sessions and shares';
  return [
    { path: '/leases', help, handler: (_request, response) => sendLines(response, quotaLines()) },
  ];
}

function createDebugPages(options: DebugServerOptions): readonly Page[] {
  return [
    {
      path: '/rlconfig',
      help: 'the active rules',
      handler: (_request, response) => sendLines(response, options.listRuleLines()),
    },
    {
      path: '/explain',
      help: 'the rule that matches a descriptor (domain=D&descriptor=key=value,key=value, optionally format=json)',
      parameters: ['domain', 'descriptor', 'format'],
      handler: async (request, response) => {
        const query = parseQuery(request);
        const [domain, descriptor] = [query.get('domain'), query.get('descriptor')];
        if (domain === null || descriptor === null) {
          sendText(
            response,
            400,
            'missing parameter: use /explain?domain=D&descriptor=key=value,key=value\n',
          );
          return;
        }
        const format = query.get('format') ?? 'text';
        if (format !== 'json' && format !== 'text') {
          sendText(response, 400, 'invalid format: use text or json\n');
          return;
        }
        const { status, lines, isIncomplete } = await options.explain(domain, descriptor, format);
        if (isIncomplete === true) response.setHeader('weir-incomplete', 'true');
        sendText(response, status, `${lines.join('\n')}\n`);
      },
    },
    {
      path: '/stats',
      help: 'all stats, as name: value',
      handler: async (_request, response) => sendLines(response, await options.listStatLines()),
    },
    ...createLeasePages(options.quotaLines),
    ...createMetricsPages(options.metrics),
  ];
}

function createProfilePages(options: DebugServerOptions): readonly Page[] {
  const durationHelp = `seconds=N, 1..${PROFILE_SECONDS_MAX}, default ${PROFILE_SECONDS_DEFAULT}`;
  const cpu = `CPU profile for DevTools (${durationHelp})`;
  const heap = `sampled allocations for DevTools (${durationHelp}); no heap snapshot, because it would block requests`;
  const profiles = [`/debug/pprof/heap: ${heap}`, `/debug/pprof/profile: ${cpu}`];
  const parameters = ['seconds'];
  const profiler = new ProfileRoute(options);
  return [
    {
      path: '/debug/pprof/',
      help: 'the available profiles',
      handler: (_request, response) => sendLines(response, profiles),
    },
    { path: '/debug/pprof/profile', help: cpu, parameters, handler: profiler.createHandler('cpu') },
    { path: '/debug/pprof/heap', help: heap, parameters, handler: profiler.createHandler('heap') },
  ];
}

/** Records one profile at a time. */
class ProfileRoute {
  readonly #options: Pick<DebugServerOptions, 'profile' | 'onProfile'>;
  #isBusy = false;

  constructor(options: Pick<DebugServerOptions, 'profile' | 'onProfile'>) {
    this.#options = options;
  }

  createHandler(kind: ProfileKind): RouteHandler {
    return async (request, response) => {
      const seconds = parseProfileSeconds(request);
      if (seconds === null) {
        sendText(
          response,
          400,
          `invalid seconds: expected an integer from 1 to ${PROFILE_SECONDS_MAX}\n`,
        );
        return;
      }
      if (this.#isBusy) {
        sendText(response, 409, 'another profile is being recorded: try again when it has ended\n');
        return;
      }
      this.#isBusy = true;
      try {
        await this.#send(response, kind, seconds);
      } finally {
        this.#isBusy = false;
      }
    };
  }

  async #send(response: ServerResponse, kind: ProfileKind, seconds: number): Promise<void> {
    this.#options.onProfile(kind, seconds, unmapAddress(response.req.socket.remoteAddress ?? ''));
    const disconnected = new AbortController();
    response.once('close', () => disconnected.abort());
    const profile = await this.#options.profile(kind, seconds, disconnected.signal);
    response.writeHead(200, {
      'content-type': 'application/json',
      'content-disposition': `attachment; filename="weir.${kind}profile"`,
      'content-length': Buffer.byteLength(profile),
    });
    response.end(profile);
  }
}

function parseProfileSeconds(request: IncomingMessage): number | null {
  const text = parseQuery(request).get('seconds');
  if (text === null) return PROFILE_SECONDS_DEFAULT;
  const seconds = /^\d{1,2}$/.test(text) ? Number(text) : 0;
  return seconds >= 1 && seconds <= PROFILE_SECONDS_MAX ? seconds : null;
}
