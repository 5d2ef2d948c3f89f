/**
 * The entry point `ringlet/opentelemetry`, which reports a cluster's metrics as OpenTelemetry
 * instruments and its traces as spans. It requires `@opentelemetry/api`, and the application
 * configures the exporter.
 */
import {
  type BatchObservableCallback,
  context,
  type Meter,
  type Observable,
  type Span,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace as traceApi,
} from '@opentelemetry/api';
import type { Cluster, MetricFamily, Trace, TraceSpan } from '../index.ts';

/** The value of the `quantile` attribute for each latency percentile. */
const quantiles = { p50Ms: 0.5, p99Ms: 0.99, p999Ms: 0.999 } as const;

/**
 * Registers the cluster's metrics as observable instruments on an OpenTelemetry meter, which reads
 * them on every collection.
 *
 * Instruments have the same names as in `cluster.metrics()`, but with the prefix `ringlet.` and
 * without the suffix `_total`. Latency is reported as `ringlet.request.duration`, in seconds, with
 * a `quantile` attribute.
 *
 * @returns A function that stops reporting. Call it before you close the cluster.
 * @throws {RingletError} RINGLET_CLOSED
 * @example const stop = await observeCluster(cluster, metrics.getMeter('ringlet'));
 */
export async function observeCluster(cluster: Cluster, meter: Meter): Promise<() => void> {
  const instruments = new Map<string, Observable>();
  for (const family of await cluster.metricFamilies()) {
    if (family.type !== 'histogram') instruments.set(family.name, createInstrument(meter, family));
  }
  const requests = meter.createObservableCounter('ringlet.requests', {
    description: 'Number of completed requests, including failed ones.',
  });
  const duration = meter.createObservableGauge('ringlet.request.duration', {
    description: 'Request latency as seen by the application, by quantile.',
    unit: 's',
  });
  const callback: BatchObservableCallback = async (result) => {
    for (const family of await cluster.metricFamilies()) {
      const instrument = instruments.get(family.name);
      if (family.type === 'histogram' || instrument === undefined) continue;
      for (const { value, labels } of family.samples) result.observe(instrument, value, labels);
    }
    const latencies = cluster.latencies();
    for (const operation of ['get', 'put'] as const) {
      const summary = latencies[operation];
      result.observe(requests, summary.count, { operation });
      for (const name of Object.keys(quantiles) as (keyof typeof quantiles)[]) {
        result.observe(duration, summary[name] / 1000, { operation, quantile: quantiles[name] });
      }
    }
  };
  const observed = [...instruments.values(), requests, duration];
  meter.addBatchObservableCallback(callback, observed);
  return () => meter.removeBatchObservableCallback(callback, observed);
}

function createInstrument(meter: Meter, { type, name, help }: MetricFamily): Observable {
  const options = { description: help };
  const own = `ringlet.${name.replace(/_total$/, '')}`;
  return type === 'counter'
    ? meter.createObservableCounter(own, options)
    : meter.createObservableGauge(own, options);
}

/**
 * Records the spans of a `cluster.trace()` result on an OpenTelemetry tracer, with their original
 * timestamps. If a span is active, the traced requests become its children.
 *
 * @example
 * const found = await cluster.trace(() => carts.get('cart:42'));
 * recordTrace(found, trace.getTracer('shop'));
 */
export function recordTrace(trace: Trace<unknown>, tracer: Tracer): void {
  const spans: Span[] = [];
  for (const own of trace.spans) {
    const active = context.active();
    const parent = own.parent === null ? active : traceApi.setSpan(active, spans[own.parent]!);
    // Trace times come from `performance.now()`. The SDK converts them to wall-clock time, and
    // corrects for clock adjustments.
    const startTime = own.startMs;
    const kind = own.parent === null ? SpanKind.CLIENT : SpanKind.INTERNAL;
    const name = `ringlet ${own.type}`;
    const span = tracer.startSpan(name, { startTime, kind, attributes: attributesOf(own) }, parent);
    if (own.hasFailed) span.setStatus({ code: SpanStatusCode.ERROR, message: own.status });
    spans.push(span);
  }
  // Spans are ended in a second loop, so that no parent ends before its children have started.
  for (const [id, { startMs, endMs }] of trace.spans.entries()) {
    spans[id]!.end(endMs ?? startMs);
  }
}

function attributesOf({ from, to, about, status }: TraceSpan): Record<string, string> {
  return {
    'ringlet.status': status,
    ...(from !== null && { 'ringlet.from': from }),
    ...(to !== null && { 'ringlet.to': to }),
    ...(about !== '' && { 'ringlet.about': about }),
  };
}
