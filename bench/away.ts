/**
 * The benchmark `npm run bench -- away`, which measures how long replicas take to converge after a
 * node outage, and how much the repair (hinted handoff and anti-entropy) increases request latency.
 *
 * The cluster has 5 nodes with N=3, R=2, W=2 and durability `full`. One node is down while the
 * second half of the keys is written. It restarts with its files in one run and without them in the
 * other. Requests arrive at a fixed rate, half reads and half writes, and latency is measured from
 * each request's scheduled start.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Command, Option } from 'commander';
import type { Bucket } from '../lib/api/bucket/bucket.ts';
import { RunningCluster } from '../lib/api/cluster/cluster.ts';
import type { VerifyReport } from '../lib/api/cluster/verification.ts';
import { type ActorAddress, bucketPrefix, recordKey } from '../lib/core/base/address.ts';
import { binaryStringOf } from '../lib/core/base/bytes.ts';
import { hashKey } from '../lib/core/base/hash.ts';
import { PreferenceLists } from '../lib/core/ring/preference-lists.ts';
import { partitionOfHash } from '../lib/core/ring/ring.ts';
import { Latencies } from '../lib/terminal/latencies.ts';
import { integer } from '../lib/terminal/options.ts';
import { round } from '../lib/terminal/output.ts';
import { markPathIn, storePathIn } from '../workers/directory/directory-names.ts';
import { type OpenedHost, openHost } from '../workers/host/open-host.ts';
import type { NodeStats } from '../workers/transport/thread-messages.ts';
import { contentSuffixes } from '../workers/wal/file-names.ts';
import { positive, readArguments } from './harness/command.ts';
import { createDataset, type Dataset, indexAt, valueAt } from './harness/dataset.ts';
import { numbers, performAll, runDuring } from './harness/phase.ts';
import { backlogOf, untilIdle } from './harness/rest.ts';

const BUCKET = 'bench';
const NODE = 'c';

interface AwayOptions {
  readonly keyCount: number;
  /** The request rate, per second. */
  readonly rate: number;
  /** The duration of the measured phases before the outage and after the repair. */
  readonly seconds: number;
  /** True if the node's files are deleted before it restarts. */
  readonly isWiped: boolean;
}

/** The request counts and latency percentiles of one phase. Percentiles are in milliseconds. */
interface Latency {
  readonly count: number;
  readonly failedCount: number;
  readonly p50: number;
  readonly p99: number;
  readonly p999: number;
}

interface AwayResult {
  readonly node: 'away' | 'wiped';
  /** The number of replicas that the node was missing when it restarted. */
  readonly lackedCount: number;
  /** The number of hints that other nodes had stored for the node while it was down. */
  readonly hintCount: number;
  /** The time from the node's restart until hinted handoff and anti-entropy had finished. */
  readonly seconds: number;
  readonly keysPerSecond: number;
  readonly before: Latency;
  readonly during: Latency;
  readonly after: Latency;
  /** The result of comparing all replicas at the end of the run. */
  readonly verified: VerifyReport;
}

class AwayBench {
  private readonly opened: OpenedHost;
  private readonly cluster: RunningCluster<NodeStats>;
  private readonly bucket: Bucket<Uint8Array>;
  private readonly dataset: Dataset;
  private readonly options: AwayOptions;
  /** The latest known causal context of each key, by key index. */
  private readonly contexts: (string | undefined)[];
  private operation = 0;

  constructor(opened: OpenedHost, options: AwayOptions) {
    this.opened = opened;
    this.cluster = new RunningCluster<NodeStats>(opened);
    this.bucket = this.cluster.bucket(BUCKET);
    this.options = options;
    this.dataset = createDataset(options.keyCount);
    this.contexts = new Array(options.keyCount);
  }

  async run(): Promise<AwayResult> {
    const { keyCount, seconds, isWiped } = this.options;
    const half = Math.floor(keyCount / 2);
    const node = this.cluster.node(NODE);
    await this.load(0, half);
    await untilIdle(this.cluster);
    const before = await this.measure(half, () => setTimeout(seconds * 1000));
    await node.kill();
    await this.load(half, keyCount);
    const hintCount = (await backlogOf(this.cluster)).hintCount;
    if (isWiped) this.removeFiles();

    const startMs = performance.now();
    await node.restart();
    let elapsed = 0;
    const during = await this.measure(keyCount, async () => {
      await untilIdle(this.cluster);
      elapsed = (performance.now() - startMs) / 1000;
    });
    const after = await this.measure(keyCount, () => setTimeout(seconds * 1000));
    await untilIdle(this.cluster);
    const verified = await this.cluster.verify();
    const lackedCount = this.ownedCount(isWiped ? 0 : half, keyCount);
    return {
      node: isWiped ? 'wiped' : 'away',
      lackedCount,
      hintCount,
      seconds: round(elapsed, 2),
      keysPerSecond: Math.round(lackedCount / elapsed),
      before,
      during,
      after,
      verified,
    };
  }

