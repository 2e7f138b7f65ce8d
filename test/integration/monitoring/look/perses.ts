/** Converts Weir's Grafana dashboards to Perses for rendering. Supports only the features that they use. */

interface Threshold {
  readonly color: string;
  readonly value: number | null;
}
interface FieldOptions {
  readonly unit?: string;
  readonly decimals?: number;
  readonly min?: number;
  readonly max?: number;
  readonly thresholds?: { readonly steps: readonly Threshold[] };
  readonly custom?: { readonly stacking?: object; readonly scaleDistribution?: object };
}
interface GrafanaPanel {
  readonly id?: number;
  readonly type: string;
  readonly title: string;
  readonly description?: string;
  readonly gridPos: {
    readonly x: number;
    readonly y: number;
    readonly w: number;
    readonly h: number;
  };
  readonly panels?: readonly GrafanaPanel[];
  readonly targets?: readonly {
    readonly refId: string;
    readonly expr: string;
    readonly legendFormat?: string;
  }[];
  readonly fieldConfig?: {
    readonly defaults: FieldOptions;
    readonly overrides: readonly {
      readonly matcher: { readonly options: string };
      readonly properties: readonly { readonly id: string; readonly value: unknown }[];
    }[];
  };
  readonly transformations?: readonly {
    readonly id: string;
    readonly options: {
      readonly excludeByName?: Readonly<Record<string, boolean>>;
      readonly renameByName?: Readonly<Record<string, string>>;
      readonly indexByName?: Readonly<Record<string, number>>;
    };
  }[];
}
interface GrafanaVariable {
  readonly name: string;
  readonly label: string;
  readonly type: string;
  readonly query: string;
  readonly allValue?: string;
}
export interface GrafanaDashboard {
  readonly uid: string;
  readonly title: string;
  readonly panels: readonly GrafanaPanel[];
  readonly templating: {
    readonly list: readonly GrafanaVariable[];
  };
}

const UNITS: Readonly<Record<string, string>> = {
  reqps: 'requests/sec',
  ops: 'ops/sec',
  percentunit: 'percent-decimal',
  s: 'seconds',
  ms: 'milliseconds',
  bytes: 'bytes',
};
const COLORS: Readonly<Record<string, string>> = {
  green: '#3d9950',
  orange: '#e08a1e',
  red: '#cf3434',
  blue: '#3572b8',
  yellow: '#d4b70f',
  purple: '#8f4bb8',
};

/** Returns undefined for a value that is shown unformatted. */
function toFormat({ unit = 'none', decimals }: FieldOptions): object | undefined {
  if (unit === 'hex') return undefined;
  return {
    unit: UNITS[unit] ?? 'decimal',
    ...(decimals === undefined ? {} : { decimalPlaces: decimals }),
  };
}

function toThresholds({ thresholds }: FieldOptions): object {
  const [first, ...steps] = thresholds?.steps ?? [];
  return {
    mode: 'absolute',
    defaultColor: COLORS[first?.color ?? 'blue'],
    steps: steps.map(({ value, color }) => ({ value, color: COLORS[color] })),
  };
}

/** Returns the chart kind and spec. Perses has no bar gauge or state timeline. */
function toChart(panel: GrafanaPanel): readonly [string, object] {
  const options = panel.fieldConfig?.defaults ?? {};
  const format = toFormat(options);
  const thresholds = toThresholds(options);
  if (panel.type === 'stat' || panel.type === 'bargauge') {
    return [
      'StatChart',
      {
        calculation: 'last-number',
        format,
        thresholds,
      },
    ];
  }
  if (panel.type === 'table') return ['Table', toTable(panel)];
  const hasThresholds = panel.type === 'timeseries' && (options.thresholds?.steps.length ?? 0) > 1;
  return [
    'TimeSeriesChart',
    {
      legend: { mode: 'list', position: 'bottom' },
      yAxis: {
        format,
        min: options.min,
        max: options.max,
        ...(options.custom?.scaleDistribution ? { logBase: 10 } : {}),
      },
      visual: {
        areaOpacity: 0.1,
        lineWidth: 1.5,
        ...(options.custom?.stacking ? { stack: 'all' } : {}),
      },
      querySettings: (panel.targets ?? []).flatMap(({ legendFormat = '' }, queryIndex) => {
        const color = findOverride(panel.fieldConfig, legendFormat, 'color') as
          | { fixedColor: string }
          | undefined;
        return color
          ? [{ queryIndex, colorMode: 'fixed', colorValue: COLORS[color.fixedColor] }]
          : [];
      }),
      ...(hasThresholds ? { thresholds } : {}),
    },
  ];
}

function findOverride(config: GrafanaPanel['fieldConfig'], name: string, id: string): unknown {
  const own = config?.overrides.find(({ matcher }) => matcher.options === name);
  return own?.properties.find((property) => property.id === id)?.value;
}

