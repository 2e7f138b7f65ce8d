/** Runs `npm start` in a fresh clone, then follows docs/guides/recipes.md. */
import { execFile } from 'node:child_process';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { ISOLATION_PREFIX } from '../support/isolation.ts';
import { describeWithEnvoy } from '../support/programs.ts';
import { buildUserEnv, copyAsRepository, installOldestNode, UserProject } from './user-project.ts';

const FOLLOW = fileURLToPath(new URL('./follow-recipes.ts', import.meta.url));
const INSTALL_MS_MAX = 15 * 60_000;
const WALK_MS_MAX = 5 * 60_000;
/** A network namespace requires root, which CI has. */
const isSkipped = process.getuid?.() !== 0 && process.env['CI'] !== 'true';

describeWithEnvoy('a new clone', (envoyPath) => {
  test.skipIf(isSkipped)(
    '`npm start` installs its dependencies and serves, and the recipe steps work as documented',
    async () => {
      using user = new UserProject();
      const clone = join(user.folder, 'weir');
      await copyAsRepository(clone);
      const node = await installOldestNode(user);
      const weir = user.start(node, clone, { PORT: '0', GRPC_PORT: '0', DEBUG_PORT: '0' });
      await weir.ready(async () => weir.output.includes('weir serves'), INSTALL_MS_MAX);
      await weir.stop();

      const env = buildUserEnv(node);
      const PATH = `${dirname(envoyPath)}:${env['PATH']}`;
      const [program, ...args] = [...ISOLATION_PREFIX, process.execPath, FOLLOW, clone] as const;
      const options = {
        env: { ...env, PATH },
        timeout: WALK_MS_MAX,
        killSignal: 'SIGKILL',
      } as const;
      const { stdout } = await promisify(execFile)(program, args, options);
      expect(stdout.trim()).toBe(`${'200 '.repeat(100)}429`);
    },
    INSTALL_MS_MAX + WALK_MS_MAX,
  );
});
