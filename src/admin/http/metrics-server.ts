/** The metrics port (PROMETHEUS_ADDR, :9090). It renders the page of Prometheus metrics for each scrape. */
import {
  type ErrorLog,
  type HttpAddress,
  HttpListener,
  type RouteHandler,
  sendText,
} from './http-listener.ts';
import { sendChunks } from './text-stream.ts';

export interface MetricsPage {
  readonly contentType: string;
  /** Renders the page. An error is logged, and the scraper gets a 500 unless a chunk was already sent. */
  readonly chunks: () => AsyncIterable<string>;
}

export interface MetricsServerOptions {
  readonly address: HttpAddress;
  /** PROMETHEUS_PATH. */
  readonly path: string;
  readonly page: MetricsPage;
  readonly log: ErrorLog;
}

export function createMetricsServer(options: MetricsServerOptions): HttpListener {
  const routes = new Map([[options.path, createMetricsRoute(options.page)]]);
  return new HttpListener({ address: options.address, routes, log: options.log });
}

export function createMetricsRoute(page: MetricsPage): RouteHandler {
  return async (request, response) => {
    if (request.method === 'GET' || request.method === 'HEAD') {
      await sendChunks(response, page.contentType, page.chunks());
      return;
    }
    response.setHeader('allow', 'GET, HEAD');
    sendText(response, 405, 'Method Not Allowed\n');
  };
}
