/** Edits large limits in a service with a small heap. The proportions are those of 512 MiB, at about a quarter of the size. */
import { expect, test } from 'vitest';
import { startService } from '../../support/service.ts';

/** The guard lets live objects take 53 MiB of this. The first edit needs 49 MiB. */
const OLD_SPACE_MIB = 70;

function buildLimits(rules: number, first: number, domain = 'shop'): string {
  const lines = Array.from(
    { length: rules },
    (_, n) =>
      `  - { key: api_key, value: k${String(n).padStart(16, '0')}, rate_limit: { unit: year, requests_per_unit: ${n === 0 ? first : 100} } }`,
  );
  return `domain: ${domain}\ndescriptors:\n${lines.join('\n')}\n`;
}

test('an edit that fits the heap applies, and one that does not leaves the previous limits', async () => {
  await using service = await startService({
    files: { 'shop.yaml': buildLimits(12_000, 1) },
    env: { NODE_OPTIONS: `--max-old-space-size=${OLD_SPACE_MIB}`, LOG_LEVEL: 'info' },
  });
  const waitForLog = (text: string) => expect.poll(() => service.child.output).toContain(text);
  service.write('shop.yaml', buildLimits(12_000, 2));
  await expect.poll(() => service.child.output).toMatch(/version=2 |level=error/);
  expect(service.child.output.match(/level=error.*/g)).toBeNull();
  await waitForLog('2/year (was 1/year)');
  service.write('blog.yaml', buildLimits(22_000, 3, 'blog'));
  await waitForLog('do not fit in memory');
  expect(await service.get('metrics', '/metrics')).not.toContain('domain="blog"');
  service.write('blog.yaml', buildLimits(1, 4, 'blog'));
  await waitForLog('4/year (was no limit)');
});
