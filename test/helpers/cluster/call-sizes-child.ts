/**
 * Prints the memory that each kind of queued call keeps alive, and the size for which the budget counts it. It needs
 * `--expose-gc`. Its arguments select the kinds, which are all of them by default.
 */
import { setImmediate } from 'node:timers/promises';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { Cluster } from '../../../lib/index.ts';
import { budgetOf } from '../../../lib/maps/api/internal.ts';
import { queuedCallsOf } from './queued-calls.ts';

const CALL_COUNT = 500;
/** The median omits a batch during which V8 has compiled code, or a table has doubled. */
const BATCH_COUNT = 3;
const WARM_UP_COUNT = 50;

type Call = (id: number) => Promise<unknown>;

const ignore = () => {};
let lastId = 0;

async function start(call: Call, count: number): Promise<void> {
  for (let left = count; left > 0; left--) call(++lastId).catch(ignore);
  await setImmediate();
}

function memoryBytes(): number {
  // The second collection waits until the buffers of the first have been freed.
  globalThis.gc!();
  globalThis.gc!();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** The calls stay queued, because the nodes are paused. */
async function openPaused(): Promise<Cluster> {
  const cluster = await Cluster.open({
    ...{ nodes: 3, threads: 0, durability: 'memory', warmUpMs: 0, requestTimeoutMs: 600_000 },
    limits: { clientRunningCountMax: 2, clientSentCountMax: 8 },
  });
  await cluster.map('indexed', { indexes: { byId: 'id' } }).count({ index: 'byId' });
  await new JobQueue(cluster, 'declared').add(0);
  for (const id of cluster.nodeIds) await cluster.node(id).pause();
  return cluster;
}

const selected = process.argv.slice(2);
const sizes: Record<string, { measured: number; counted: number }> = {};
for (let at = 0; ; at++) {
  const cluster = await openPaused();
  const calls = queuedCallsOf(cluster);
  const kind = (selected.length > 0 ? selected : Object.keys(calls))[at];
  if (kind === undefined) break;
  const call = calls[kind]!;
  const budget = budgetOf(cluster.map('plain'))!;
  // These calls fill the windows, and make the budget count every call.
  await start(calls['bucket get']!, CALL_COUNT);
  await start(call, WARM_UP_COUNT);
  const batches = [];
  for (let memory = memoryBytes(); batches.length < BATCH_COUNT; ) {
    const [earlierMemory, earlierUsed] = [memory, budget.usedBytes];
    await start(call, CALL_COUNT);
    memory = memoryBytes();
    batches.push({
      measured: Math.round((memory - earlierMemory) / CALL_COUNT),
      counted: Math.round((budget.usedBytes - earlierUsed) / CALL_COUNT),
    });
  }
  sizes[kind] = batches.sort((a, b) => a.measured - b.measured)[BATCH_COUNT >> 1]!;
  await cluster.close();
}
process.stdout.write(JSON.stringify(sizes), () => process.exit(0));
