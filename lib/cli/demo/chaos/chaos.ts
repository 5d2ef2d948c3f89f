/**
 * The chaos test of `ringlet replay carts --chaos`. It injects the faults of a seeded plan
 * (`chaos-plan.ts`) into a cluster with real threads and files.
 *
 * Invariant: the faults are injected in the order of the plan while lines are being added. If a
 * step is due before the previous one has finished, the input waits, so that a short file does not
 * end before its faults.
 */
import { locateNode, searchCluster } from '../../../../workers/internal.ts';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { Prng } from '../../../core/base/prng.ts';
import type { Cluster, ClusterConfig } from '../../../index.ts';
import { InputError } from '../../../terminal/exit.ts';
import { isRepaired, waitUntilRepaired } from '../../../terminal/repair.ts';
import { CHAOS_NODES_MIN, type ChaosAction, type ChaosStep, drawChaosPlan } from './chaos-plan.ts';
import type { FaultInjector } from './fault-injector.ts';
import { corruptFile, wipeFiles } from './file-faults.ts';

/**
 * The minimum and maximum durations of injected faults. Faults start and end at positions in the
 * invoice file, so without these limits their duration would depend only on the write speed.
 */
const STEP_MS_MIN = 300;
const PARTITION_MS_MAX = 3000;
const DOWN_MS_MAX = 15_000;

/** The time limit for repairing all replicas after faults. */
export const REPAIR_MS_MAX = 300_000;

/**
 * The anti-entropy interval during a chaos run. With the default of 10 s, the final repair would
 * take too long.
 */
export const CHAOS_ANTI_ENTROPY_MS = 1000;

/** The number of injected faults of each type, as printed by `--json`. */
export interface ChaosCounts {
  /**
   * The number of node kills, including those of nodes whose files were then deleted or corrupted.
   */
  kills: number;
  cuts: number;
  wipes: number;
  damages: number;
  /**
   * The number of stores that were found corrupt when they were opened, and were replaced by empty
   * ones.
   */
  setAside: number;
}

interface ChaosOptions {
  readonly cluster: Cluster;
  readonly faults: FaultInjector;
  readonly lineCount: number;
  readonly signal: AbortSignal;
  /** Resolves when no write of an invoice line is in flight. */
  readonly drain: () => Promise<void>;
  /**
   * Receives a description of each chaos event. Network partitions, kills and restarts are
   * excluded, because `FaultInjector` reports them itself.
   */
  readonly onEvent: (event: string) => void;
}

/**
 * Checks that the cluster can survive the loss of one node's files.
 * @throws {InputError} if a cluster with this configuration would lose data
 */
export function checkChaos({ nodes, replication, durability }: ClusterConfig): void {
  const problem =
    durability === 'memory'
      ? 'data files on disk. Use --durability full or --durability normal.'
      : nodes.length < CHAOS_NODES_MIN
        ? `at least ${CHAOS_NODES_MIN} nodes. Raise --nodes.`
        : replication.w < 2
          ? "a write quorum of at least 2, because it destroys a node's files. Raise W in --replication."
          : null;
  if (problem !== null) throw new InputError(`--chaos needs ${problem}`);
}

/**
 * Checks that the files which the run destroys hold only the replay's own bucket, with the cluster's
 * replication factor.
 * @throws {InputError} if the cluster has any other data
 */
export async function checkNoOtherData(
  cluster: Cluster,
  ownBucket: string,
  signal: AbortSignal,
): Promise<void> {
  for await (const line of cluster.export({ signal })) {
    const { bucket, n } = JSON.parse(line) as { readonly bucket?: string; readonly n?: number };
    if (bucket === ownBucket && n === undefined) continue;
    throw new InputError(
      '--chaos deletes and corrupts files, but the data directory holds data that the replay did not write. Pass a new directory to --data, or omit the option.',
    );
  }
}

