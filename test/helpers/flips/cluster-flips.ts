/**
 * Corrupts the files of one node in a cluster. All other replicas are intact, so a quorum read must
 * return the latest write, and a repair must make all replicas converge.
 *
 * In each round, a process writes all keys and is killed. One node's files are corrupted as the
 * process left them, and the cluster is opened, read and repaired. Then single nodes are killed,
 * corrupted and restarted while the others keep running.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { markPathIn, storePathIn } from '../../../workers/storage/directory/directory-names.ts';
import { openThreads, type ThreadCluster } from '../cluster/cluster-threads.ts';
import {
  CrashedCluster,
  isConverged,
  problemsWith,
  untilConverged,
} from '../crash/crashed-cluster.ts';
import { writeOf } from '../crash/marked-values.ts';
import { type DamageKind, damage, filesOf, type StoreFiles } from './damage.ts';
import type { FlipCounts } from './store-flips.ts';

const KEY_COUNT = 150;
/**
 * The number of corruptions per round: one after the process is killed, and the rest while the
 * cluster runs.
 */
const ROUND_DAMAGE_COUNT = 4;
const READ_ATTEMPT_COUNT = 20;

const options: ClusterOptions = {
  nodes: 4,
  threads: 2,
  partitions: 16,
  durability: 'normal',
  seed: 1,
  readRepairSample: 0,
  background: { probeMs: 50, idleProbeMs: 200, handoffMs: 20, antiEntropyMs: 300, collectMs: 500 },
  // Small write buffers ensure that every part of the files contains records.
  limits: { bufferCountMax: 60, bufferBytesMax: 100_000 },
};

/** Repeatedly corrupts a cluster in its own data directory. */
export class ClusterFlips {
  private readonly dataDir: string;
  private readonly random: Prng;
  private readonly processes: CrashedCluster;

  constructor(dataDir: string, seed: number) {
    this.dataDir = dataDir;
    this.random = new Prng(seed).split('cluster flips');
    this.processes = new CrashedCluster({ ...options, dataDir }, KEY_COUNT);
  }

  /** Applies one corruption for each element of `kinds`, and counts the outcomes. */
  async run(kinds: readonly DamageKind[], counts: FlipCounts): Promise<void> {
    for (let from = 0; from < kinds.length; from += ROUND_DAMAGE_COUNT) {
      await this.round(kinds.slice(from, from + ROUND_DAMAGE_COUNT), counts);
    }
  }

  private async round(
    [first, ...others]: readonly DamageKind[],
    counts: FlipCounts,
  ): Promise<void> {
    await this.processes.run('once', undefined, this.random.int(200));
    const ends: (() => Promise<void>)[] = [];
    try {
      const victim = this.pickNode();
      const { text } = damage(this.filesOf(victim), first!, this.random);
      const opening = await this.open(ends, victim);
      const { threads } = opening;
      await this.judge(threads, victim, text, opening.isRefused, counts);
      for (const kind of others) await this.damageRunning(threads, kind, counts);
    } finally {
      for (const end of ends) await end();
    }
  }

  private async damageRunning(
    threads: ThreadCluster,
    kind: DamageKind,
    counts: FlipCounts,
  ): Promise<void> {
    const victim = this.pickNode();
    const node = threads.cluster.node(victim);
    threads.events.all.splice(0);
    await node.kill();
    const { text } = damage(this.filesOf(victim), kind, this.random);
    let isRefused = false;
    try {
      await node.restart();
    } catch (error) {
      if (!isRingletError(error)) throw error;
      isRefused = true;
      this.removeFiles(victim);
      await node.restart();
    }
    await this.judge(threads, victim, text, isRefused, counts);
  }

  private pickNode(): string {
    return this.random.pick(['a', 'b', 'c', 'd']);
  }

  private filesOf(node: string): StoreFiles {
    return filesOf(storePathIn(this.dataDir, node), markPathIn(this.dataDir, node));
  }

  /**
   * Deletes the files of a node that cannot start, as an operator would. The other nodes have
   * replicas of its records.
   */
  private removeFiles(node: string): void {
    for (const file of Object.values(this.filesOf(node)).flat()) fs.rmSync(file, { force: true });
  }

  private async open(ends: (() => Promise<void>)[], victim: string) {
    const teardown = (end: () => Promise<void>) => ends.push(end);
    const settings = { ...options, dataDir: this.dataDir };
    try {
      return { threads: await openThreads({ teardown }, settings), isRefused: false };
    } catch (error) {
      if (!isRingletError(error)) throw error;
      this.removeFiles(victim);
      return { threads: await openThreads({ teardown }, settings), isRefused: true };
    }
  }

