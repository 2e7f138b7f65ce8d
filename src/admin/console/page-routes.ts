/**
 * Serves the web console, which calls the admin API like any other client. Files are read on first use, so the
 * console costs nothing until it is opened.
 */
import { readFile } from 'node:fs/promises';
import { extname } from 'node:path';
import { parseQuery, type RouteHandler, type Routes, sendText } from '../http/http-listener.ts';

const PAGE_FOLDER = new URL('../../console/', import.meta.url);
/** A build has a bundled `page.js` and a copy of the runbooks in PAGE_FOLDER. A source checkout has neither. */
const IS_SOURCE_CHECKOUT = import.meta.url.endsWith('.ts');
const SOURCE_RUNBOOKS = new URL('../../../docs/runbooks.md', import.meta.url);
const FILES = ['index.html', 'page.js', 'page.css', 'components.css', 'icon.svg', 'runbooks.md'];
const CONTENT_TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.md': 'text/markdown; charset=utf-8',
  '.svg': 'image/svg+xml',
};
/** Forbids third-party resources, script injection through the DOM, and framing. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'self'",
  "img-src 'self' data:",
  "require-trusted-types-for 'script'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ');

export function createPageRoutes(): Routes {
  return new Map(
    FILES.map((name) => [name === 'index.html' ? '/' : `/${name}`, createFileRoute(name)]),
  );
}

function createFileRoute(name: string): RouteHandler {
  return async (request, response) => {
    if (request.method !== 'GET' && request.method !== 'HEAD')
      return sendText(response, 405, 'Method Not Allowed: use GET\n');
    const bytes = await readAsset(name, parseQuery(request).get('module'));
    if (bytes === undefined) return sendText(response, 404, '404 page not found\n');
    response.writeHead(200, {
      'content-type': CONTENT_TYPES[extname(name)],
      'content-length': bytes.length,
      'content-security-policy': CONTENT_SECURITY_POLICY,
      'x-content-type-options': 'nosniff',
      'referrer-policy': 'no-referrer',
      'cache-control': 'no-cache',
    });
    response.end(bytes);
  };
}

/** Shared by all requests, so that slow clients do not each keep a copy of a file in memory. */
const assets = new Map<string, Promise<Buffer>>();

async function readAsset(name: string, moduleId: string | null): Promise<Buffer | undefined> {
  if (IS_SOURCE_CHECKOUT && name === 'page.js') {
    const { readSourceModule } = await import('./source-modules.ts');
    return readSourceModule(moduleId);
  }
  let asset = assets.get(name);
  if (asset === undefined) {
    asset = readFile(
      IS_SOURCE_CHECKOUT && name === 'runbooks.md' ? SOURCE_RUNBOOKS : new URL(name, PAGE_FOLDER),
    );
    assets.set(name, asset);
    asset.catch(() => assets.delete(name));
  }
  return asset;
}
