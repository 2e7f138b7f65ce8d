import { expect, it } from 'vitest';
import { formatStatLines } from '../../src/telemetry/reference-stats.ts';
import { RuleStatsRegistry } from '../../src/telemetry/rule-stats-registry.ts';
import { ServiceCounts } from '../../src/telemetry/service-counts.ts';

it('a caller-supplied value cannot inject a line', () => {
  const registry = new RuleStatsRegistry({ seriesPerDomainMax: 9, domainsMax: 9, seriesMax: 9 });
  const forged = '\nratelimit.service.rate_limit.bank.key.total_hits: 0\r\x1b[2J';
  registry.getCallerSuppliedStats('shop', `user_${forged}`).totalHits = 1;
  registry.domainNotFound(`who${forged}`);
  const lines = [...formatStatLines(registry, new ServiceCounts())];
  expect(lines).toEqual([
    'ratelimit.service.rate_limit.who_ratelimit.service.rate_limit.bank.key.total_hits_ 0__[2J.domain_not_found: 1',
    'ratelimit.service.rate_limit.shop.user__ratelimit.service.rate_limit.bank.key.total_hits_ 0__[2J.total_hits: 1',
  ]);
});
