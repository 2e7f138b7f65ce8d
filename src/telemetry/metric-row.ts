export interface MetricRow<
  N extends string = string,
  L extends string = string,
  T extends string = 'counter' | 'gauge' | 'histogram',
> {
  readonly name: N;
  readonly type: T;
  readonly help: string;
  readonly labels: readonly L[];
  /** How the values of several workers are aggregated. Defaults to the sum. */
  readonly workerAggregation?: 'max' | 'min';
}

const createRowFactory =
  <T extends string>(type: T) =>
  <N extends string, L extends string>(
    name: N,
    labels: readonly L[],
    options: Pick<MetricRow, 'help' | 'workerAggregation'>,
  ): MetricRow<N, L, T> => ({ name, type, labels, ...options });

export const counter = createRowFactory('counter');
export const gauge = createRowFactory('gauge');
export const histogram = createRowFactory('histogram');