  /**
   * Classifies a corruption by reading all keys, repairing the cluster, and reading all keys again.
   */
  private async judge(
    threads: ThreadCluster,
    victim: string,
    text: string,
    isRefused: boolean,
    counts: FlipCounts,
  ): Promise<void> {
    const { cluster } = threads;
    const readings = new Readings(threads, this.processes);
    await readings.readAll(false);
    const isNoticed = isRefused || readings.hasFailed || (await isDamageNoticed(threads, victim));
    const report = await cluster.verify();
    const isDetected = isNoticed || !isConverged(report);
    await cluster.repair();
    const repaired = await untilConverged(cluster);
    if (isConverged(repaired)) await readings.readAll(true);
    else readings.problems.push(`not repaired: ${JSON.stringify(repaired)}`);
    if (readings.problems.length > 0) {
      counts.wrong.push(`${path.basename(text)}: ${readings.problems.slice(0, 3).join('; ')}`);
    } else if (isDetected) {
      counts.detected++;
      counts.repaired++;
    } else {
      counts.harmless++;
    }
  }
}

/** Reads all keys through every node and collects the wrong results. */
class Readings {
  readonly problems: string[] = [];
  /** True if a read has failed, which counts as detecting the corruption. */
  hasFailed = false;
  private readonly threads: ThreadCluster;
  private readonly processes: CrashedCluster;

  constructor(threads: ThreadCluster, processes: CrashedCluster) {
    this.threads = threads;
    this.processes = processes;
  }

  /**
   * Reads each key through each node, both with a quorum and from the node's own replica.
   * @param isRepaired True if every replica must be up to date by now.
   */
  async readAll(isRepaired: boolean): Promise<void> {
    const { cluster } = this.threads;
    await Promise.all(cluster.nodeIds.map((id) => this.readThrough(id, isRepaired)));
  }

  private async readThrough(id: string, isRepaired: boolean): Promise<void> {
    const { bucketAt, replicasOf } = this.threads;
    const { keys, log } = this.processes;
    const bucket = await bucketAt(id, 'b');
    const readOwn = async (key: string): Promise<void> => {
      const own = (await this.read(() => bucket.get(key, { r: 1, strict: true }))) ?? [];
      if (isRepaired) this.problems.push(...problemsWith(log, key, own));
      else if (!own.every((value) => isPossible(this.processes, key, value))) {
        this.problems.push(`${key}: ${own} at ${id}`);
      }
    };
    const readQuorum = async (key: string): Promise<void> => {
      const siblings = await this.read(() => bucket.get(key));
      if (siblings === null) this.problems.push(`${key} cannot be read through ${id}`);
      else this.problems.push(...problemsWith(log, key, siblings));
    };
    // The node's own replicas are read first, because quorum reads would repair them.
    await Promise.all(keys.filter((key) => replicasOf('b', key).includes(id)).map(readOwn));
    await Promise.all(keys.map(readQuorum));
  }

  /**
   * Reads a key with retries. Returns `null` if the record is reported as corrupt or all attempts
   * fail.
   */
  private async read(get: () => Promise<{ siblings: readonly string[] }>) {
    for (let attempt = 0; attempt < READ_ATTEMPT_COUNT; attempt++) {
      try {
        return (await get()).siblings;
      } catch (error) {
        if (!isRingletError(error)) throw error;
        this.hasFailed = true;
        if (error.code === 'RINGLET_RECORD_CORRUPT') return null;
        // The delay gives a node that detected a corrupt store time to restart.
        await setTimeout(100);
      }
    }
    return null;
  }
}

function isPossible({ log }: CrashedCluster, key: string, value: string): boolean {
  const id = writeOf(key, value);
  return id !== null && log.isPossible(id, key);
}

/** Returns true if the node detects the corruption by the end of its first scrub. */
async function isDamageNoticed(
  { cluster, events }: ThreadCluster,
  victim: string,
): Promise<boolean> {
  for (;;) {
    const isReported = [...cluster.events.recent, ...events.all].some(
      (event) => event.type === 'store' && event.node === victim && event.status !== 'recovered',
    );
    if (isReported) return true;
    const stats = await cluster.node(victim).stats();
    if (stats !== null && stats.store.corruptCount > 0) return true;
    if (stats !== null && stats.counters.scrubPassCount > 0) return false;
    await setTimeout(20);
  }
}
