/**
 * Generates the reference pages, the JSON Schema for limits files, the dashboards, the Kubernetes alert rules and the
 * Helm template of Envoy's cluster settings.
 */
import { writeFileSync } from 'node:fs';
import { writeDashboards } from './dashboards/files.ts';
import { renderAdminApiPage } from './docs/admin-api-page.ts';
import { renderCliPage } from './docs/cli-page.ts';
import { buildLimitsSchema } from './docs/limits-schema.ts';
import { renderMetricsPage } from './docs/metrics-page.ts';
import { renderRedisErrorsPage } from './docs/redis-errors-page.ts';
import { renderSettingsPage } from './docs/settings-page.ts';
import { writeEnvoyClusterTemplate } from './envoy-cluster.ts';
import { writeRuleFiles } from './rule-files.ts';

const docs = new URL('../docs/', import.meta.url);
writeFileSync(new URL('reference/settings.md', docs), renderSettingsPage());
writeFileSync(new URL('reference/metrics.md', docs), renderMetricsPage());
writeFileSync(new URL('reference/cli.md', docs), renderCliPage());
writeFileSync(new URL('reference/redis-errors.md', docs), renderRedisErrorsPage());
writeFileSync(new URL('reference/admin-api.md', docs), renderAdminApiPage());
writeFileSync(
  new URL('../config/limits.schema.json', import.meta.url),
  `${JSON.stringify(buildLimitsSchema(), null, 2)}\n`,
);
writeDashboards(new URL('../', import.meta.url));
writeRuleFiles(new URL('../', import.meta.url));
writeEnvoyClusterTemplate(new URL('../', import.meta.url));
