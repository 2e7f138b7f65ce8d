/** Parses the claims about metrics from the tables in docs/reference/bypasses.md. */
import { readFileSync } from 'node:fs';

/** Labels are written as `name="value"`. */
export interface NamedMetric {
  readonly name: string;
  readonly labels: readonly string[];
}

export interface Claim extends NamedMetric {
  /** The original text, for failure messages. */
  readonly text: string;
  /** True if the claim sums over all replicas. */
  readonly isSum: boolean;
  readonly expectation: 'more' | 'same' | { readonly operator: string; readonly value: number };
}

export interface Row {
  /** The text of the first cell. */
  readonly way: string;
  /** Whether an over-limit request is allowed. */
  readonly passes: boolean;
  readonly claims: readonly Claim[];
  /** Whether the page's alert expression covers this row. */
  readonly isInAlert: boolean;
}

/** The guide has the alert expression, and the reference has the tables. */
export const PAGE = ['guides/security.md', 'reference/bypasses.md']
  .map((path) => readFileSync(new URL(`../../../../docs/${path}`, import.meta.url), 'utf8'))
  .join('\n');
const HEADING = '| Cause | Bound or mitigation | Signal |';

export function readRows(): Row[] {
  const tables = PAGE.split(`${HEADING}\n|---|---|---|\n`).slice(1);
  return tables.flatMap((table) => {
    const lines = table.slice(0, table.indexOf('\n\n') >>> 0).split('\n');
    return lines.filter((line) => line.startsWith('| ')).map(readRow);
  });
}

function readRow(line: string): Row {
  const [way = '', bounds = '', metrics = ''] = line.slice(2, -2).split(' | ');
  return {
    way,
    passes: !bounds.startsWith('No bypass'),
    claims: [...metrics.matchAll(/`([^`]+)`( stays)?/g)].map(([, text = '', stays]) =>
      readClaim(text, stays !== undefined),
    ),
    isInAlert: !metrics.endsWith('†'),
  };
}

function readClaim(text: string, stays: boolean): Claim {
  const [, left = '', operator, value] = text.match(/^(.*?)(?: (==|>) (\d+))?$/) ?? [];
  const isSum = left.startsWith('sum(');
  const metric = readMetric(isSum ? left.slice('sum('.length, -1) : left);
  const compared = operator === undefined ? null : { operator, value: Number(value) };
  return { ...metric, text, isSum, expectation: compared ?? (stays ? 'same' : 'more') };
}

function readMetric(text: string): NamedMetric {
  const [, name = '', labels = ''] = text.match(/^([^{]+)(?:\{(.*)\})?$/) ?? [];
  return { name, labels: labels === '' ? [] : labels.split(',') };
}

/** Returns the metrics in the page's alert expression. */
export function readAlert(): NamedMetric[] {
  const [, expression = ''] = PAGE.match(/```promql\n(.*?)```/s) ?? [];
  return [...expression.matchAll(/rate\((.+?)\[5m\]\)/g)].map(([, text = '']) => readMetric(text));
}
