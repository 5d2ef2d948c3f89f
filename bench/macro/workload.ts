/**
 * Measures one point of the macro suite: a workload on a new cluster, at its peak rate and then at percentages of it. The
 * last writer wins, so a put needs no context, and the client remembers nothing about keys, however many there are.
 */

import { CoreWorkload, type Operation } from '../../lib/cli/workload/core-workload.ts';
import type { Properties } from '../../lib/cli/workload/properties.ts';
import { resolveWorkload } from '../../lib/cli/workload/settings.ts';
import { standardWorkloads } from '../../lib/cli/workload/standard-workloads.ts';
import type { Bucket, Cluster, Durability } from '../../lib/index.ts';
import { round } from '../../lib/terminal/output.ts';
import type { Point } from '../harness/matrix.ts';
import type { Measurement } from '../harness/measurement.ts';
import { measurePhase, performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { openCluster } from './open-cluster.ts';

/** The size of a value beyond the contents of its only field: the name of the field, and two lengths. */
const VALUE_OVERHEAD_BYTES = 8;

/** Workloads that YCSB does not have. All keys are equally likely. */
const uniformWorkloads: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  put: { readproportion: '0', updateproportion: '1' },
  get: { readproportion: '1', updateproportion: '0' },
  mixed: { readproportion: '0.5', updateproportion: '0.5' },
};

/** Loading is not measured. With more writes under way than usual each costs a fifth less. */
const LOAD_IN_FLIGHT = 1024;

interface WorkloadTrialOptions {
  /** The name of the measurements. */
  readonly name: string;
  readonly point: Point;
  /** The duration of each measured phase. 0: only open the cluster. */
  readonly seconds: number;
  /** The time before that to warm up. @default a fifth of `seconds`; for reads alone all of them */
  readonly warmUpSeconds?: number;
  /** The percentages of the peak rate at which to measure latency in an open loop. */
  readonly loads: readonly number[];
  /** Measures with this many keys first, and then adds those that the point has beyond them. */
  readonly fewerKeys?: number;
}

function propertiesOf({ workload, keys, valueBytes }: Point): Properties {
  const uniform = uniformWorkloads[workload];
  return new Map([
    ...(uniform === undefined
      ? standardWorkloads.get(`workload${workload}`)!
      : Object.entries(uniform)),
    ['recordcount', String(keys)],
    // The time limits the run, not the number of operations.
    ['operationcount', String(Number.MAX_SAFE_INTEGER)],
    ['fieldcount', '1'],
    ['fieldlength', String(Math.max(1, valueBytes - VALUE_OVERHEAD_BYTES))],
  ]);
}

async function perform(operation: Operation, bucket: Bucket<Uint8Array>): Promise<void> {
  const { kind, key, value, scanLength: limit } = operation;
  if (kind === 'INSERT' || kind === 'UPDATE') {
    await bucket.put(key, value);
    return;
  }
  if (kind === 'SCAN') {
    let count = 0;
    for await (const _ of bucket.entries({ gte: key, limit })) count++;
    if (count === 0)
      throw new Error(`The benchmark loaded the key ${key}, but a read did not find it`);
    return;
  }
  const { siblings, context } = await bucket.get(key);
  if (siblings.length === 0)
    throw new Error(`The benchmark loaded the key ${key}, but a read did not find it`);
  if (kind === 'READ-MODIFY-WRITE') await bucket.put(key, value, { context });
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
  const bucket = cluster.bucket<Uint8Array>('bench', { lastWriterWins: true });
  let loadedCount = 0;
  let loadSeconds = 0;
  for (const keys of fewerKeys === undefined ? [point.keys] : [fewerKeys, point.keys]) {
    const startMs = performance.now();
    await load({ ...point, keys }, loadedCount, bucket);
    loadSeconds += (performance.now() - startMs) / 1000;
    loadedCount = keys;
    await slowLinks(cluster, point.linkMs);
    const [peak, ...others] = await measure({ ...options, point: { ...point, keys } }, bucket);
    const figures = { ...peak!.figures, loadSeconds: round(loadSeconds, 1) };
    measurements.push({ ...peak!, figures }, ...others);
  }
  return measurements;
});

/** Writes the keys of a point that were not written before. */
async function load(point: Point, loadedCount: number, bucket: Bucket<Uint8Array>): Promise<void> {
  const properties = new Map([...propertiesOf(point), ['insertstart', `${loadedCount}`]]);
  const source = new CoreWorkload(resolveWorkload(properties), 1);
  await performAll(
    () => source.nextLoad(),
    (operation) => perform(operation, bucket),
    LOAD_IN_FLIGHT,
  );
}

async function measure(
  { name, point, seconds, loads, ...given }: WorkloadTrialOptions,
  bucket: Bucket<Uint8Array>,
): Promise<Measurement[]> {
  const { workload, ...settings } = point;
  const source = new CoreWorkload(resolveWorkload(propertiesOf(point)), 1);
  const operations = {
    next: () => source.nextOperation()!,
    perform: async (operation: Operation) => {
      await perform(operation, bucket);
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
