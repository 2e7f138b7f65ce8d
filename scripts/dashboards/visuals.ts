/** The Grafana visualization for each kind of panel. */

import { PanelBuilder as BarGaugeBuilder } from '@grafana/grafana-foundation-sdk/bargauge';
import * as common from '@grafana/grafana-foundation-sdk/common';
import {
  FieldColorBuilder,
  FieldColorModeId,
  MappingType,
  SpecialValueMatch,
  ThresholdsConfigBuilder,
  ThresholdsMode,
  type ValueMapping,
} from '@grafana/grafana-foundation-sdk/dashboard';
import { DataqueryBuilder, PromQueryFormat } from '@grafana/grafana-foundation-sdk/prometheus';
import { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat';
import { PanelBuilder as TableBuilder } from '@grafana/grafana-foundation-sdk/table';
import { PanelBuilder as TimeSeriesBuilder } from '@grafana/grafana-foundation-sdk/timeseries';
import type {
  BarGaugePanel,
  LabelColumn,
  Panel,
  Query,
  State,
  StatPanel,
  Step,
  TablePanel,
  Thresholds,
  TimeSeriesPanel,
  ValueColumn,
} from './panel.ts';
import { RUNBOOKS } from './panel.ts';

export type VisualBuilder = BarGaugeBuilder | StatBuilder | TimeSeriesBuilder | TableBuilder;

/** Builds the queries and options that are specific to the panel's kind. */
export function buildVisual(panel: Panel): VisualBuilder {
  switch (panel.kind) {
    case 'stat':
      return buildStat(panel);
    case 'bargauge':
      return buildBarGauge(panel);
    case 'timeseries':
      return buildTimeSeries(panel);
    case 'table':
      return buildTable(panel);
  }
}

export function buildThresholds({ steps }: Thresholds): ThresholdsConfigBuilder {
  return new ThresholdsConfigBuilder()
    .mode(ThresholdsMode.Absolute)
    .steps(steps.map(toThresholdStep));
}

/** Without this mapping, "No data" takes the color of the lowest threshold step, such as green or red. */
const NO_VALUE_MAPPING: ValueMapping = {
  type: MappingType.SpecialValue,
  options: {
    match: SpecialValueMatch.NullAndNan,
    result: { text: 'No data', color: 'text', index: 0 },
  },
};
/** Keeps the highest threshold line below the top edge of its chart. */
const THRESHOLD_HEADROOM = 1.1;
/** Without a maximum, Grafana extends the axis of an all-zero series to 10000%. */
const PERCENT_SOFT_MAX = 0.01;

/** In pixels. Grafana would fit each value to its panel, which makes the shortest number the largest. */
const HEADLINE_SIZE = 32;
const VALUE_SIZE = 22;

const buildTextSize = (pixels: number) =>
  new common.VizTextDisplayOptionsBuilder().valueSize(pixels);
const toThresholdStep = ({ from, color }: Step) => ({ value: from, color });
const reduceToLast = () => new common.ReduceDataOptionsBuilder().calcs(['last']);
const colorByThresholds = () => new FieldColorBuilder().mode(FieldColorModeId.Thresholds);
/** Grafana identifies the queries of a panel by the letters A, B, C and so on. */
const refId = (index: number): string => String.fromCharCode(65 + index);

const buildRangeQuery = ({ expr, legend }: Query, index = 0): DataqueryBuilder =>
  new DataqueryBuilder().refId(refId(index)).expr(expr).legendFormat(legend).range();
const buildInstantQuery = ({ expr, legend }: Query): DataqueryBuilder =>
  new DataqueryBuilder().refId('A').expr(expr).legendFormat(legend).instant();

function mapStates(states: readonly State[]): ValueMapping {
  const entries = states.map(({ value, text, color }, index) => [value, { text, color, index }]);
  return { type: MappingType.ValueToText, options: Object.fromEntries(entries) };
}

function buildStat({ expr, states, isHeadline }: StatPanel): StatBuilder {
  return new StatBuilder()
    .text(buildTextSize(isHeadline ? HEADLINE_SIZE : VALUE_SIZE))
    .graphMode(common.BigValueGraphMode.None)
    .colorMode(common.BigValueColorMode.Value)
    .reduceOptions(reduceToLast())
    .colorScheme(colorByThresholds())
    .mappings([NO_VALUE_MAPPING, ...(states === undefined ? [] : [mapStates(states)])])
    .withTarget(buildInstantQuery({ expr, legend: '' }));
}

function buildBarGauge({ query }: BarGaugePanel): BarGaugeBuilder {
  // Grafana hides the legend of a single bar, but shows a display name. This converts the legend to a display name.
  const name = query.legend.replaceAll(
    /\{\{(\w+)\}\}/g,
    (_, label) => `\${__field.labels.${label}}`,
  );
  return new BarGaugeBuilder()
    .text(buildTextSize(VALUE_SIZE))
    .displayMode(common.BarGaugeDisplayMode.Basic)
    .orientation(common.VizOrientation.Horizontal)
    .reduceOptions(reduceToLast())
    .colorScheme(colorByThresholds())
    .mappings([NO_VALUE_MAPPING])
    .displayName(name)
    .withTarget(buildInstantQuery(query));
}

function buildTimeSeries({
  queries,
  thresholds,
  unit,
  isStacked,
  isLogarithmic,
}: TimeSeriesPanel): TimeSeriesBuilder {
  const builder = new TimeSeriesBuilder()
    .lineWidth(1)
    .fillOpacity(10)
    // Without points, a single sample between two gaps would be invisible.
    .showPoints(common.VisibilityMode.Auto)
    .legend(new common.VizLegendOptionsBuilder().showLegend(true))
    .tooltip(
      new common.VizTooltipOptionsBuilder()
        .mode(common.TooltipDisplayMode.Multi)
        .sort(common.SortOrder.Descending),
    );
  if (thresholds.steps.length > 1) {
    const style = common.GraphThresholdsStyleMode.Dashed;
    builder.thresholdsStyle(new common.GraphThresholdsStyleConfigBuilder().mode(style));
  }
  if (isStacked) {
    builder.stacking(new common.StackingConfigBuilder().mode(common.StackingMode.Normal)).min(0);
  }
  if (isLogarithmic) {
    const scale = new common.ScaleDistributionConfigBuilder().type(common.ScaleDistribution.Log);
    builder.scaleDistribution(scale.log(10));
  }
  for (const [index, query] of queries.entries()) builder.withTarget(buildRangeQuery(query, index));
  for (const { legend, color: fixedColor } of queries) {
    if (fixedColor !== undefined)
      builder.overrideByName(legend, [
        { id: 'color', value: { mode: FieldColorModeId.Fixed, fixedColor } },
      ]);
  }
  // Grafana fits the axis to the data, which hides a threshold line until the data approaches it.
  const threshold = thresholds.steps.at(-1)?.from ?? null;
  if (threshold === null)
    return unit === 'percentunit' ? builder.axisSoftMax(PERCENT_SOFT_MAX) : builder;
  if (!isLogarithmic)
    return builder.axisSoftMax(Number((threshold * THRESHOLD_HEADROOM).toPrecision(3)));
  // A logarithmic axis ignores `axisSoftMax`. Drawing the threshold as a constant series keeps it in view.
  return builder
    .withTarget(
      buildRangeQuery({ expr: `vector(${threshold})`, legend: 'threshold' }, queries.length),
    )
    .overrideByName('threshold', [
      { id: 'color', value: { mode: FieldColorModeId.Fixed, fixedColor: 'red' } },
      { id: 'custom.fillOpacity', value: 0 },
    ]);
}

function buildTable({ columns, sortedBy }: TablePanel): TableBuilder {
  const queried = columns.filter((column) => 'expr' in column);
  const fields = columns.flatMap((column) => {
    const { name, isHidden } = column;
    if ('label' in column) return [{ name, isHidden, field: column.label }];
    const index = queried.indexOf(column);
    // Grafana adds the query's letter only if it has results for several queries.
    const names = [`Value #${refId(index)}`, ...(index === 0 ? ['Value'] : [])];
    return names.map((field) => ({ name, isHidden, field }));
  });
  const hidden = ['Time', ...fields.filter(({ isHidden }) => isHidden).map(({ field }) => field)];
  const builder = new TableBuilder()
    // Merge the rows that have equal labels, then rename the columns.
    .withTransformation({ id: 'merge', options: {} })
    .withTransformation({
      id: 'organize',
      options: {
        excludeByName: Object.fromEntries(hidden.map((field) => [field, true])),
        indexByName: Object.fromEntries(fields.map(({ field }, index) => [field, index])),
        renameByName: Object.fromEntries(fields.map(({ field, name }) => [field, name])),
      },
    });
  if (sortedBy !== undefined) {
    builder.sortBy([new common.TableSortByFieldStateBuilder().displayName(sortedBy).desc(true)]);
  }
  for (const [index, { expr }] of queried.entries()) {
    const query = new DataqueryBuilder().refId(refId(index)).expr(expr).instant();
    builder.withTarget(query.format(PromQueryFormat.Table));
  }
  for (const column of columns.filter(({ isHidden }) => !isHidden)) {
    const overrides = 'label' in column ? styleLabels(column) : styleValues(column);
    if (column.width !== undefined) overrides.push({ id: 'custom.width', value: column.width });
    if (overrides.length > 0) builder.overrideByName(column.name, overrides);
  }
  return builder;
}

interface FieldOverride {
  readonly id: string;
  readonly value: unknown;
}

function styleLabels({ label, isLong }: LabelColumn): FieldOverride[] {
  if (isLong) {
    return [
      { id: 'custom.inspect', value: true },
      { id: 'custom.cellOptions', value: { type: 'auto', wrapText: true } },
    ];
  }
  if (label !== 'runbook') return [];
  const link = { title: 'Open runbook', url: `${RUNBOOKS}#\${__value.text}`, targetBlank: true };
  return [{ id: 'links', value: [link] }];
}

function styleValues({ unit, decimals, thresholds, states }: ValueColumn): FieldOverride[] {
  const overrides: FieldOverride[] = [{ id: 'unit', value: unit }];
  if (decimals !== undefined) overrides.push({ id: 'decimals', value: decimals });
  if (thresholds !== undefined) {
    overrides.push(
      { id: 'thresholds', value: buildThresholds(thresholds).build() },
      { id: 'custom.cellOptions', value: { type: 'color-text' } },
    );
  }
  if (states !== undefined) {
    overrides.push(
      { id: 'mappings', value: [mapStates(states)] },
      { id: 'custom.cellOptions', value: { type: 'color-background', mode: 'basic' } },
      { id: 'custom.align', value: 'center' },
    );
  }
  return overrides;
}
