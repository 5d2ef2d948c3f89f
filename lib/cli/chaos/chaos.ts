/**
 * Carries out the faults of a run with `--chaos` on a cluster with real threads and files.
 *
 * Invariant: faults happen in the order of the plan, while lines are added. Lines wait where a fault is due and the one
 * before it has not ended, so that a short file does not run past all faults.
 */
import { hostTime } from '../../../workers/system/host-time.ts';
import { Prng } from '../../core/base/prng.ts';
import type { Cluster, ClusterConfig } from '../../index.ts';
import { InputError } from '../../terminal/exit.ts';
import { CHAOS_NODES_MIN, type ChaosAction, type ChaosStep, drawChaosPlan } from './chaos-plan.ts';
import type { Faults } from './faults.ts';
import { damageFile, wipeFiles } from './file-faults.ts';
import { isRepaired, waitUntilRepaired } from './repair.ts';

/** How long a fault lasts at least, and at most, however many lines are added meanwhile. */
const STEP_MS_MIN = 300;
const CUT_MS_MAX = 3000;
const DOWN_MS_MAX = 15_000;

/** How long a cluster may take to restore all copies after faults. */
export const REPAIR_MS_MAX = 300_000;

/** How often nodes compare their copies. With the usual 10 s a run would end long after its last line. */
export const CHAOS_ANTI_ENTROPY_MS = 1000;

/** How often each fault happened. */
export interface ChaosCounts {
  /** Includes the kills of nodes whose files were destroyed. */
  kills: number;
  cuts: number;
  wipes: number;
  damages: number;
  /** Stores that were found damaged when they were opened, and replaced by empty ones. */
  setAside: number;
}

interface ChaosOptions {
  readonly cluster: Cluster;
  readonly faults: Faults;
  readonly lineCount: number;
  readonly signal: AbortSignal;
  /** Settles when no line is under way. */
  readonly drain: () => Promise<void>;
  /** Called with a description of each event that {@link Faults} does not report itself. */
  readonly onEvent: (event: string) => void;
}

/** @throws {InputError} if a cluster with this configuration would lose data along with one node's files */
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

/** Runs the faults of one run as its lines are added. */
export class Chaos {
  readonly counts: ChaosCounts = { kills: 0, cuts: 0, wipes: 0, damages: 0, setAside: 0 };
  private readonly options: ChaosOptions;
  private readonly steps: ChaosStep[];
  private readonly random: Prng;
  /** Settles when the step that was begun last has ended. */
  private underWay = Promise.resolve();
  /** False from the moment that files are destroyed until all copies are restored. */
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

  /** True if all that was planned has happened. */
  get isComplete(): boolean {
    return this.steps.length === 0 && this.isRepaired;
  }

  /** Starts the faults that are due. Call it before each line. @param count Lines before this one. */
  async beforeLine(count: number): Promise<void> {
    while (this.steps.length > 0 && count >= this.steps[0]!.share * this.options.lineCount) {
      await this.underWay;
      const { action } = this.steps.shift()!;
      this.underWay = this.perform(action);
      // The next step waits for this one and gets its error.
      this.underWay.catch(() => {});
      if (action.type === 'repair') await this.underWay;
    }
  }

  /** Carries out the remaining steps. Faults that are still in place are left for `Faults.end`. */
  async end(): Promise<void> {
    await this.beforeLine(Number.POSITIVE_INFINITY);
    await this.underWay;
  }

  private async perform(action: ChaosAction): Promise<void> {
    const pauseMs = action.type === 'repair' ? 0 : STEP_MS_MIN;
    await Promise.all([this.start(action), hostTime.sleep(pauseMs)]);
  }

  private start(action: ChaosAction): Promise<void> {
    const { faults, cluster } = this.options;
    switch (action.type) {
      case 'cut':
        this.counts.cuts += 1;
        return faults.cut(CUT_MS_MAX, action.cut);
      case 'heal':
        return faults.heal();
      case 'kill':
        return this.kill(action.node);
      case 'wipe':
        return this.killAndDamage(action.node, 'wipes', () =>
          wipeFiles(cluster.dataDir, action.node),
        );
      case 'damage':
        return this.killAndDamage(action.node, 'damages', () =>
          damageFile(cluster.dataDir, action.node, this.random),
        );
      case 'restart':
        return faults.restart();
      case 'repair':
        return this.repair();
    }
  }

  /** Kills a node and destroys its files, unless the last repair failed: then a copy might be the only one left. */
  private async killAndDamage(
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
