/**
 * Checks the liveness of a job queue in the simulator. A process crashes while its writes are in
 * doubt. The next process starts its workers while nodes are still down, and runs under random
 * faults. Its handlers modify their tasks and their results.
 *
 * Invariant: once the faults have healed, every stored job runs within {@link BOUND_MS}, without a
 * new job or a new worker. By then `drain()` and `result()` have returned, and only live workers
 * have leases. A job that the crash has left on one node can be lost, and is then deleted.
 */

import { JobQueue } from '../../../lib/adapters/jobs.ts';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import type { Prng } from '../../../lib/core/base/prng.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { describeKey } from '../../../lib/core/protocol/describe.ts';
import { storedKeys } from '../../../lib/simulator/model-host/world/stored-keys.ts';
import type { World } from '../../../lib/simulator/model-host/world/world.ts';
import { type SimulatedCluster, type SimulateReport, simulate } from '../../../lib/simulator.ts';
import { replaceSequencer } from '../cluster/replace-sequencer.ts';
import { listed, range, SimulatedProcess } from './simulated-process.ts';

const BOUND_MS = 60_000;
const JOB_COUNT = 12;
const KEEP_MS = 3_600_000;
const queueOptions = { leaseMs: 4000, attemptsMax: 1000, retryMs: 10 };

interface Task {
  tags: Iterable<string>;
}

function openQueue(process: SimulatedProcess): JobQueue<Task> {
  return new JobQueue(process, 'jobs', queueOptions);
}

/** Adds jobs of all kinds. Any of the writes may fail. */
function addJobs(queue: JobQueue<Task>, random: Prng): Promise<unknown> {
  const kinds = [{}, {}, { keepMs: KEEP_MS }, { key: 'a' }, { priority: 1 }, { delayMs: 300 }];
  return Promise.allSettled(
    range(JOB_COUNT).map(() => queue.add({ tags: ['red'] }, random.pick(kinds))),
  );
}

/** Runs a process whose last writes reach only one node. That node stays down after the crash. */
async function crashWithWritesInDoubt(cluster: SimulatedCluster, random: Prng): Promise<void> {
  const { crash } = replaceSequencer(cluster);
  const process = new SimulatedProcess(cluster);
  const queue = openQueue(process);
  await queue.add({ tags: ['red'] }, { id: 'kept', keepMs: KEEP_MS });
  await addJobs(queue, random);
  const reached = random.pick(cluster.nodeIds);
  const others = cluster.nodeIds.filter((id) => id !== reached).map((id) => cluster.node(id));
  // The worker crashes either with a job, or during the first write of its lease.
  const work = () => void queue.work(() => process.time.sleep(100)).catch(() => {});
  const isWorking = random.chance(0.5);
  if (isWorking) work();
  await cluster.sleep(random.int(300));
  for (const node of others) node.pause();
  if (!isWorking) work();
  for (const _ of range(JOB_COUNT)) queue.add({ tags: [] }).catch(() => {});
  await cluster.sleep(random.int(300));
  void addJobs(queue, random);
  await cluster.sleep(500);
  process.suspend();
  process.host.suspend();
  crash();
  for (const id of cluster.nodeIds) cluster.node(id).crash();
  // The simulated client outlives the process, so its requests must expire first.
  await cluster.sleep(6000);
  for (const node of others) node.restart();
  replaceSequencer(cluster);
}

/** Returns the records that only one node has, whose writes cannot have been acknowledged. */
function keysWithOneReplica(cluster: SimulatedCluster): RecordKey[] {
  const { world } = Reflect.get(cluster, 'recorded') as { world: World };
  return storedKeys(world)
    .filter(
      ({ partition, key }) =>
        world.nodes.filter((node) => world.store(node).get(partition, key) !== null).length === 1,
    )
    .map(({ key }) => key);
}

/**
 * Drains or lists a queue, and deletes the jobs that are reported as lost, as the error advises.
 * @throws if a lost job had more than one replica before the faults
 */
async function withoutLostJobs<T>(
  queue: JobQueue<Task>,
  unreplicated: readonly RecordKey[],
  read: () => Promise<T>,
): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (!isRingletError(error, 'RINGLET_RECORD_CORRUPT')) throw error;
    const id = /map jobs\/(\S+) may have been lost/.exec(error.message)?.[1];
    if (id === undefined) throw error;
    const others = unreplicated.filter((key) => describeKey(key) !== `map jobs/${id}`);
    if (others.length === unreplicated.length) throw error;
    await queue.jobs.delete(id);
    return withoutLostJobs(queue, others, read);
  }
}

async function checkLiveness(cluster: SimulatedCluster, random: Prng): Promise<void> {
  cluster.healFaults();
  await crashWithWritesInDoubt(cluster, random);
  const stop = new AbortController();
  const { signal } = stop;
  const handle = (task: Task) => {
    const result: Task = { tags: [...task.tags] };
    task.tags = new Set(task.tags);
    void cluster.sleep(1).then(() => Object.assign(result, task));
    return result;
  };
  const workers = range(1 + random.int(2)).map(() =>
    openQueue(new SimulatedProcess(cluster)).work(handle, { signal }),
  );
  const queue = openQueue(new SimulatedProcess(cluster));
  const pending = new Set<string>();
  const track = (name: string, wait: Promise<unknown>) => {
    pending.add(name);
    wait.then(
      () => pending.delete(name),
      (error: unknown) => isRingletError(error, 'RINGLET_ABORTED') || pending.add(`${error}`),
    );
  };
  track('result()', queue.result('kept', { signal }));
  track('drain() during the faults', queue.drain({ signal }));
  await cluster.sleep(random.int(8000));
  cluster.heal();
  const unreplicated = keysWithOneReplica(cluster);
  cluster.startFaults();
  await Promise.all([addJobs(queue, random), cluster.sleep(random.int(3000))]);
  cluster.healFaults();

  await cluster.sleep(BOUND_MS / 2);
  track(
    'drain() after the faults',
    withoutLostJobs(queue, unreplicated, () => queue.drain({ signal })),
  );
  await cluster.sleep(BOUND_MS / 2);
  const problems = [...pending].map((name) => `${name} has not returned`);
  // The dispatcher may never learn of a lost job, which only the listing then reports.
  for (const { id, state } of await withoutLostJobs(queue, unreplicated, () =>
    listed(queue.list()),
  ))
    if (state !== 'done') problems.push(`job ${id} is ${state}`);
  const leaseCount = (await queue.stats()).workers;
  if (leaseCount !== workers.length)
    problems.push(`${workers.length} workers have ${leaseCount} leases`);
  if (problems.length > 0)
    throw new Error(`${BOUND_MS} ms after the faults have healed: ${problems.join(', ')}`);
  stop.abort();
  await Promise.all(workers);
}

export function sweepJobLiveness(
  from: number,
  seeds: number,
  onSeed?: () => void,
): Promise<SimulateReport> {
  return simulate({
    ...{ from, seeds, onSeed, nodes: 3, partitions: 8, requestTimeoutMs: 1000 },
    workload: (cluster, { random }) => checkLiveness(cluster, random),
  });
}