function toTable({ transformations = [], targets = [], fieldConfig }: GrafanaPanel): object {
  const organized = transformations.find(({ id }) => id === 'organize')?.options ?? {};
  const { renameByName = {}, indexByName = {}, excludeByName = {} } = organized;
  const labels = Object.keys(indexByName).filter((name) => !name.startsWith('Value'));
  const columns = targets.map(({ refId }, index) => {
    const field = targets.length === 1 ? 'Value' : `Value #${refId}`;
    const header = renameByName[field] as string;
    const own = fieldConfig?.overrides.find(({ matcher }) => matcher.options === header);
    const options = Object.fromEntries((own?.properties ?? []).map(({ id, value }) => [id, value]));
    const hide = excludeByName[field] === true;
    return {
      name: targets.length === 1 ? 'value' : `value #${index + 1}`,
      header,
      hide,
      width: 120,
      format: toFormat(options),
    };
  });
  // Grafana joins rows on shared labels implicitly. Perses needs them listed.
  const isInAll = (label: string): boolean =>
    targets.every(({ expr }) => new RegExp(`by \\([^)]*\\b${label}\\b`).test(expr));
  return {
    density: 'compact',
    transforms: [
      { kind: 'MergeSeries', spec: {} },
      { kind: 'JoinByColumnValue', spec: { columns: labels.filter(isInAll) } },
    ],
    columnSettings: [
      { name: 'timestamp', hide: true },
      ...labels.map((name) => ({ name, width: findOverride(fieldConfig, name, 'custom.width') })),
      ...columns,
    ],
  };
}

function toPanel(panel: GrafanaPanel): object {
  const [kind, spec] = toChart(panel);
  return {
    kind: 'Panel',
    spec: {
      display: { name: panel.title },
      plugin: { kind, spec },
      queries: (panel.targets ?? []).map(({ expr, legendFormat }) => ({
        kind: 'TimeSeriesQuery',
        spec: {
          plugin: {
            kind: 'PrometheusTimeSeriesQuery',
            // The fixture is scraped more often than the subqueries assume.
            spec: { query: expr.replaceAll(':15s]', ':]'), seriesNameFormat: legendFormat },
          },
        },
      })),
    },
  };
}

/** Groups panels by row. An open row's panels follow it, and a collapsed row contains them. */
function groupByRow(
  panels: readonly GrafanaPanel[],
): { row: GrafanaPanel; panels: GrafanaPanel[] }[] {
  const rows: { row: GrafanaPanel; panels: GrafanaPanel[] }[] = [];
  for (const panel of panels) {
    if (panel.type === 'row') rows.push({ row: panel, panels: [...(panel.panels ?? [])] });
    else rows.at(-1)?.panels.push(panel);
  }
  return rows;
}

const toPanelRef = ({ id }: GrafanaPanel): string => `panel${id}`;

/**
 * Perses clips a legend after one line unless the chart is at least 300 px high, which takes 10 grid rows. This factor
 * stretches the dashboards' 8-row charts to that height.
 */
const ROW_SCALE = 1.25;

function scaleRows(top: number, height: number): { y: number; height: number } {
  const y = Math.round(top * ROW_SCALE);
  return { y, height: Math.round((top + height) * ROW_SCALE) - y };
}

/** Expands all rows. `duration` is the time range, such as `15m`. */
export function toPerses(board: GrafanaDashboard, duration: string): object {
  const rows = groupByRow(board.panels);
  const panels = rows.flatMap((row) => row.panels);
  return {
    kind: 'Dashboard',
    metadata: { name: board.uid, project: 'weir' },
    spec: {
      display: { name: board.title },
      duration,
      refreshInterval: '0s',
      panels: Object.fromEntries(panels.map((panel) => [toPanelRef(panel), toPanel(panel)])),
      layouts: rows.map(({ row, panels: own }) => ({
        kind: 'Grid',
        spec: {
          display: { title: row.title, collapse: { open: true } },
          items: own.map((panel) => ({
            x: panel.gridPos.x,
            width: panel.gridPos.w,
            ...scaleRows(panel.gridPos.y - row.gridPos.y - 1, panel.gridPos.h),
            content: { $ref: `#/spec/panels/${toPanelRef(panel)}` },
          })),
        },
      })),
      variables: board.templating.list.filter(({ type }) => type === 'query').map(toVariable),
    },
  };
}

function toVariable({ name, label, query, allValue }: GrafanaVariable): object {
  const [, selector, labelName] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
  if (selector === undefined)
    throw new Error(`unsupported variable query, expected label_values(): ${query}`);
  return {
    kind: 'ListVariable',
    spec: {
      name,
      display: { name: label },
      allowAllValue: true,
      allowMultiple: true,
      ...(allValue === undefined ? {} : { customAllValue: allValue }),
      defaultValue: ['$__all'],
      plugin: {
        kind: 'PrometheusLabelValuesVariable',
        spec: { labelName, matchers: [selector] },
      },
    },
  };
}
