/** The dashboard model: rows of panels, each with a question, queries and thresholds. */

/** A placeholder for the URL of docs/runbooks.md. Users replace it in the generated dashboards and alert rules. */
export const RUNBOOKS = 'https://weir.example/docs/runbooks.md';

/** Grafana unit IDs. */
export type Unit = 'none' | 'reqps' | 'ops' | 'percentunit' | 's' | 'ms' | 'bytes';

type Color = 'text' | 'green' | 'orange' | 'red' | 'blue' | 'yellow' | 'purple';

/** The color of values at or above `from`. In the first step, `from` is null: it has no lower bound. */
export interface Step {
  readonly from: number | null;
  readonly color: Color;
}

/**
 * `runbook` is an anchor in docs/runbooks.md, '' for the whole page, or null for no link. A panel that can turn red
 * needs a link.
 */
export interface Thresholds {
  readonly steps: readonly [Step, ...Step[]];
  readonly runbook: string | null;
}

/** For informational values without thresholds. */
export function neutral(runbook: string | null = null): Thresholds {
  return { steps: [{ from: null, color: 'blue' }], runbook };
}

/** For success ratios: green at or above `good`, orange at or above `fair`, otherwise red. */
export function highIsGood(good: number, fair: number, runbook: string): Thresholds {
  return {
    steps: [
      { from: null, color: 'red' },
      ...(fair < good ? [{ from: fair, color: 'orange' } as const] : []),
      { from: good, color: 'green' },
    ],
    runbook,
  };
}

/** For latencies and errors: red at or above `critical`, orange at or above `warning`, otherwise green. */
export function lowIsGood(warning: number, critical: number, runbook: string): Thresholds {
  return {
    steps: [
      { from: null, color: 'green' },
      ...(warning < critical ? [{ from: warning, color: 'orange' } as const] : []),
      { from: critical, color: 'red' },
    ],
    runbook,
  };
}

/** For a count that must be exactly 1. */
export function oneIsGood(runbook: string): Thresholds {
  return {
    steps: [
      { from: null, color: 'red' },
      { from: 1, color: 'green' },
      { from: 2, color: 'red' },
    ],
    runbook,
  };
}

/** A value that is shown as a word on a colored background. */
export interface State {
  readonly value: number;
  readonly text: string;
  readonly color: Color;
}

export interface Query {
  readonly expr: string;
  /** The series name, with labels as `{{label}}`. */
  readonly legend: string;
  /** Fixes the color of a series whose legend has no labels. */
  readonly color?: Color | undefined;
}

/** For errors and drops, whose series exist only while they happen. Without replicas, the panel still says "No data". */
export function addZeroLine(queries: readonly Query[]): Query[] {
  const any = queries.map(({ expr }) => expr).join(' or ');
  const expr = `0 * group(weir_build_info{job=~"$job"}) unless on () (${any})`;
  return [...queries, { expr, legend: 'none', color: 'green' }];
}

interface BasePanel {
  readonly title: string;
  /** The question that the panel answers. Grafana shows it as the description. */
  readonly question: string;
  /** In grid columns. A row is 24 columns wide. */
  readonly width: number;
  readonly height: number;
  readonly unit: Unit;
  readonly thresholds: Thresholds;
  /** Grafana chooses the precision by default. */
  readonly decimals?: number;
  readonly min?: number;
  readonly max?: number;
}

/** A single value from an instant query, so that stale data never looks current. */
export interface StatPanel extends BasePanel {
  readonly kind: 'stat';
  readonly expr: string;
  readonly states?: readonly State[];
  /** Shows the value larger than all others. */
  readonly isHeadline?: true;
}

export interface BarGaugePanel extends BasePanel {
  readonly kind: 'bargauge';
  readonly query: Query;
}

export interface TimeSeriesPanel extends BasePanel {
  readonly kind: 'timeseries';
  readonly queries: readonly Query[];
  readonly isStacked?: true;
  readonly isLogarithmic?: true;
}

interface BaseColumn {
  /** The heading. */
  readonly name: string;
  /** In pixels. The columns without a width share the rest. */
  readonly width?: number;
  /** Hides a label that only joins the queries, or the value of a query that only provides labels. */
  readonly isHidden?: true;
}

export interface LabelColumn extends BaseColumn {
  readonly label: string;
  /** Wraps the text, and lets users open it and copy it. */
  readonly isLong?: true;
}

export interface ValueColumn extends BaseColumn {
  readonly expr: string;
  readonly unit: Unit;
  readonly decimals?: number;
  /** Colors the text. */
  readonly thresholds?: Thresholds;
  readonly states?: readonly State[];
}

/** Query results with equal labels are merged into one row. Every label needs a column. */
export interface TablePanel extends BasePanel {
  readonly kind: 'table';
  readonly columns: readonly (LabelColumn | ValueColumn)[];
  /** The name of the column to sort by, in descending order. */
  readonly sortedBy?: string;
}

export type Panel = StatPanel | BarGaugePanel | TimeSeriesPanel | TablePanel;

export interface Row {
  readonly title: string;
  readonly isCollapsed?: true;
  readonly panels: readonly Panel[];
}

export type Variable = 'job' | 'domain' | 'instance';

export interface Dashboard {
  /** Part of the dashboard URL, so it must never change. */
  readonly uid: string;
  readonly title: string;
  readonly variables: readonly Variable[];
  readonly rows: readonly Row[];
}
