/**
 * The benchmark `npm run bench -- transfer`, which measures partition transfer throughput when one
 * node takes over nearly the whole ring. It uses two nodes on two threads, a replication factor of
 * 1, 100-byte values, durability `full` and no concurrent requests.
 *
 * The transfer time ends when the receiving node has filled its last partition. The anti-entropy
 * that follows counts only toward the duration of the whole membership change.
 */
import { setTimeout } from 'node:timers/promises';
import { Command } from 'commander';
import { RunningCluster } from '../lib/api/cluster/cluster.ts';
import { nodeAddress } from '../lib/core/base/address.ts';
import { integer } from '../lib/terminal/options.ts';
import { type OpenedThreads, openHost } from '../workers/host/open-host.ts';
import type { NodeStats } from '../workers/transport/thread-messages.ts';
import { readArguments } from './harness/command.ts';
import { createDataset, valueAt } from './harness/dataset.ts';
import { median } from './harness/measurement.ts';
import { numbers, performAll } from './harness/phase.ts';

/** The interval at which the receiving node's counters are polled. */
const POLL_MS = 10;
/**
 * The latency window of admission control. Requests older than this no longer throttle background
 * work.
 */
const WINDOW_MS = 1000;
const NEW_OWNER = nodeAddress(1);

interface TransferResult {
  readonly recordCount: number;
  /** The total size of the transferred keys and records. */
  readonly bytes: number;
  readonly seconds: number;
  /** The CPU time of all threads during the transfer. */
  readonly cpuSeconds: number;
  /** The duration of the whole membership change, including the final anti-entropy. */
  readonly changeSeconds: number;
}

async function runTransfer(recordCount: number): Promise<TransferResult> {
  const nodes = [
    { id: 'a', weight: 100 },
    { id: 'b', weight: 0.01 },
  ];
  const replication = { n: 1, r: 1, w: 1 };
  const background = { latencyWindowMs: WINDOW_MS };
  const opened = await openHost({ nodes, threads: 2, replication, background, seed: 1 });
  try {
    await load(opened, recordCount);
    await setTimeout(2 * WINDOW_MS);
    return await moveAll(opened);
  } finally {
    await opened.host.close();
  }
}

async function load(opened: OpenedThreads, recordCount: number): Promise<void> {
  const bucket = new RunningCluster<NodeStats>(opened).bucket('bench');
  const dataset = createDataset(recordCount);
  await performAll(numbers(0, recordCount), async (index) => {
    await bucket.put(dataset.keys[index]!, valueAt(dataset, index));
  });
}

async function moveAll({ host }: OpenedThreads): Promise<TransferResult> {
  const adjust = { type: 'adjust', address: NEW_OWNER, weight: 1e6, rack: null } as const;
  const { client } = await host.openClient();
  const changedMs = performance.now();
  await client.changeRing([{ id: 1, request: adjust }], { timeoutMs: 5000, signal: null });
  let startMs = changedMs;
  let cpu = process.cpuUsage();
  let end: Pick<TransferResult, 'seconds' | 'cpuSeconds'> | null = null;
  for (;;) {
    const stats = await host.stats();
    const nowMs = performance.now();
    const { counters, transfers } = stats.flatMap((thread) => thread.nodes)[1]!;
    const { transferRecordCount: recordCount, transferBytes: bytes } = counters;
    if (recordCount === 0) {
      startMs = nowMs;
      cpu = process.cpuUsage();
    } else if (end === null && transfers.every(({ state }) => state === 'filled')) {
      const { user, system } = process.cpuUsage(cpu);
      end = { seconds: (nowMs - startMs) / 1000, cpuSeconds: (user + system) / 1e6 };
    }
    if (end !== null && counters.owedCount === 0) {
      return { recordCount, bytes, ...end, changeSeconds: (nowMs - changedMs) / 1000 };
    }
    await setTimeout(POLL_MS);
  }
}

interface TransferArguments {
  readonly json?: boolean;
  readonly records: number;
  readonly runs: number;
}

const values = readArguments<TransferArguments>(
  new Command('npm run bench -- transfer')
    .description(
      'Measure rebalancing throughput by transferring nearly all partitions from one node to another.',
    )
    .option('--records <count>', 'number of records', integer(10, 100_000_000), 400_000)
    .option('--runs <count>', 'number of runs', integer(1, 100), 3)
    .option('--json', 'print the result as one JSON object'),
);

const runs: TransferResult[] = [];
for (let run = 1; run <= values.runs; run++) {
  const result = await runTransfer(values.records);
  runs.push(result);
  if (!values.json) console.error(`run ${run}:`, JSON.stringify(result));
}
const medianOf = (value: (run: TransferResult) => number, digits: number) =>
  Number(median(runs.map(value)).toFixed(digits));
const recordsPerSecond = medianOf(({ recordCount, seconds }) => recordCount / seconds, 0);
const megabytesPerSecond = medianOf(({ bytes, seconds }) => bytes / 1e6 / seconds, 1);
const cpuMicrosPerRecord = medianOf((run) => (run.cpuSeconds * 1e6) / run.recordCount, 1);
if (values.json) {
  console.log(JSON.stringify({ recordsPerSecond, megabytesPerSecond, cpuMicrosPerRecord, runs }));
} else {
  console.log(
    `${recordsPerSecond} records/s, ${megabytesPerSecond} MB/s, ` +
      `${cpuMicrosPerRecord} µs of CPU time per record`,
  );
}
