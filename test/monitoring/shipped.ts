/** Reads the alert rules, dashboards and runbook links in monitoring/. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';

export const MONITORING = fileURLToPath(new URL('../../monitoring', import.meta.url));
const RUNBOOKS = fileURLToPath(new URL('../../docs/runbooks.md', import.meta.url));
const LINKS = /https:\/\/weir\.example\/docs\/runbooks\.md(?:#([\w-]*))?/g;

export interface Rule {
  readonly alert?: string;
  readonly record?: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
}

export interface Rules {
  readonly groups: readonly {
    readonly name: string;
    readonly interval?: string;
    readonly rules: readonly Rule[];
  }[];
}

export function readRules(): Rules {
  return parse(readFileSync(join(MONITORING, 'prometheus/weir.rules.yml'), 'utf8')) as Rules;
}

export function readAlerts(): (Rule & { readonly alert: string })[] {
  return readRules()
    .groups.flatMap(({ rules }) => rules)
    .flatMap((rule) => (rule.alert === undefined ? [] : [{ ...rule, alert: rule.alert }]));
}

/** The sections of docs/runbooks.md by anchor. A renamed section keeps its released anchor in an `<a id>` line. */
export function readRunbooks(): Map<string, string> {
  const text = readFileSync(RUNBOOKS, 'utf8');
  const headings = [...text.matchAll(/^(?:<a id="([\w-]+)"><\/a>\n)?## (.*)$/gm)];
  return new Map(
    headings.map(({ 1: id, 2: heading = '', index }, position) => {
      const plain = heading.toLowerCase().replaceAll(/[^\w\s-]/g, '');
      return [id ?? plain.replaceAll(' ', '-'), text.slice(index, headings[position + 1]?.index)];
    }),
  );
}

/** Returns the JSON text of each dashboard. */
export function readDashboards(): string[] {
  const folder = join(MONITORING, 'grafana/dashboards');
  return readdirSync(folder).map((file) => readFileSync(join(folder, file), 'utf8'));
}

/** Returns the distinct runbook anchors that each file in monitoring/ links to. */
export function listLinkedAnchors(): { readonly file: string; readonly anchor: string }[] {
  return readdirSync(MONITORING, { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && /\.(?:json|ya?ml|tmpl)$/.test(entry.name))
    .map((entry) => join(entry.parentPath, entry.name))
    .flatMap((file) => {
      const found = readFileSync(file, 'utf8').matchAll(LINKS);
      const anchors = new Set([...found].map(([, anchor]) => anchor).filter(isAnchor));
      return [...anchors].map((anchor) => ({ file, anchor }));
    });
}

function isAnchor(text: string | undefined): text is string {
  return text !== undefined && text !== '';
}
