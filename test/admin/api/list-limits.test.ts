/** ListLimits, and `weir diff` against a running replica. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createContextValues } from '@connectrpc/connect';
import { expect, test } from 'vitest';
import { createLimitsService } from '../../../src/admin/api/limits-service.ts';
import { RateLimitUnit } from '../../../src/gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { buildLimitsFile, createLimitsDirectory } from '../../config/support.ts';
import { startControlPlane } from '../../config/xds/control-plane.ts';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { callMethod } from './call-method.ts';

interface Page {
  readonly files: readonly { domain: string; name: string; text: string }[];
  readonly nextPageToken: string;
  readonly message?: string;
}

async function fetchPage(url: string, pageToken = ''): Promise<Page> {
  return (await callMethod(url, 'ListLimits', { pageToken })).body as Page;
}

test('lists the active files in full, and rejects a page token from before a reload', {
  tags: 'slow',
}, async () => {
  // Most page boundaries would fall inside a multibyte character.
  const long = `# ${'€'.repeat(200_000)}\n${buildLimitsFile('long', 'user')}`;
  const files = {
    'a.yaml': buildLimitsFile('shop', 'user'),
    'b.yaml': buildLimitsFile('shop', 'path'),
  };
  const env = { MERGE_DOMAIN_CONFIG: 'true' };
  const { url, directory, weir, explain } = await startAdminReplica({
    files: { ...files, 'long.yaml': long },
    env,
  });
  writeFileSync(join(directory, 'b.yaml'), 'domain: [');
  const texts = new Map<string, string>();
  let token = '';
  let pages = 0;
  do {
    const page = await fetchPage(url, token);
    for (const { domain, name, text } of page.files) {
      const key = `${domain} ${name.replace(`${directory}/`, '')}`;
      texts.set(key, (texts.get(key) ?? '') + text);
    }
    token = page.nextPageToken;
    pages += 1;
  } while (token !== '');
  expect(pages).toBeGreaterThan(3);
  expect([...texts]).toEqual([
    ['long long.yaml', long],
    ['shop a.yaml', files['a.yaml']],
    ['shop b.yaml', files['b.yaml']],
  ]);

  const identicalDirectory = createLimitsDirectory({ ...files, 'long.yaml': long });
  expect(await weir('diff', identicalDirectory, '--merge-domains')).toEqual([
    0,
    'No changes: 3 unchanged',
  ]);

  const { nextPageToken } = await fetchPage(url);
  rmSync(join(directory, 'a.yaml'));
  await expect.poll(() => explain('user=ann')).toContain('no limit');
  expect((await fetchPage(url, nextPageToken)).message).toBe(
    'the limits changed between pages: restart from the first page',
  );
  expect((await fetchPage(url, 'x')).message).toBe(
    'pageToken: invalid token; use nextPageToken of the previous response',
  );
});

test('never returns an empty chunk at the end of a page', () => {
  const text = (length: number) => Buffer.from('x'.repeat(length));
  for (let length = 130_060; length < 130_080; length += 1) {
    const texts = [
      { domain: 'a', file: 'a', fingerprint: '', text: text(length) },
      { domain: 'b', file: 'b', fingerprint: '', text: Buffer.from('€') },
    ];
    const { listLimits } = createLimitsService({ ruleSource: { current: null, texts } });
    const { files } = listLimits(
      { pageToken: '' } as never,
      { values: createContextValues() } as never,
    ) as Page;
    expect(files.map((file) => file.text)).not.toContain('');
  }
});

test('diffs limits from xDS against a directory', { tags: 'slow' }, async () => {
  const server = await startControlPlane();
  const limit = { unit: RateLimitUnit.HOUR, requestsPerUnit: 5, name: 'each' };
  server.set([
    {
      name: 'shop',
      domain: 'shop',
      descriptors: [
        { key: 'user', rateLimit: limit, shadowMode: true },
        { key: 'tenant', value: '*', descriptors: [{ key: 'path', rateLimit: limit }] },
        { key: 'free', rateLimit: { unlimited: true } },
      ],
    },
  ]);
  const { weir, explain } = await startAdminReplica({
    files: {},
    env: {
      CONFIG_TYPE: 'GRPC_XDS_SOTW',
      CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${server.port}`,
      CONFIG_GRPC_XDS_NODE_ID: 'weir',
    },
  });
  await expect.poll(() => explain('user=ann')).toContain('5 per hour');
  const folder = createLimitsDirectory({
    'shop.yaml': `domain: shop
descriptors:
  - { key: user, shadow_mode: true, rate_limit: { unit: hour, requests_per_unit: 5 } }
  - { key: tenant, value: '*', descriptors: [{ key: path, rate_limit: { unit: hour, requests_per_unit: 6 } }] }
`,
  });
  expect(await weir('diff', folder, '--for', '0')).toEqual([
    0,
    "! shop tenant=*,path: 6/hour (was 5/hour), 1.2 times higher. Counters carry over. Also changed: name. Customer limits and overrides that name 'each' no longer apply",
    "! shop user: still 5/hour in shadow mode, but name changed. Customer limits and overrides that name 'each' no longer apply",
    '- shop free: unlimited (now no limit)',
    '0 new, 2 changed, 1 removed, 0 unchanged',
  ]);
});
