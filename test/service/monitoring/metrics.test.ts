import { join } from 'node:path';
import { expect, test } from 'vitest';
import { createLimitsDirectory, encodeAsPowerShell, withLimit } from '../../config/support.ts';
import { startInProcessService } from '../../support/in-process-service.ts';

const MAPPING = `mappings:
  - match: ratelimit.service.rate_limit.*.*.total_hits
    name: renamed_hits
    labels:
      domain: $1
`;

test('applies a PROMETHEUS_MAPPER_YAML that PowerShell wrote', async () => {
  const directory = createLimitsDirectory({ mapping: encodeAsPowerShell(MAPPING) });
  await using service = await startInProcessService({
    files: { 'shop.yaml': withLimit('shop', 5) },
    env: { PROMETHEUS_MAPPER_YAML: join(directory, 'mapping') },
  });
  await service.check('shop', { k: 'v' });
  expect(await service.metric('renamed_hits{domain="shop"}')).toBe(1);
});
