/** `weir check` and `weir diff` with limits in Kubernetes manifests. */
import { readFileSync } from 'node:fs';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { encodeAsPowerShell } from '../../config/support.ts';
import { weir, weirAsync } from '../run-weir.ts';

const MANIFEST = `---
apiVersion: v1
kind: ConfigMap
data:
  site.yaml: |
    domain: shop.example
    theme: dark
---
apiVersion: v1
kind: ConfigMap
data:
  shop.yaml: |
    domain: shop
    descriptors:
      - key: user
        rate_limit: { unit: day, requests_per_unit: 5 }
`;
const INVALID = MANIFEST.replace('day', 'eon');
const toJsonList = (text: string): string =>
  JSON.stringify({ apiVersion: 'v1', kind: 'List', items: parseAllDocuments(text) }, null, 1);

test.each([
  ['YAML', MANIFEST, 0, /^1 file, 1 rule: 0 errors, 0 warnings/],
  ['a JSON list', toJsonList(MANIFEST), 0, /^1 file, 1 rule: 0 errors, 0 warnings/],
  ['an error', INVALID, 1, /^DIR\/m:16:29 descriptors\[0\].rate_limit.unit/],
  ['an error and CRLF', INVALID.replaceAll('\n', '\r\n'), 1, /^DIR\/m:16:29 /],
  ['an error in a quoted string', toJsonList(INVALID), 1, /^DIR\/m:16:18 /],
  ['a duplicate rule', `${MANIFEST}      - key: user\n`, 1, /^DIR\/m:17:9 .*on line 15/],
  ['a duplicate domain', MANIFEST + MANIFEST, 1, /^DIR\/m:13:13 .*duplicate domain/],
  ['a misspelled key', MANIFEST.replace('descriptors', 'descriptor'), 1, /^DIR\/m:14:5 /],
  ['another file', `${MANIFEST}  notes: hello\n`, 0, /^DIR\/m:17:10 note: 'notes' was not checked/],
  [
    'an error in binaryData',
    `${MANIFEST}binaryData:\n  b: ${btoa('domain: b\ndescriptors: 5')}\n`,
    1,
    /^DIR\/m:18:6 descriptors/,
  ],
  [
    'binaryData in UTF-16',
    `${MANIFEST}binaryData:\n  b: ${encodeAsPowerShell('domain: b\ndescriptors: 5').toString('base64')}\n`,
    1,
    /^DIR\/m:18:6 descriptors/,
  ],
  [
    'binaryData that is not UTF-8',
    `${MANIFEST}binaryData:\n  b: ${btoa('domain: \xff')}\n`,
    0,
    /^DIR\/m:18:6 note: 'b' was not checked/,
  ],
  ['no limits', 'apiVersion: v1\nkind: Service\n', 1, /no ConfigMap with a limits file/],
  ['invalid syntax', `${MANIFEST}a: b: c\n`, 1, /^DIR\/m:17:\d+ invalid manifest/],
  ['a syntax error in a secret', `${MANIFEST}a: |SECRET\n`, 1, /^DIR\/m:17:5 (?!.*SECRET)/],
  ['deep nesting', `${MANIFEST}a:\n${'- '.repeat(20_000)}a\n- b`, 1, /nested too deeply/],
  ['a missing |', MANIFEST + MANIFEST.replaceAll(' |', ''), 1, /^DIR\/m:22:5 .*must be a string/],
  [
    'a missing ---',
    MANIFEST + INVALID.replaceAll('---', ''),
    1,
    /^DIR\/m:\d+:\d+ .*kind is repeated/,
  ],
])('checks a manifest with %s', (_, text, exitCode, firstLine) => {
  const { code, printed } = weir(['check', 'DIR/m'], { m: text });
  expect([code, printed[0]]).toEqual([exitCode, expect.stringMatching(firstLine)]);
});

test('a manifest in a limits directory is an error, as it is for the service', () => {
  expect(weir(['check', 'DIR'], { m: MANIFEST }).code).toBe(1);
});

test('diff compares manifests', () => {
  const diff = (b: string) => weir(['diff', 'DIR/a', 'DIR/b'], { a: MANIFEST, b });
  expect(diff(MANIFEST.replace('5', '6')).printed[0]).toContain('6/day (was 5/day)');
  expect(diff(INVALID).errors[0]).toMatch(/^DIR\/b:16:29 /);
});

test('standard input can hold both the limits and the Envoy configuration', async () => {
  const text = readFileSync('k8s/gateways/istio.yaml', 'utf8').replace(
    '- key: user',
    '- key: USER',
  );
  const line = text.split('\n').findIndex((own) => own.includes('USER')) + 1;
  const { printed } = await weirAsync(['check', '-', '--envoy', '-'], {
    openInput: () => Readable.from([Buffer.from(text)]),
  });
  expect(printed).toContainEqual(
    expect.stringContaining(`<stdin>:${line}:9 warning: no route sends 'USER=*'`),
  );
});
