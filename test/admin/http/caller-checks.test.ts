/** Which callers the HTTP ports accept: by source address, proxy headers, Host header and token. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { isHostAllowed } from '../../../src/admin/http/caller-checks.ts';
import { AdminService } from '../../../src/gen/weir/admin/v1/admin_pb.ts';
import { readSettings } from '../../../src/settings/read-settings.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { formatHead, parseStatus, sendRaw } from '../../support/clients/raw-http.ts';
import { freePort } from '../../support/free-ports.ts';
import { requireLoopback } from '../../support/runner/loopback.ts';

const FILES = { 'shop.yaml': 'domain: shop\ndescriptors: []\n' };

test('only direct requests from 127.0.0.1 are local', async () => {
  await requireLoopback('127.0.0.6');
  const http = await freePort();
  const env = { JSON_ENDPOINT: 'loopback', PORT: String(http) };
  const admin = new URL(`${(await startAdminReplica({ files: FILES, env })).url}ListOverrides`);
  const targets = [
    [http, '/json', '{"domain":"shop","descriptors":[{"entries":[{"key":"a","value":"b"}]}]}'],
    [Number(admin.port), admin.pathname, '{}'],
  ] as const;
  for (const [port, path, body] of targets) {
    const post = (headers: Record<string, string>, localAddress = '127.0.0.1'): Promise<string> => {
      const all = { 'content-type': 'application/json', 'content-length': body.length, ...headers };
      return sendRaw(port, formatHead(`POST ${path}`, all) + body, { localAddress });
    };
    expect(parseStatus(await post({}))).toBe(200);
    expect(await post({}, '127.0.0.6')).toMatch(/^HTTP\/1.1 403 .*it comes from 127\.0\.0\.6/s);
    for (const name of ['X-Forwarded-For', 'X-Forwarded-Proto', 'Forwarded', 'X-Real-IP', 'Via']) {
      const response = await post({ [name]: '127.0.0.1' });
      expect(parseStatus(response)).toBe(403);
      expect(response).toContain(`its ${name.toLowerCase()} header`);
    }
  }
});

test.each([
  ['accepts refunds and limits by default', {}, 200],
  [
    'forbids refunds and limits with JSON_REFUNDS_AND_LIMITS=false',
    { JSON_REFUNDS_AND_LIMITS: 'false' },
    403,
  ],
])('/json %s', async (_name, env, status) => {
  const port = await freePort();
  await startAdminReplica({ files: FILES, env: { ...env, PORT: String(port) } });
  const post = async (fields: object): Promise<number> => {
    const descriptors = [{ entries: [{ key: 'a', value: 'b' }], ...fields }];
    const body = JSON.stringify({ domain: 'shop', descriptors });
    return (await fetch(`http://127.0.0.1:${port}/json`, { method: 'POST', body })).status;
  };
  expect(await post({})).toBe(200);
  expect(await post({ isNegativeHits: true })).toBe(status);
  expect(await post({ limit: { requestsPerUnit: 10, unit: 'DAY' } })).toBe(status);
});

test('every method needs a token, and a read-only token cannot call one that changes state', async () => {
  const token = 'r'.repeat(16);
  const directory = createLimitsDirectory({ tokens: `eve read ${token}` });
  const env = { ADMIN_TOKEN_FILE: join(directory, 'tokens') };
  const { url } = await startAdminReplica({ files: FILES, env });
  const denied: string[] = [];
  for (const { name } of AdminService.methods) {
    // The body is malformed, so an authorized call ends with 400 and does no work.
    const post = async (headers: Record<string, string>) => {
      const all = {
        'content-type': 'application/json',
        'x-forwarded-for': '192.0.2.1',
        ...headers,
      };
      const response = await fetch(url + name, { method: 'POST', headers: all, body: '{' });
      const { code } = (await response.json()) as { code: string };
      return [response.status, code, response.headers.get('www-authenticate')];
    };
    const unauthenticated = [401, 'unauthenticated', 'Bearer realm="weir"'];
    expect(await post({})).toEqual(unauthenticated);
    expect(await post({ authorization: 'Bearer wrong' })).toEqual(unauthenticated);
    const [status, code] = await post({ authorization: `Bearer ${token}` });
    if (status === 403 && code === 'permission_denied') denied.push(name);
    else expect(status).toBe(400);
  }
  expect(denied).toEqual(['SetOverride', 'ClearOverrides', 'CreditCounters']);
});

test.each([
  ['localhost:6070', true],
  ['10.1.2.3:6070', true],
  ['[fd00::1]:6070', true],
  ['WEIR:6070', true],
  ['weir.prod.svc.cluster.local.', true],
  [undefined, true],
  ['', false],
  ['other.example', false],
  ['weir.other.example', false],
  ['10.1.2.3.other.example', false],
  ['localhost.other.example', false],
  ['xsvc.cluster.local', false],
  ['weir:80@other.example', false],
])('Host %j is allowed by weir,*.svc.cluster.local: %s', (host, isAllowed) => {
  expect(isHostAllowed(host, ['weir', '*.svc.cluster.local'])).toBe(isAllowed);
});

test.each([
  [{}, 200],
  [{ DEBUG_ALLOWED_HOSTS: 'Weir, *.svc' }, 403],
])('with %j the debug port responds to an unlisted host with %i', async (setting, status) => {
  const port = await freePort();
  await startAdminReplica({ files: FILES, env: { ...setting, DEBUG_PORT: String(port) } });
  for (const path of ['/', '/rlconfig', '/metrics']) {
    const get = async (host: string): Promise<number> =>
      parseStatus(await sendRaw(port, formatHead(`GET ${path}`, { host })));
    const statuses = await Promise.all(['other.example', 'weir:6070', '10.1.2.3:6070'].map(get));
    expect(statuses).toEqual([status, 200, 200]);
  }
});

test.each(['weir:6070', 'http://weir', '*', 'weir,'])(
  'DEBUG_ALLOWED_HOSTS=%s is invalid',
  (value) => {
    expect(readSettings({ DEBUG_ALLOWED_HOSTS: value })).toMatchObject({
      problems: [expect.stringContaining('DEBUG_ALLOWED_HOSTS has an invalid host name')],
    });
  },
);
