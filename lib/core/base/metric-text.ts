/**
 * The data types of metrics, and their serialization in the Prometheus text format, version 0.0.4.
 */

/** The labels of a metric sample, as a mapping from label names to values. */
export type Labels = Readonly<Record<string, string>>;

/** One sample of a counter or gauge in a {@link MetricFamily}. */
export interface MetricSample {
  /** The sample's labels, such as `{ node: 'a' }`. */
  readonly labels: Labels;
  /** The current value. A counter resets to 0 when its node or thread restarts. */
  readonly value: number;
}

/** One histogram in a {@link MetricFamily}, such as the latencies of one type of operation. */
export interface HistogramSample {
  /** The histogram's labels, such as `{ operation: 'get' }`. */
  readonly labels: Labels;
  /** The cumulative histogram buckets, in ascending order of their upper bounds. */
  readonly buckets: readonly {
    /** The bucket's upper bound, in the unit that the metric's name ends with. */
    readonly bound: number;
    /** The number of observations up to this bound, including those in lower buckets. */
    readonly count: number;
  }[];
  /** The total number of observations. */
  readonly count: number;
  /** The sum of all observed values. */
  readonly sum: number;
}

/** A metric with all its samples, as returned by `cluster.metricFamilies()`. */
export type MetricFamily = {
  /** The metric's name without the `ringlet_` prefix. Counter names end in `_total`. */
  readonly name: string;
  /** A one-sentence description of the metric. */
  readonly help: string;
} & (
  | {
      /**
       * The metric's type. A counter only increases until its node or thread restarts. A gauge can
       * also decrease.
       */
      readonly type: 'counter' | 'gauge';
      /** The samples, one for each node, thread or type of operation. */
      readonly samples: readonly MetricSample[];
    }
  | {
      /** Marks the metric as a histogram. */
      readonly type: 'histogram';
      /** The histograms, one for each type of operation. */
      readonly samples: readonly HistogramSample[];
    }
);

/** Formats metrics as text for Prometheus. */
export function formatMetrics(families: readonly MetricFamily[]): string {
  return families
    .flatMap((family) => {
      const { name, type, help } = family;
      const head = [`# HELP ringlet_${name} ${help}`, `# TYPE ringlet_${name} ${type}`];
      const lines =
        family.type === 'histogram'
          ? family.samples.flatMap((sample) => formatHistogram(name, sample))
          : family.samples.map(({ labels, value }) => formatSample(name, labels, value));
      return [...head, ...lines];
    })
    .map((line) => `${line}\n`)
    .join('');
}

function formatHistogram(name: string, { labels, buckets, count, sum }: HistogramSample): string[] {
  const bucket = (le: string, below: number) =>
    formatSample(`${name}_bucket`, { ...labels, le }, below);
  return [
    ...buckets.map(({ bound, count: below }) => bucket(String(bound), below)),
    bucket('+Inf', count),
    formatSample(`${name}_sum`, labels, sum),
    formatSample(`${name}_count`, labels, count),
  ];
}

function formatSample(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`);
  return `ringlet_${name}${pairs.length === 0 ? '' : `{${pairs.join(',')}}`} ${value}`;
}

function escaped(text: string): string {
  return text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n');
}