  /** Writes the keys `from` to `to - 1` as fast as possible. */
  private async load(from: number, to: number): Promise<void> {
    await performAll(numbers(from, to), async (index) => {
      const key = this.dataset.keys[index]!;
      const { context } = await this.bucket.put(key, valueAt(this.dataset, index));
      this.contexts[index] = context;
    });
  }

  /**
   * Measures request latency while `work` runs. Requests go to the first `keyCount` keys at the
   * fixed rate.
   */
  private async measure(keyCount: number, work: () => Promise<unknown>): Promise<Latency> {
    const latencies = new Latencies();
    await runDuring(work, {
      targetPerSecond: this.options.rate,
      next: () => keyCount,
      perform: (count) => this.request(count),
      finish: (_, latencyMs, error) => latencies.record('', latencyMs, error),
    });
    const { operations, errors, p50, p99, p999 } = latencies.total(0);
    return { count: operations, failedCount: errors, p50, p99, p999 };
  }

  /** Reads or writes one of the first `keyCount` keys. */
  private async request(keyCount: number): Promise<void> {
    const operation = this.operation++;
    const index = indexAt(this.dataset, operation) % keyCount;
    const key = this.dataset.keys[index]!;
    const context = this.contexts[index];
    if (operation % 2 === 0 || context === undefined) {
      this.contexts[index] = (await this.bucket.get(key)).context;
    } else {
      const result = await this.bucket.put(key, valueAt(this.dataset, operation), { context });
      this.contexts[index] = result.context;
    }
  }

  private removeFiles(): void {
    const { dataDir } = this.opened;
    const file = storePathIn(dataDir, NODE);
    for (const suffix of contentSuffixes) fs.rmSync(file + suffix, { force: true });
    fs.rmSync(markPathIn(dataDir, NODE), { force: true });
  }

  /** Counts the keys from `from` to `to - 1` for which the restarted node is a replica node. */
  private ownedCount(from: number, to: number): number {
    const { ring, replication } = this.opened.environment;
    const lists = new PreferenceLists(ring);
    const prefix = bucketPrefix(BUCKET);
    const node = this.cluster.nodeIds.indexOf(NODE) as ActorAddress;
    return this.dataset.keys.slice(from, to).filter((key) => {
      const { high } = hashKey(recordKey(prefix, binaryStringOf(key)), ring.hashSeed);
      return lists.of(partitionOfHash(ring, high), replication.n).includes(node);
    }).length;
  }
}

async function runAway(options: AwayOptions): Promise<AwayResult> {
  const dataDir = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-away-'));
  try {
    const opened = await openHost({ dataDir, nodes: 5, threads: 2, durability: 'full', seed: 1 });
    try {
      return await new AwayBench(opened, options).run();
    } finally {
      await opened.host.close();
    }
  } finally {
    fs.rmSync(dataDir, { recursive: true, force: true });
  }
}

interface AwayArguments {
  readonly json?: boolean;
  readonly keys: number;
  readonly rate: number;
  readonly seconds: number;
  readonly node?: string;
}

const values = readArguments<AwayArguments>(
  new Command('npm run bench -- away')
    .description(
      'Measure how long a node takes to catch up after downtime or after losing its files, and how the repair affects request latency.',
    )
    .option('--keys <count>', 'number of keys', integer(10, 100_000_000), 200_000)
    .option(
      '--rate <count>',
      'requests per second during the measurement',
      integer(1, 1_000_000),
      500,
    )
    .option(
      '--seconds <count>',
      'seconds to measure before the outage and after the repair',
      positive(3600),
      30,
    )
    .addOption(
      new Option(
        '--node <case>',
        'measure only a node that restarts with its files (away) or without them (wiped); by default, measure both',
      ).choices(['away', 'wiped']),
    )
    .option('--json', 'print the result as one JSON object'),
);

const results: (AwayResult & { readonly ratio: number })[] = [];
for (const node of values.node === undefined ? ['away', 'wiped'] : [values.node]) {
  const result = await runAway({
    keyCount: values.keys,
    rate: values.rate,
    seconds: values.seconds,
    isWiped: node === 'wiped',
  });
  const { before, during, after } = result;
  const ratio = round(during.p999 / before.p999, 2);
  results.push({ ...result, ratio });
  if (values.json) continue;
  console.log(
    `The node restarted ${node === 'wiped' ? 'without' : 'with'} its files and was missing ${result.lackedCount} keys (${result.hintCount} hints). ` +
      `The repair took ${result.seconds} s (${result.keysPerSecond} keys/s) ` +
      `and left ${result.verified.divergedCount} divergent keys and ${result.verified.hintCount} hints.`,
  );
  console.log('Request latency before, during and after the repair, in ms:');
  console.table({ before, during, after });
  console.log(`p99.9 latency during the repair: ${ratio}× the latency before (goal: at most 1.5×)`);
}
if (values.json) console.log(JSON.stringify({ results, nodeVersion: process.version }));
