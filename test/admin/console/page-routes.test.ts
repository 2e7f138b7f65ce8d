import { expect, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';

test("serves the console's files under a strict policy, and no other source file", {
  tags: 'slow',
}, async () => {
  const { url } = await startAdminReplica({ files: {} });
  const get = async (path: string, method = 'GET') => {
    const response = await fetch(new URL(path, url), { method });
    const policy = response.headers.get('content-security-policy');
    return { status: response.status, policy, text: await response.text() };
  };
  for (const path of ['/', '/', '/page.js', '/page.css', '/icon.svg', '/runbooks.md']) {
    const policy = expect.stringMatching(/^default-src 'self';.*require-trusted-types-for/);
    expect(await get(path)).toMatchObject({ status: 200, policy });
  }
  const imports = (await get('/page.js')).text.match(/\/page\.js\?module=[^"]+/g) ?? [];
  expect(await Promise.all(imports.map(async (path) => (await get(path)).status))).toEqual([
    200, 200,
  ]);
  for (const id of ['src/main.ts', 'package.json', '../package.json', ''])
    expect((await get(`/page.js?module=${id}`)).status).toBe(404);
  expect((await get('/', 'POST')).status).toBe(405);
});
