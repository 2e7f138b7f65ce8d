/** Crosses the recipes with ky, an HTTP client that retries a 429 after its `retry-after`. */
import ky, { HTTPError } from 'ky';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Gateway } from './gateway.ts';
import { type Client, listVariants, type Reply, testPairs } from './pairs.ts';
import { type Recipe, selectRecipes } from './recipes.ts';

const RECIPES = selectRecipes({
  'MCP has its own clients': ({ kind }) => kind === 'mcp',
  "models are called through their providers' SDKs": ({ kind }) => kind === 'llm',
});

function connect(url: string, { kind, sample }: Recipe): Client {
  // Node cancels the body of a response that is garbage collected, which would release its slot.
  const held = new Set<Response>();
  const send = async (options: { retry?: number }): Promise<Reply> => {
    try {
      const response = await ky(url + sample.path, {
        headers: { ...sample.headers, ...(sample.isConcurrent && { 'x-seconds': '600' }) },
        // Of the methods that write, ky retries PUT but not POST.
        ...(sample.method !== undefined && { method: 'put' }),
        ...(kind === 'upload' && { method: 'put', body: 'a small file' }),
        timeout: false,
        ...options,
      });
      held.add(response);
      return { status: response.status, message: '', delaySeconds: null };
    } catch (error) {
      if (!(error instanceof HTTPError)) throw error;
      const { status, headers } = error.response;
      const { data = '' } = error;
      const message = typeof data === 'string' ? data : JSON.stringify(data);
      return { status, message, delaySeconds: Number(headers.get('retry-after')) || null };
    }
  };
  const release = async (): Promise<void> => {
    for (const response of held) await response.body?.cancel();
    held.clear();
  };
  return {
    send: () => send({ retry: 0 }),
    sendWithRetries: async () => (await send({})).status,
    release,
    [Symbol.asyncDispose]: release,
  };
}

describeWithEnvoy('a retrying HTTP client', (envoyPath) => {
  const gateway = new Gateway(envoyPath, { recipes: listVariants(RECIPES), startApplication });
  testPairs(gateway, RECIPES, { connect: (recipe) => connect(gateway.getUrl(recipe), recipe) });
});
