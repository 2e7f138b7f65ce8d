/** Converts Weir's Grafana dashboards to Perses for rendering. Supports only the features that they use. */

interface Threshold {
  readonly color: string;
  readonly value: number | null;
}
interface Mapping {
  readonly type: string;
  readonly options: Readonly<Record<string, { readonly text: string; readonly color: string }>>;
}
interface FieldOptions {
  readonly mappings?: readonly Mapping[];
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
  readonly options?: {
    readonly text?: { readonly valueSize: number };
    readonly sortBy?: readonly { readonly displayName: string }[];
  };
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

function toFormat({ unit = 'none', decimals }: FieldOptions): object {
  return {
    unit: UNITS[unit] ?? 'decimal',
    ...(decimals === undefined ? {} : { decimalPlaces: decimals }),
  };
}

function listStates({ mappings = [] }: FieldOptions) {
  const { options = {} } = mappings.find(({ type }) => type === 'value') ?? {};
  return Object.entries(options).map(([value, { text, color }]) => ({
    value: Number(value),
    text,
    color: COLORS[color],
  }));
}

function toThresholds({ thresholds }: FieldOptions): object {
  const [first, ...steps] = thresholds?.steps ?? [];
  return {
    mode: 'absolute',
    defaultColor: COLORS[first?.color ?? 'blue'],
    steps: steps.map(({ value, color }) => ({ value, color: COLORS[color] })),
  };
}

/** Returns the chart kind and spec. Perses has no bar gauge. */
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
        valueFontSize: panel.options?.text?.valueSize,
        mappings: listStates(options).map(({ value, text, color }) => ({
          kind: 'Value',
          spec: { value: String(value), result: { value: text, color } },
        })),
      },
    ];
  }
  if (panel.type === 'table') return ['Table', toTable(panel)];
  const hasThresholds = (options.thresholds?.steps.length ?? 0) > 1;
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
        // Like Grafana. By default, Perses derives a color from the name, and similar names get similar colors.
        palette: { mode: 'categorical' },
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

/** Perses styles cells by their value in any column, so a column of states is shifted to values that no other has. */
const STATE_OFFSET = 1e15;
/** At the page width of draw.mjs. */
const GRID_COLUMN_PIXELS = 56;

function listColumns({ transformations = [], targets = [], fieldConfig }: GrafanaPanel) {
  const organized = transformations.find(({ id }) => id === 'organize')?.options ?? {};
  const { renameByName = {}, excludeByName = {} } = organized;
  const renames = Object.entries(renameByName).filter(([field]) => field !== 'Value');
  return renames.map(([field, header]) => {
    const own = fieldConfig?.overrides.find(({ matcher }) => matcher.options === header);
    const options = Object.fromEntries((own?.properties ?? []).map(({ id, value }) => [id, value]));
    const query = targets.findIndex(({ refId }) => field === `Value #${refId}`);
    return { field, header, query, options, hide: excludeByName[field] === true };
  });
}

function listQueries(panel: GrafanaPanel): NonNullable<GrafanaPanel['targets']> {
  const shifted = listColumns(panel).filter(({ options }) => listStates(options).length > 0);
  return (panel.targets ?? []).map((target, index) =>
    shifted.some(({ query }) => query === index)
      ? { ...target, expr: `(${target.expr}) + ${STATE_OFFSET}` }
      : target,
  );
}

function toTable(panel: GrafanaPanel): object {
  const { targets = [] } = panel;
  const columns = listColumns(panel);
  // Grafana joins rows on shared labels implicitly. Perses needs them listed, and each query's first `by` has them.
  const isInAll = (label: string): boolean =>
    targets.every(({ expr }) => /by \(([^)]*)/.exec(expr)?.[1]?.split(', ').includes(label));
  const toValueName = (query: number): string =>
    targets.length === 1 ? 'value' : `value #${query + 1}`;
  // Grafana divides the remaining width among the columns without one.
  const widths = columns.filter(({ hide }) => !hide).map(({ options }) => options['custom.width']);
  const fixed = widths.filter((width) => typeof width === 'number');
  const remaining =
    panel.gridPos.w * GRID_COLUMN_PIXELS - fixed.reduce((sum, width) => sum + width, 0);
  return {
    density: 'compact',
    transforms: [
      { kind: 'MergeSeries', spec: {} },
      {
        kind: 'JoinByColumnValue',
        spec: { columns: columns.map(({ field }) => field).filter(isInAll) },
      },
    ],
    columnSettings: [
      { name: 'timestamp', hide: true },
      ...columns.map(({ field, header, query, options, hide }) => ({
        name: query === -1 ? field : toValueName(query),
        header,
        hide,
        width: options['custom.width'] ?? Math.floor(remaining / (widths.length - fixed.length)),
        align: options['custom.align'],
        format: toFormat(options),
        ...(header === panel.options?.sortBy?.[0]?.displayName && {
          enableSorting: true,
          sort: 'desc',
        }),
      })),
    ],
    cellSettings: columns
      .flatMap(({ options }) => listStates(options))
      .map(({ value, text, color }) => ({
        condition: { kind: 'Value', spec: { value: String(value + STATE_OFFSET) } },
        text,
        textColor: '#ffffff',
        backgroundColor: color,
      })),
  };
}

function toPanel(panel: GrafanaPanel): object {
  const [kind, spec] = toChart(panel);
  return {
    kind: 'Panel',
    spec: {
      display: { name: panel.title },
      plugin: { kind, spec },
      queries: listQueries(panel).map(({ expr, legendFormat }) => ({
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
            y: panel.gridPos.y - row.gridPos.y - 1,
            height: panel.gridPos.h,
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