/** Injects the planned faults of one run as the replay progresses through its lines. */
export class Chaos {
  readonly counts: ChaosCounts = { kills: 0, cuts: 0, wipes: 0, damages: 0, setAside: 0 };
  private readonly options: ChaosOptions;
  private readonly steps: ChaosStep[];
  private readonly random: Prng;
  /** Settles when the most recently started step of the fault schedule has finished. */
  private inFlight = Promise.resolve();
  /** True unless the last repair step timed out before all replicas were repaired. */
  private isRepaired = true;

  constructor(options: ChaosOptions) {
    const { cluster, onEvent } = options;
    const { seed } = cluster.config;
    this.options = options;
    this.steps = drawChaosPlan(seed, cluster.nodeIds);
    this.random = new Prng(seed).split('damage');
    cluster.events.on('store', ({ node, status }) => {
      if (status === 'recovered') return;
      if (status === 'quarantined') this.counts.setAside += 1;
      onEvent(`node ${node}: its store is ${status}`);
    });
  }

  /** True if all planned steps have been started and the last repair succeeded. */
  get isComplete(): boolean {
    return this.steps.length === 0 && this.isRepaired;
  }

  /**
   * Starts the faults that are due. Call this before each invoice line is written.
   * @param count The number of lines before this one.
   */
  async beforeLine(count: number): Promise<void> {
    while (this.steps.length > 0 && count >= this.steps[0]!.fraction * this.options.lineCount) {
      await this.inFlight;
      const { action } = this.steps.shift()!;
      this.inFlight = this.perform(action);
      // This handler only prevents an unhandled rejection. The error is thrown later, when the next
      // step of the schedule awaits the promise.
      this.inFlight.catch(() => {});
      if (action.type === 'repair') await this.inFlight;
    }
  }

  /**
   * Runs the remaining steps of the fault schedule. The caller must then call `FaultInjector.end`
   * to clear any faults that are still active.
   */
  async end(): Promise<void> {
    await this.beforeLine(Number.POSITIVE_INFINITY);
    await this.inFlight;
  }

  private async perform(action: ChaosAction): Promise<void> {
    const pauseMs = action.type === 'repair' ? 0 : STEP_MS_MIN;
    await Promise.all([this.start(action), hostTime.sleep(pauseMs)]);
  }

  private start(action: ChaosAction): Promise<void> {
    const { faults } = this.options;
    switch (action.type) {
      case 'cut':
        this.counts.cuts += 1;
        return faults.partition(PARTITION_MS_MAX, action.cut);
      case 'heal':
        return faults.heal();
      case 'kill':
        return this.kill(action.node);
      case 'wipe':
        return this.killAndDestroyFiles(action.node, 'wipes', () =>
          wipeFiles(this.directoryOf(action.node), action.node),
        );
      case 'damage':
        return this.killAndDestroyFiles(action.node, 'damages', () =>
          corruptFile(this.directoryOf(action.node), action.node, this.random),
        );
      case 'restart':
        return faults.restart();
      case 'repair':
        return this.repair();
    }
  }

  private directoryOf(node: string): string {
    return locateNode(searchCluster([this.options.cluster.dataDir])!, node).path;
  }

  /**
   * Kills a node and deletes or corrupts its files. The step is skipped if the last repair failed,
   * because the node might then hold the only replica of a write.
   */
  private async killAndDestroyFiles(
    node: string,
    counter: 'wipes' | 'damages',
    damage: () => string,
  ): Promise<void> {
    if (!this.isRepaired) return;
    await this.kill(node, damage);
    this.counts[counter] += 1;
  }

  private async kill(node: string, damage: (() => string) | null = null): Promise<void> {
    this.counts.kills += 1;
    await this.options.faults.kill(DOWN_MS_MAX, { node, damage });
  }

  private async repair(): Promise<void> {
    const { cluster, faults, drain, signal, onEvent } = this.options;
    await drain();
    await faults.heal();
    await faults.restart();
    const { report, seconds } = await waitUntilRepaired(cluster, REPAIR_MS_MAX, signal);
    this.isRepaired = isRepaired(report);
    const outcome = this.isRepaired ? 'all replicas repaired' : 'replicas still not repaired';
    onEvent(`${outcome} after ${seconds.toFixed(1)} s`);
  }
}
