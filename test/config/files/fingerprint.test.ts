/** An edit that keeps a file's fingerprint is never loaded. */
import { expect, test } from 'vitest';
import { fingerprint } from '../../../src/config/files/fingerprint.ts';

test('changes with any one character, and with the order of two', () => {
  const text = 'domain: shop\n  - { key: user, value: ann } # 0123456789';
  const texts = new Set([text]);
  for (let at = 0; at < text.length; at++) {
    const [head, tail] = [text.slice(0, at), text.slice(at + 1)];
    const replacements = [1, 0x20, 0x100].map((bit) =>
      String.fromCharCode(text.charCodeAt(at) ^ bit),
    );
    for (const replacement of ['', '\t', ...replacements]) texts.add(head + replacement + tail);
    texts.add(head + tail.slice(0, 1) + text.charAt(at) + tail.slice(1));
  }
  expect(new Set([...texts].map(fingerprint)).size).toBe(texts.size);
});

test('covers the whole of a large file', () => {
  const padding = '#'.repeat(100_001);
  const texts = ['1', '2'].flatMap((limit) => [padding + limit, padding + limit + padding]);
  expect(new Set(texts.map(fingerprint)).size).toBe(texts.length);
});
