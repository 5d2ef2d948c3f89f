/**
 * Measures one point of the macro suite. It runs a workload on a new cluster, first at peak
 * throughput and then at percentages of that rate. The bucket uses last-writer-wins, so puts need
 * no context and the client keeps no state per key.
 */

import { type BenchStore, bucketStore } from '../../lib/benchmarking/engine/targets/store.ts';
import {
  CoreWorkload,
  type Operation,
} from '../../lib/benchmarking/engine/workload/core-workload.ts';
import type { Properties } from '../../lib/benchmarking/engine/workload/properties.ts';
import { resolveWorkload } from '../../lib/benchmarking/engine/workload/settings.ts';
import { standardWorkloads } from '../../lib/benchmarking/engine/workload/standard-workloads.ts';
import type { Cluster, Durability } from '../../lib/index.ts';
import { round } from '../../lib/terminal/output.ts';
import type { Point } from '../harness/matrix.ts';
import type { Measurement } from '../harness/measurement.ts';
import { measurePhase, performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openCluster } from './open-cluster.ts';

/**
 * The bytes that a YCSB value needs in addition to the contents of its single field: the field's
 * name and two lengths.
 */
const VALUE_OVERHEAD_BYTES = 8;

/** Additional workloads that are not part of YCSB. They choose keys uniformly. */
const uniformWorkloads: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  put: { readproportion: '0', updateproportion: '1' },
  get: { readproportion: '1', updateproportion: '0' },
  mixed: { readproportion: '0.5', updateproportion: '0.5' },
};

/**
 * The concurrency of the load phase. It is higher than that of the measured phases, because this
 * makes each write about 20% cheaper.
 */
const LOAD_IN_FLIGHT = 1024;

interface WorkloadTrialOptions {
  /** The name under which the measurements are reported. */
  readonly name: string;
  readonly point: Point;
  /** The duration of each measured phase, or 0 to measure only the cluster's startup. */
  readonly seconds: number;
  /**
   * The warm-up time before peak throughput is measured.
   * @default a fifth of `seconds`, or all of `seconds` for the `get` workload
   */
  readonly warmUpSeconds?: number;
  /** The percentages of peak throughput at which to measure latency in an open loop. */
  readonly loads: readonly number[];
  /**
   * If set, the trial first measures with this many keys, then loads the point's remaining keys and
   * measures again.
   */
  readonly fewerKeys?: number;
}

function propertiesOf({ workload, keys, valueBytes }: Point): Properties {
  const uniform = uniformWorkloads[workload];
  return new Map([
    ...(uniform === undefined
      ? standardWorkloads.get(`workload${workload}`)!
      : Object.entries(uniform)),
    ['recordcount', String(keys)],
    // The operation count is effectively unlimited, because each phase runs for a fixed time.
    ['operationcount', String(Number.MAX_SAFE_INTEGER)],
    ['fieldcount', '1'],
    ['fieldlength', String(Math.max(1, valueBytes - VALUE_OVERHEAD_BYTES))],
  ]);
}

async function perform(operation: Operation, store: BenchStore): Promise<void> {
  const { kind, key, value, scanLength } = operation;
  let isFound = true;
  if (kind === 'READ') isFound = (await store.read(key)) !== undefined;
  else if (kind === 'SCAN') isFound = (await store.scan(key, scanLength)) > 0;
  else if (kind === 'READ-MODIFY-WRITE') isFound = await store.readModifyWrite(key, value);
  else await store.update(key, value);
  if (!isFound) throw new Error(`The benchmark loaded the key ${key}, but a read did not find it`);
}

async function slowLinks(cluster: Cluster, linkMs: number): Promise<void> {
  if (linkMs > 0) await cluster.network.setDefault({ latencyMs: linkMs });
}

await runAsTrial(async (options: WorkloadTrialOptions) => {
  const { point, seconds, fewerKeys } = options;
  const { nodes, threads } = point;
  const durability = point.durability as Durability;
  const { cluster, openMs } = await openCluster({ nodes, threads, durability });
  await using _cluster = cluster;
  const measurements: Measurement[] = [
    { name: 'open', settings: { nodes, threads, durability }, figures: { openMs } },
  ];
  if (seconds === 0) return measurements;
  const store = bucketStore(cluster.bucket<Uint8Array>('bench', { lastWriterWins: true }));
  let loadedCount = 0;
  let loadSeconds = 0;
  for (const keys of fewerKeys === undefined ? [point.keys] : [fewerKeys, point.keys]) {
    const startMs = performance.now();
    await load({ ...point, keys }, loadedCount, store);
    loadSeconds += (performance.now() - startMs) / 1000;
    loadedCount = keys;
    await slowLinks(cluster, point.linkMs);
    const [peak, ...others] = await measure({ ...options, point: { ...point, keys } }, store);
    const figures = { ...peak!.figures, loadSeconds: round(loadSeconds, 1) };
    measurements.push({ ...peak!, figures }, ...others);
  }
  return measurements;
});

/** Loads the point's keys, skipping the first `loadedCount`, which are already stored. */
async function load(point: Point, loadedCount: number, store: BenchStore): Promise<void> {
  const properties = new Map([...propertiesOf(point), ['insertstart', `${loadedCount}`]]);
  const source = new CoreWorkload(resolveWorkload(properties), 1);
  await performAll(
    () => source.nextLoad(),
    (operation) => perform(operation, store),
    LOAD_IN_FLIGHT,
  );
}

async function measure(
  { name, point, seconds, loads, ...given }: WorkloadTrialOptions,
  store: BenchStore,
): Promise<Measurement[]> {
  const { workload, ...settings } = point;
  const source = new CoreWorkload(resolveWorkload(propertiesOf(point)), 1);
  const operations = {
    next: () => source.nextOperation()!,
    perform: async (operation: Operation) => {
      await perform(operation, store);
      if (operation.kind === 'INSERT') source.finishInsert(operation);
    },
  };
  const { warmUpSeconds = workload === 'get' ? seconds : seconds / 5 } = given;
  const { inFlight } = point;
  const peak = await measurePhase({ seconds, warmUpSeconds, inFlight, ...operations });
  const measurements: Measurement[] = [{ name, settings, figures: peak }];
  for (const percent of loads) {
    const perSecond = (peak.opsPerSecond! * percent) / 100;
    const figures = await measurePhase({ seconds, perSecond, ...operations });
    measurements.push({ name, settings: { ...settings, load: `${percent} %` }, figures });
  }
  return measurements;
}
