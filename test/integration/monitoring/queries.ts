/** Extracts the PromQL queries from the shipped dashboards and rules. */
import { readDashboards, readRules } from '../../monitoring/shipped.ts';

/** The dashboard fields that contain queries. */
interface Panel {
  readonly title: string;
  readonly panels?: readonly Panel[];
  readonly targets?: readonly { readonly expr: string; readonly legendFormat?: string }[];
}
export interface Board {
  readonly title: string;
  readonly panels: readonly Panel[];
  readonly annotations: {
    readonly list: readonly { readonly name: string; readonly expr: string }[];
  };
  readonly templating: {
    readonly list: readonly {
      readonly name: string;
      readonly type: string;
      readonly query: string;
    }[];
  };
}

export interface Query {
  /** The panel or rule that contains the query. */
  readonly source: string;
  readonly expression: string;
  readonly legend?: string | undefined;
}

export function readBoards(): Board[] {
  return readDashboards().map((text) => JSON.parse(text) as Board);
}

/** Returns the panel queries for the job `weir`, with variables set to All and rates over `range`. */
export function listPanelQueries(range: string, boards = readBoards()): Query[] {
  return boards.flatMap(({ title, panels }) =>
    panels
      .flatMap((panel) => [panel, ...(panel.panels ?? [])])
      .flatMap((panel) =>
        (panel.targets ?? []).map(({ expr, legendFormat }) => ({
          source: `${title}, ${panel.title}`,
          legend: legendFormat,
          expression: substituteVariables(expr, range),
        })),
      ),
  );
}

/** Returns the annotation and variable queries. */
export function listAnnotationAndVariableQueries(range: string, boards = readBoards()): Query[] {
  return boards.flatMap(({ title, annotations, templating }) => [
    ...annotations.list.map(({ name, expr }) => ({
      source: `${title}, annotation ${name}`,
      expression: substituteVariables(expr, range),
    })),
    ...templating.list
      .filter(({ type }) => type === 'query')
      .map(({ name, query }) => ({
        source: `${title}, $${name}`,
        expression: substituteVariables(query, range),
      })),
  ]);
}

function substituteVariables(expression: string, range: string): string {
  return expression
    .replaceAll('$__rate_interval', range)
    .replaceAll('$job', 'weir')
    .replaceAll(/\$(?:domain|instance)\b/g, '.*');
}

/** Returns the recording and alerting rule queries. */
export function listRuleQueries(): Query[] {
  return readRules().groups.flatMap(({ rules }) =>
    rules.map(({ alert, record = '', expr }) => ({ source: alert ?? record, expression: expr })),
  );
}

const LABEL_LISTS = /\b(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/g;
const STRINGS_OR_SELECTORS =
  /"[^"]*"|\b(?:(?:weir|ratelimit|envoy|process|nodejs|scrape)[_:][\w:]+|up|ALERTS(?:_FOR_STATE)?)\b(?:\{[^}]*\})?/g;

/** Returns the distinct series selectors. */
export function listSelectors(queries: readonly Query[]): string[] {
  const found = queries.flatMap(({ expression }) =>
    (expression.replaceAll(LABEL_LISTS, '').match(STRINGS_OR_SELECTORS) ?? []).filter(
      (text) => !text.startsWith('"'),
    ),
  );
  return [...new Set(found)].toSorted();
}
