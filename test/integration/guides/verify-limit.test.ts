/** Follows "Verify a limit" in docs/guides/everyday-limits.md, with the combined API as printed and with a mistake. */
import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import { collapseSpaces, runShell } from '../../support/docs/page-shell.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { useRecipes } from '../../support/servers/adapt-bootstrap.ts';
import { NO_TERMINAL } from '../../support/terminal.ts';
import { startEnvoyFixture } from '../envoy/fixture.ts';

const COMBINED = findRecipe('Combine recipes');

function readSession(text: string): { command: string; output: string } {
  const [command = '', ...lines] = readCodeBlock('guides/everyday-limits.md', text).split('\n');
  return { command: command.replace('$ ', ''), output: collapseSpaces(lines.join('\n')) };
}

const CURL = readSession('$ curl');
const TAIL = readSession('$ weir tail');
/** The page shortens the line with ellipses, and the limit is between them. */
const [, SHOWN_LIMIT = 'missing'] = TAIL.output.split('…');

describeWithEnvoy('verifying a limit', (envoyPath) => {
  async function verify(config: string): Promise<{ counts: string; decision: string }> {
    const ADMIN_PORT = String(await freePort());
    await using fixture = await startEnvoyFixture({
      envoyPath,
      // A minute could end during the test.
      files: { 'shop.yaml': COMBINED.limits.replaceAll('minute', 'year') },
      env: { ADMIN_PORT },
      adapt: (bootstrap) => useRecipes(bootstrap, [{ domain: 'shop', envoy: config }]),
    });
    const counts = await runShell(CURL.command.replace('localhost:10000', fixture.envoy.url));

    const [abort, lines] = [new AbortController(), [] as string[]];
    const { args } = parseCommand(
      TAIL.command.replace('localhost:6071', `127.0.0.1:${ADMIN_PORT}`),
    );
    const tail = runAdminCli({}, args, { ...NO_TERMINAL, signal: abort.signal }, lines);
    const findDecision = () => lines.find((line) => line.includes('user=eve')) ?? '';
    try {
      // The stream misses the requests that arrive before it has started.
      await expect
        .poll(() => fixture.envoy.get('/export', { 'x-user-id': 'eve' }).then(findDecision))
        .not.toBe('');
    } finally {
      abort.abort();
      await tail;
    }
    return {
      counts: collapseSpaces(counts),
      decision: collapseSpaces(findDecision()).replaceAll('year', 'minute'),
    };
  }

  test('a limit that works prints what the page shows', async () => {
    expect(await verify(COMBINED.envoy)).toEqual({
      counts: CURL.output,
      decision: expect.stringContaining(SHOWN_LIMIT),
    });
  });

  test('a limit that never applies shows in both outputs, although requests are rejected', async () => {
    const { counts, decision } = await verify(COMBINED.envoy.replace('/export', '/exports'));
    expect(counts).toBe('100 200 101 429');
    expect(decision).toContain('100/minute');
    expect(decision).not.toContain(SHOWN_LIMIT);
  });
});
