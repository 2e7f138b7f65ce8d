/** Authentication and authorization with ADMIN_TOKEN_FILE. */
import { mkdirSync, renameSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { AdminTokens, parseTokens } from '../../../src/admin/access/admin-tokens.ts';
import { createLimitsDirectory, encodeAsPowerShell } from '../../config/support.ts';
import { runAdminCli, startAdminReplica } from '../../support/admin-replica.ts';

const FILES = {
  'shop.yaml':
    'domain: shop\ndescriptors:\n  - { key: user, rate_limit: { unit: day, requests_per_unit: 1 } }\n',
};
const [READER, CHANGER] = ['reader-'.padEnd(16, 'r'), 'changer-'.padEnd(16, 'c')];

const MISSING_TOKEN =
  "weir: missing token: use --token-file or WEIR_TOKEN_FILE, or send 'Authorization: Bearer TOKEN'";

function writeTempFile(
  text: string | Buffer,
  path = join(createLimitsDirectory(), 'token'),
): string {
  writeFileSync(path, text);
  return path;
}

test('requires a token from every caller and enforces its role', { tags: 'slow' }, async () => {
  const file = writeTempFile(`# who\neve read ${READER}\nann change ${CHANGER}\n`);
  const { weir, url } = await startAdminReplica({ files: FILES, env: { ADMIN_TOKEN_FILE: file } });
  const set = ['override', 'set', 'shop', '--mode', 'open', '--reason', 'x', '--by', 'somebody'];
  expect(await weir('override', 'list')).toEqual([1, MISSING_TOKEN]);
  const reader = ['--token-file', writeTempFile(`${READER}\n`)];
  expect(await weir('override', 'list', ...reader)).toEqual([
    0,
    'no overrides: the limits files apply',
  ]);
  const folder = createLimitsDirectory(FILES);
  expect((await weir('diff', folder))[1]).toBe(MISSING_TOKEN);
  expect(await weir('diff', folder, ...reader)).toEqual([0, 'No changes: 1 unchanged']);
  expect(await weir(...set, ...reader)).toEqual([
    1,
    "weir: permission denied: the token of eve is read-only; use one with the 'change' permission in ADMIN_TOKEN_FILE",
  ]);
  const changer = ['--token-file', writeTempFile(CHANGER)];
  expect((await weir(...set, ...changer))[0]).toBe(0);
  // The token's name takes precedence over --by.
  expect((await weir('override', 'list', ...changer))[1]).toContain('(ann: x)');
  const unknownToken = ['--token-file', writeTempFile('x'.repeat(16))];
  expect(await weir('override', 'list', ...unknownToken)).toEqual([
    1,
    "weir: invalid token: expected a Bearer token that is listed in the replica's ADMIN_TOKEN_FILE",
  ]);
  expect((await weir('override', 'list', '--token-file', '/nowhere'))[1]).toContain(
    'cannot read the token file: ENOENT',
  );
  const [, messages] = await weir('status', '--token-file', writeTempFile(`ann read ${READER}`));
  expect(messages).toMatch(/invalid token file .+: it must contain only the token$/);
  // A cross-origin script needs a successful preflight to send an Authorization header.
  const preflight = await fetch(`${url}ListOverrides`, { method: 'OPTIONS' });
  expect([preflight.status, preflight.headers.get('access-control-allow-origin')]).toEqual([
    401,
    null,
  ]);
});

test('logs refused tokens with the address, and throttles repeats', { tags: 'slow' }, async () => {
  const env = { ADMIN_TOKEN_FILE: writeTempFile(`eve read ${READER}`) };
  const { url } = await startAdminReplica({ files: FILES, env });
  using write = vi.spyOn(process.stderr, 'write');
  const call = async (method: string, token?: string): Promise<void> => {
    const headers = {
      'content-type': 'application/json',
      ...(token && { authorization: `Bearer ${token}` }),
    };
    await (await fetch(url + method, { method: 'POST', headers, body: '{}' })).text();
  };
  await call('ListOverrides');
  await call('ListOverrides', READER);
  await Promise.all([1, 2, 3].map((guess) => call('ListOverrides', `${CHANGER}${guess}`)));
  await call('SetOverride', READER);
  const lines = write.mock.calls.map(([line]) => String(line));
  expect(lines.filter((line) => line.includes('refused an admin token'))).toEqual([
    expect.stringMatching(/address=127\.0\.0\.1 reason="invalid token/),
    expect.stringMatching(/address=127\.0\.0\.1 .*the token of eve is read-only/),
  ]);
  for (const token of [READER, CHANGER]) expect(lines.join()).not.toContain(token);
});

test('reads a --token-file that PowerShell wrote', async () => {
  const env = { ADMIN_TOKEN_FILE: writeTempFile(`eve read ${READER}\n`) };
  const { weir } = await startAdminReplica({ files: FILES, env });
  const file = writeTempFile(encodeAsPowerShell(`${READER}\n`));
  expect(await weir('override', 'list', '--token-file', file)).toEqual([
    0,
    'no overrides: the limits files apply',
  ]);
});

test('reads and reloads an ADMIN_TOKEN_FILE that PowerShell wrote', () => {
  const path = writeTempFile(encodeAsPowerShell(`zoë read ${READER} domains=shop\n`));
  const tokens = new AdminTokens(path, () => {});
  expect(tokens.authenticate(`Bearer ${READER}`)).toMatchObject({ name: 'zoë', domains: ['shop'] });
  writeTempFile(encodeAsPowerShell(`# who\nann change ${CHANGER}\n`), path);
  expect(tokens.authenticate(`Bearer ${CHANGER}`)).toMatchObject({ name: 'ann', role: 'change' });
});

test('applies a changed token file immediately', () => {
  const path = writeTempFile(`ann read ${READER}`);
  const messages: string[] = [];
  const tokens = new AdminTokens(path, (text, { error }) => messages.push(`${text}: ${error}`));
  const findRole = (token: string) => tokens.authenticate(`Bearer ${token}`)?.role ?? null;
  const change = (text: string, seconds: number): void => {
    writeFileSync(path, text);
    utimesSync(path, seconds, seconds);
  };
  expect([findRole(READER), findRole(CHANGER)]).toEqual(['read', null]);
  change(`ann change ${READER}`, 1);
  expect(findRole(READER)).toBe('change');
  change(`ann\neve read ${CHANGER}`, 2);
  expect([findRole(READER), findRole(CHANGER)]).toEqual([null, 'read']);
  change('', 3);
  expect(findRole(CHANGER)).toBeNull();
  rmSync(path);
  expect(findRole(CHANGER)).toBeNull();
  expect(messages.map((text) => text.split(': ENOENT')[0])).toEqual([
    'ADMIN_TOKEN_FILE is invalid: only its valid lines grant access: line 1: invalid format: expected NAME read TOKEN or NAME change TOKEN',
    'ADMIN_TOKEN_FILE is invalid: only its valid lines grant access: the file contains no tokens',
    'cannot read ADMIN_TOKEN_FILE: rejecting all tokens until it is readable',
  ]);
  expect(() => new AdminTokens('/nowhere', () => {})).toThrow('ADMIN_TOKEN_FILE /nowhere: ENOENT');
});

test.each<[string, (path: string) => void]>([
  ['deleting the file', (path) => rmSync(path)],
  ['emptying the file', (path) => writeFileSync(path, '')],
  [
    'making the file unreadable',
    (path) => {
      rmSync(path);
      mkdirSync(path);
    },
  ],
  [
    'replacing the file with one of the same size and modification time',
    (path) => {
      const other = writeTempFile(`ann read ${CHANGER}`);
      utimesSync(other, 1, 1);
      renameSync(other, path);
    },
  ],
])('%s revokes a token, and restoring the file restores it', (_name, revoke) => {
  const path = writeTempFile(`ann read ${READER}`);
  utimesSync(path, 1, 1);
  const tokens = new AdminTokens(path, () => {});
  const isValid = (): boolean => tokens.authenticate(`Bearer ${READER}`) !== null;
  expect(isValid()).toBe(true);
  revoke(path);
  expect(isValid()).toBe(false);
  rmSync(path, { recursive: true, force: true });
  writeTempFile(`ann read ${READER}`, path);
  utimesSync(path, 1, 1);
  expect(isValid()).toBe(true);
});

test.each([
  ['', 'the file contains no tokens'],
  ['ann change', 'line 1: invalid format: expected NAME read TOKEN or NAME change TOKEN'],
  [
    `\nann write ${READER}`,
    'line 2: invalid format: expected NAME read TOKEN or NAME change TOKEN',
  ],
  ['ann read short', 'line 1: the token is shorter than 16 characters'],
  [`${READER} read ann`, 'line 1: the token is shorter than 16 characters'],
  [`ann read ${READER}\nann read ${CHANGER}`, 'line 2: an earlier line has the same name'],
])('reports an invalid token file without revealing tokens: %j', (text, message) => {
  expect(parseTokens(text).errors).toEqual([message]);
});

test('explain --server takes a token and reports the errors of the admin port', async () => {
  const env = { ADMIN_TOKEN_FILE: writeTempFile(`eve read ${READER}\n`) };
  const { url } = await startAdminReplica({ files: FILES, env });
  const explain = (...args: string[]) =>
    runAdminCli({}, ['explain', '--server', new URL(url).host, ...args]);
  const token = ['--token-file', writeTempFile(READER)];
  expect(await explain('shop', 'user=ann')).toEqual([1, MISSING_TOKEN]);
  expect((await explain('shop', 'user=ann', ...token)).slice(0, 4)).toEqual([
    0,
    expect.stringMatching(/^no rejections recorded/),
    '',
    '1. user=ann',
  ]);
  expect(await explain('shpo', 'user=ann', ...token)).toEqual([
    1,
    expect.stringContaining("'shpo'"),
  ]);
});
