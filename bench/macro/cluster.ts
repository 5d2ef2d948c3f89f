/**
 * Measures puts and gets on a cluster of 6 nodes on 2 threads, with requests from the main thread.
 * It uses the same keys and values as the plain SQLite baseline (`bench/macro/yardstick.ts`).
 */
import type { Durability } from '../../lib/index.ts';
import { createDataset } from '../harness/dataset.ts';
import type { Measurement, Settings } from '../harness/measurement.ts';
import {
  IN_FLIGHT,
  measurePhase,
  numbers,
  performAll,
  STEADY,
  STEADY_AFTER,
} from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { BucketClient } from './bucket-client.ts';
import { openCluster } from './open-cluster.ts';

const NODES = 6;
const THREADS = 2;

interface ClusterTrialOptions {
  readonly durability: Durability;
  readonly keys: number;
  /** The duration of each measured phase. */
  readonly seconds: number;
  /**
   * Selects an additional latency measurement: with one request in flight, or at half of peak
   * throughput.
   */
  readonly latency?: 'one-in-flight' | 'half-rate';
}

await runAsTrial(async ({ durability, keys, seconds, latency }: ClusterTrialOptions) => {
  const dataset = createDataset(keys);
  const { cluster } = await openCluster({ nodes: NODES, threads: THREADS, durability });
  await using _ = cluster;
  const client = new BucketClient(cluster.bucket('bench'), dataset);
  await performAll(numbers(0, keys), (index) => client.load(index));
  const common = { nodes: NODES, threads: THREADS, durability, keys };
  const measurements: Measurement[] = [];
  let operation = 0;
  for (const name of ['put', 'get'] as const) {
    const measure = async (
      settings: Settings,
      loop: { inFlight: number } | { perSecond: number },
      warmUpSeconds = name === 'get' ? seconds : seconds / 5,
    ) => {
      const perform = (number: number) => client[name](number);
      const timed = { seconds, warmUpSeconds, ...loop };
      const figures = await measurePhase({ ...timed, next: () => operation++, perform });
      measurements.push({ name: `cluster ${name}`, settings: { ...common, ...settings }, figures });
      return figures.opsPerSecond!;
    };
    const closed = { inFlight: IN_FLIGHT };
    let peak = await measure(closed, closed);
    if (name === 'put') {
      peak = await measure({ ...closed, ...STEADY }, closed, seconds * STEADY_AFTER);
    }
    if (latency === 'one-in-flight') await measure({ inFlight: 1 }, { inFlight: 1 });
    if (latency === 'half-rate') {
      const perSecond = peak / 2;
      await measure({ load: '50 %' }, { perSecond });
      const nothing = { next: () => 0, perform: async () => {} };
      const figures = await measurePhase({ seconds, perSecond, ...nothing });
      const settings = { ...common, load: '50 %' };
      measurements.push({ name: `empty loop at the rate of a ${name}`, settings, figures });
    }
  }
  return measurements;
});
