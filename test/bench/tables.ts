/** Formats results for the terminal and as Markdown. */
import type { Result } from './measure.ts';
import { formatInteger, type Group } from './scenario.ts';

interface Column {
  readonly title: string;
  /** `first` is the group's first row. `baselineUs` is NaN until it is measured. */
  readonly cell: (result: Result, first: Result, baselineUs: number) => string;
}

const NO_CELL = '–';
/** Smaller values get two decimals. */
const SHORT_BELOW = 10;

const CPU: Column = { title: 'CPU per request, µs', cell: ({ cpuUs }) => decimal(cpuUs) };
const OF_GRPC_JS: Column = {
  title: 'vs. grpc-js',
  cell: ({ cpuUs }, _, baselineUs) => ratio(cpuUs, baselineUs),
};
const OF_FIRST: Column = {
  title: 'vs. first row',
  cell: ({ cpuUs }, first) => formatFinite(cpuUs / first.cpuUs, (value) => value.toFixed(2)),
};
const PER_CORE: Column = {
  title: 'requests/s per core',
  cell: ({ cpuUs }) => formatFinite(1e6 / cpuUs, significant),
};
const SEEN: Column = {
  title: 'measured requests/s',
  cell: ({ perSecond }) => formatFinite(perSecond, significant),
};
const REDIS: Column = { title: 'Redis, µs', cell: ({ redisCpuUs }) => decimal(redisCpuUs) };
const CLOSED = [CPU, OF_GRPC_JS, PER_CORE, SEEN, REDIS];
const GROWTH = [CPU, OF_FIRST, OF_GRPC_JS, SEEN];

const COLUMNS: Readonly<Record<Group, readonly Column[]>> = {
  sideBySide: CLOSED,
  rate: [
    latency('p50'),
    latency('p99'),
    latency('p999'),
    { title: 'core usage', cell: ({ cores }) => formatFinite(cores, percent) },
    CPU,
    { title: 'generator stalled', cell: ({ stalled }) => percent(stalled) },
    { title: 'failed', cell: ({ failed }) => String(failed) },
  ],
  matrix: [CPU, OF_FIRST, OF_GRPC_JS, SEEN, REDIS],
  algorithms: CLOSED,
  rules: GROWTH,
  keys: GROWTH,
  connections: GROWTH,
  alone: CLOSED,
  idle: [
    {
      title: 'KiB per connection',
      cell: ({ bytesPerConnection }) => decimal(bytesPerConnection / 1024),
    },
  ],
};

export function header(group: Group): string[] {
  return ['', ...COLUMNS[group].map(({ title }) => title)];
}

export function row(result: Result, first: Result, baselineUs: number): string[] {
  const { group, name } = result.scenario;
  return [name, ...COLUMNS[group].map(({ cell }) => cell(result, first, baselineUs))];
}

/** Formats one row for the terminal. */
export function line(cells: readonly string[]): string {
  const [name = '', ...rest] = cells;
  const widths = rest.map((cell) => cell.padStart(Math.max(cell.length, 12)));
  return `  ${name.padEnd(56)} ${widths.join('  ')}`;
}

export function markdown(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const rule = titles.map((_, index) => (index === 0 ? '---' : '---:'));
  return [titles, rule, ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** Formats ratios below 0.95 as a fraction, such as 1/12.3. */
export function ratio(part: number, total: number): string {
  return formatFinite(part / total, (value) =>
    value < 0.95 ? `1/${(1 / value).toFixed(1)}` : value.toFixed(2),
  );
}

function latency(share: 'p50' | 'p99' | 'p999'): Column {
  const title = share === 'p999' ? 'p99.9, ms' : `${share}, ms`;
  return { title, cell: ({ latency: percentiles }) => decimal(percentiles?.[share] ?? Number.NaN) };
}

export function decimal(value: number): string {
  return formatFinite(value, (finite) => finite.toFixed(finite < SHORT_BELOW ? 2 : 1));
}

function percent(share: number): string {
  return `${(share * 100).toFixed(1)} %`;
}

/** Rounds to three significant digits, because more are not reproducible. */
function significant(value: number): string {
  return formatInteger(Number(value.toPrecision(3)));
}

function formatFinite(value: number, text: (value: number) => string): string {
  return Number.isFinite(value) ? text(value) : NO_CELL;
}
