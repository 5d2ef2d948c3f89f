/**
 * The map benchmarks. They measure updates relative to plain puts, updates with an index, updates
 * of one hot key, watches, and transactions relative to single updates.
 */
import { bytes, type ClusterMap, type ItemKey } from '../../lib/index.ts';
import { createDataset, keyAt, valueAt } from '../harness/dataset.ts';
import type { Measurement, Settings } from '../harness/measurement.ts';
import { IN_FLIGHT, measurePhase, numbers, performAll } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { BucketClient } from './bucket-client.ts';
import { openCluster } from './open-cluster.ts';

const NODES = 6;
const THREADS = 2;
const DURABILITY = 'normal';

const TRANSACTION_SIZE = 4;

/**
 * Compared operations alternate in this many short rounds, so that a temporary slowdown of the
 * machine affects both equally.
 */
const ROUND_COUNT = 4;

interface Job {
  readonly state: string;
  readonly text: string;
}

const JOB_COUNT = 10_000;
const JOB_TEXT = 'x'.repeat(80);
/**
 * The number of change events that are queued for the watch benchmark. They all fit in the
 * watcher's buffer.
 */
const CHANGE_COUNT = 50_000;

interface MapTrialOptions {
  readonly keys: number;
  /** The duration of each measured phase. */
  readonly seconds: number;
}

await runAsTrial(async ({ keys, seconds }: MapTrialOptions) => {
  // Keys are accessed sequentially, so that concurrent updates never contend for the same key.
  const order = Uint32Array.from({ length: 2 ** 20 }, (_, index) => index % keys);
  const dataset = { ...createDataset(keys), order };
  const { cluster } = await openCluster({ nodes: NODES, threads: THREADS, durability: DURABILITY });
  await using _ = cluster;
  const map = cluster.map('bench', { codec: bytes });
  const client = new BucketClient(cluster.bucket('bench'), dataset);

  const put = (operation: number) => client.put(operation);
  const changeKey = async (key: ItemKey, operation: number) => {
    await map.update(key, () => valueAt(dataset, operation));
  };
  const change = (operation: number) => changeKey(keyAt(dataset, operation), operation);
  const changeTogether = async (operation: number) => {
    const numbers = Array.from({ length: TRANSACTION_SIZE }, (_, index) => operation + index);
    const items = numbers.map((number) => [map, keyAt(dataset, number)] as const);
    await cluster.transaction(items, () => numbers.map((number) => valueAt(dataset, number)));
  };

  await performAll(numbers(0, keys), (index) => client.load(index));
  await performAll(numbers(0, keys), change);

  const common = { nodes: NODES, threads: THREADS, durability: DURABILITY, keys };
  const measurements: Measurement[] = [];
  let operation = 0;
  const measure = async (
    name: string,
    perform: (operation: number) => Promise<void>,
    inFlight: number,
    timed = { seconds, warmUpSeconds: seconds },
  ) => {
    const next = () => operation++;
    const figures = await measurePhase({ ...timed, inFlight, next, perform });
    measurements.push({ name, settings: { ...common, inFlight }, figures });
  };
  for (let round = 0; round < ROUND_COUNT; round++) {
    const warmUpSeconds = round === 0 ? seconds : seconds / 10;
    const timed = { seconds: (2 * seconds) / ROUND_COUNT, warmUpSeconds };
    await measure('put beside changes', put, IN_FLIGHT, timed);
    await measure('change', change, IN_FLIGHT, timed);
  }
  const indexed = cluster.map<Job>('indexed', { indexes: { state: 'state' } });
  const plain = cluster.map<Job>('plain');
  // Every second update of an item changes its indexed field, which moves its index entry.
  const changeJob = (jobs: ClusterMap<Job>) => async (operation: number) => {
    const state = `state ${Math.floor(operation / (2 * JOB_COUNT)) % 7}`;
    await jobs.update(`job ${operation % JOB_COUNT}`, () => ({ state, text: JOB_TEXT }));
  };
  for (const jobs of [plain, indexed]) await performAll(numbers(0, 2 * JOB_COUNT), changeJob(jobs));
  for (let round = 0; round < ROUND_COUNT; round++) {
    const timed = { seconds: (2 * seconds) / ROUND_COUNT, warmUpSeconds: seconds / 10 };
    await measure('change beside changes with an index', changeJob(plain), IN_FLIGHT, timed);
    await measure('change with an index', changeJob(indexed), IN_FLIGHT, timed);
  }
  measurements.push(await readChanges(plain, common));
  await measure('change of one key', (number) => changeKey('hot', number), IN_FLIGHT);
  await measure('change', change, 1);
  await measure('transaction', changeTogether, 1);
  return measurements;
});

/** Measures how fast one watcher consumes change events that are already queued. */
async function readChanges(map: ClusterMap<Job>, settings: Settings): Promise<Measurement> {
  const changes = map.watch();
  const jobs = Array.from({ length: CHANGE_COUNT }, (_, index) => {
    return [`job ${index}`, { state: 'new', text: JOB_TEXT }] as const;
  });
  await map.setMany(jobs);
  const beganMs = performance.now();
  for (let count = 0; count < CHANGE_COUNT; count++) await changes.next();
  const opsPerSecond = Math.round((CHANGE_COUNT / (performance.now() - beganMs)) * 1000);
  await changes.return();
  return { name: 'change read', settings, figures: { opsPerSecond } };
}
