/**
 * Runs a compressed day of load on clusters with real threads and files, and measures the read and
 * write latency in each part of the day.
 *
 * Each part runs on all clusters in turn, so that other processes on the machine affect them alike.
 * The load is open-loop: requests are sent on schedule without waiting for earlier responses, and
 * latency is measured from the scheduled time.
 */

import type { OpenedHost } from '../../../../workers/internal.ts';
import { bucketPrefix, recordKey } from '../../../core/base/address.ts';
import { inParallel } from '../../../core/base/parallel.ts';
import { Prng } from '../../../core/base/prng.ts';
import { runOperations } from '../../../faults/runner.ts';
import { partitionOf } from '../../../simulator/internal.ts';
import { pacingOf } from '../../run/pacing.ts';
import type { ExperimentOptions } from '../experiment.ts';
import { loadFractionAt } from './day.ts';

export interface DayScale {
  /** The number of parts into which the day is divided. */
  readonly partCount: number;
  /** The time for which each cluster runs one part of the day. */
  readonly partMs: number;
  /** The number of records that are written before the day begins. */
  readonly recordCount: number;
}

/** The latencies of one cluster in one part of the day, in milliseconds. */
export interface DayPart {
  readonly hour: number;
  readonly requestsPerSecond: number;
  readonly reads: readonly number[];
  readonly writes: readonly number[];
}

const VALUE = new Uint8Array(1000);
/** The number of concurrent writes while the initial records are loaded. */
const FILL_COUNT = 64;
/**
 * The peak load, as a fraction of the rate at which the slowest cluster loaded the initial records.
 */
const PEAK_FRACTION = 0.5;

/**
 * Opens the clusters, loads them, and runs the day on each.
 * @returns the latencies in each part of the day, for each cluster
 */
export async function runDay(
  openings: readonly (() => Promise<OpenedHost>)[],
  { partCount, partMs, recordCount }: DayScale,
  { seed, signal, onProgress }: ExperimentOptions,
): Promise<DayPart[][]> {
  const clusters: OpenedHost[] = [];
  try {
    for (const open of openings) clusters.push(await open());
    const rates: number[] = [];
    for (const cluster of clusters) rates.push(await fill(cluster, recordCount, signal));
    const peakPerSecond = PEAK_FRACTION * Math.min(...rates);
    const days = clusters.map((): DayPart[] => []);
    for (let part = 0; part < partCount; part++) {
      const hour = (24 * part) / partCount;
      const requestsPerSecond = Math.round(peakPerSecond * loadFractionAt(hour));
      for (const [index, cluster] of clusters.entries()) {
        const random = new Prng(seed).split(`part ${part}`);
        const latencies = await runPart(requestsPerSecond, partMs, signal, (kind) =>
          send(cluster, kind, random.int(recordCount)),
        );
        days[index]!.push({ hour, requestsPerSecond, ...latencies });
        onProgress((part + (index + 1) / clusters.length) / partCount);
      }
    }
    return days;
  } finally {
    for (const { host } of clusters) await host.close();
  }
}

type Kind = 'reads' | 'writes';

/** Writes all initial records, and returns the throughput in records per second. */
async function fill(
  cluster: OpenedHost,
  recordCount: number,
  signal: AbortSignal,
): Promise<number> {
  const startMs = performance.now();
  await inParallel(new Array(recordCount).keys(), FILL_COUNT, (index) => {
    signal.throwIfAborted();
    return send(cluster, 'writes', index);
  });
  return (1000 * recordCount) / (performance.now() - startMs);
}

/** Sends writes and reads alternately at a fixed rate, starting with a write, and waits for all responses. */
export async function runPart(
  requestsPerSecond: number,
  durationMs: number,
  signal: AbortSignal,
  request: (kind: Kind) => Promise<void>,
): Promise<Pick<DayPart, Kind>> {
  const latencies = { reads: [] as number[], writes: [] as number[] };
  const count = Math.ceil((durationMs * requestsPerSecond) / 1000);
  let sentCount = 0;
  await runOperations<Kind>({
    ...pacingOf(true),
    clients: Number.POSITIVE_INFINITY,
    targetPerSecond: requestsPerSecond,
    isStopped: () => sentCount === count || signal.aborted,
    next: () => (sentCount++ % 2 === 0 ? 'writes' : 'reads'),
    perform: request,
    finish(kind, latencyMs, error) {
      if (error !== null) throw error;
      latencies[kind].push(latencyMs);
    },
  });
  signal.throwIfAborted();
  return latencies;
}

async function send({ environment }: OpenedHost, kind: Kind, index: number): Promise<void> {
  const { client, ring, replication, requestTimeoutMs } = environment;
  const settings = { replication, timeoutMs: requestTimeoutMs, signal: null, required: [] };
  const key = recordKey(bucketPrefix('day'), `${index}`);
  const write = { value: VALUE, context: [], preferred: null, lastWriterWins: true };
  if (kind === 'reads') await client.get(partitionOf(ring, key), key, 'quorum', settings);
  else await client.put(partitionOf(ring, key), key, write, settings);
}
