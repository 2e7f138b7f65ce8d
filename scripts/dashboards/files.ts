/** Writes the dashboards where Grafana's provisioning, kustomize and the chart find them. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { renderDashboard } from './grafana.ts';
import { INTERNALS } from './internals.ts';
import { LIMITS } from './limits.ts';
import { OVERVIEW } from './overview.ts';

/** A Helm chart can read only its own files, so it gets a copy. */
const FOLDERS = ['monitoring/grafana/dashboards/', 'k8s/chart/dashboards/'];

/** Writes all dashboards under `root`. */
export function writeDashboards(root: URL): void {
  for (const folder of FOLDERS) {
    mkdirSync(new URL(folder, root), { recursive: true });
    for (const dashboard of [OVERVIEW, LIMITS, INTERNALS]) {
      writeFileSync(new URL(`${folder}${dashboard.uid}.json`, root), renderDashboard(dashboard));
    }
  }
}
