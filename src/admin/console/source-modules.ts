/**
 * Serves the console's code from a source checkout, which may have no bundler. Node strips the types, and every import
 * is rewritten to `page.js?module=ID`. Only the entry point and its transitive imports are served.
 */
import { readFile } from 'node:fs/promises';
import { stripTypeScriptTypes } from 'node:module';

const ROOT = new URL('../../../', import.meta.url).href;
const ENTRY = new URL('../../console/main.ts', import.meta.url).href;
/** A static import or re-export at the start of a line. The console has no dynamic imports. */
const IMPORT =
  /^((?:import|export)\s*(?:\{[^}]*\}|\*(?:\s*as\s+\w+)?|\w+)\s*from\s*|import\s*)['"]([^'"]+)['"]/gm;
/** Node resolves these packages to CommonJS, which browsers cannot load. */
const ES_MODULE_BUILDS = new Map([['uplot', 'uplot/dist/uPlot.esm.js']]);

let modules: Promise<ReadonlyMap<string, Buffer>> | null = null;

/** A null `id` selects the entry point. Returns undefined for a module that is not part of the console. */
export async function readSourceModule(id: string | null): Promise<Buffer | undefined> {
  modules ??= loadModules().catch((error: unknown) => {
    modules = null;
    throw error;
  });
  return (await modules).get(id ?? toModuleId(ENTRY));
}

async function loadModules(): Promise<ReadonlyMap<string, Buffer>> {
  const loaded = new Map<string, Buffer>();
  // Iteration also visits the URLs that the loop adds.
  const urls = new Set([ENTRY]);
  for (const url of urls) {
    const text = await readFile(new URL(url), 'utf8');
    const code = url.endsWith('.ts') ? stripTypeScriptTypes(text) : text;
    const rewritten = code.replace(IMPORT, (_match, head: string, specifier: string) => {
      const imported = specifier.startsWith('.')
        ? new URL(specifier, url).href
        : import.meta.resolve(ES_MODULE_BUILDS.get(specifier) ?? specifier);
      urls.add(imported);
      return `${head}"./page.js?module=${encodeURIComponent(toModuleId(imported))}"`;
    });
    loaded.set(toModuleId(url), Buffer.from(rewritten));
  }
  return loaded;
}

/** Removes the checkout's absolute path, so that browsers do not see it. */
function toModuleId(url: string): string {
  return url.replace(ROOT, '').replace(/^file:.*?\/node_modules\//, 'node_modules/');
}
