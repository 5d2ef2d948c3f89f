/**
 * The chaos test of `ringlet replay carts --chaos`. It plays rounds of random faults on a cluster with real
 * threads and files until the input ends. The first round also wipes a node, and the second corrupts a file.
 *
 * Invariants:
 * 1. All replicas are repaired between these two rounds. With W of at least 2, no acknowledged write may be lost.
 * 2. The input is slowed down so that it lasts for both of them.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import type { Cluster, ClusterConfig } from '../../../index.ts';
import { applyFault } from '../../../scenarios/apply-fault.ts';
import { type ChaosEvent, type ChaosKind, drawChaos } from '../../../scenarios/chaos.ts';
import { Player } from '../../../scenarios/player.ts';
import { topologyOf } from '../../../scenarios/topology.ts';
import { InputError } from '../../../terminal/exit.ts';
import { isRepaired, waitUntilRepaired } from '../../../terminal/repair.ts';

/** With fewer nodes, a quorum of two is impossible while one node is down or isolated. */
const CHAOS_NODES_MIN = 3;

const ROUND_SECONDS = 5;
const FILE_FAULTS: readonly ChaosKind[] = ['wipe', 'corrupt'];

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
  readonly lineCount: number;
  readonly signal: AbortSignal;
  /** Resolves when no write of an invoice line is in flight. */
  readonly drain: () => Promise<void>;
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

export class Chaos {
  readonly counts: ChaosCounts = { kills: 0, cuts: 0, wipes: 0, damages: 0, setAside: 0 };
  /** True unless the repair between the two faults of files has timed out. */
  isComplete = true;
  private readonly options: ChaosOptions;
  private readonly startMs = hostTime.nowMs;
  private readonly playing: Promise<void>;
  /** The input waits for this promise, because replicas cannot be compared while they change. */
  private repairing: Promise<void> | null = null;
  private hasInput = true;

  constructor(options: ChaosOptions) {
    this.options = options;
    options.cluster.events.on('store', ({ node, status }) => {
      if (status === 'recovered') return;
      if (status === 'quarantined') this.counts.setAside += 1;
      options.onEvent(`node ${node}: its store is ${status}`);
    });
    this.playing = this.play();
    // The error is thrown later, by `end`.
    this.playing.catch(() => {});
  }

  /**
   * Waits until the next invoice line may be written.
   * @param count The number of lines before this one.
   */
  async beforeLine(count: number): Promise<void> {
    const lengthMs = 1000 * ROUND_SECONDS * FILE_FAULTS.length;
    const earlyMs = this.startMs + (lengthMs * count) / this.options.lineCount - hostTime.nowMs;
    if (earlyMs >= 1) await hostTime.sleep(earlyMs);
    await this.repairing;
  }

  /** Finishes the current round, which removes its faults. */
  end(): Promise<void> {
    this.hasInput = false;
    return this.playing;
  }

  private async play(): Promise<void> {
    const { cluster, signal } = this.options;
    for (let round = 0; (this.hasInput || round < FILE_FAULTS.length) && !signal.aborted; round++) {
      if (round === 1) this.repairing = this.repair();
      await this.repairing;
      const ofFiles = this.isComplete ? FILE_FAULTS.slice(round, round + 1) : [];
      const kinds: ChaosKind[] = ['kill', 'partition', 'link', ...ofFiles];
      const request = {
        kinds,
        seconds: ROUND_SECONDS,
        seed: Math.abs(cluster.config.seed - round),
      };
      const player = new Player(
        drawChaos(request, {
          config: cluster.config,
          topology: topologyOf(cluster),
          isGentle: true,
        }),
      );
      const startMs = hostTime.nowMs;
      await player.play({
        nowSeconds: () => (hostTime.nowMs - startMs) / 1000,
        hasEnded: () => signal.aborted,
        sleep: (seconds) => hostTime.sleep(1000 * seconds),
        execute: (event) => applyFault(event.fault, cluster).then(() => this.report(event)),
      });
      const failed = player.reports.find(({ error }) => error !== null);
      if (failed && !signal.aborted)
        throw new Error(`The fault "${failed.command}" failed: ${failed.error}`);
    }
  }

  private report({ name, command, words }: ChaosEvent): void {
    const { counts } = this;
    const done = { kill: 'killed', wipe: 'wiped', corrupt: 'corrupted', restart: 'restarted' }[
      name
    ];
    if (done === undefined) counts.cuts += Number(name !== 'heal');
    else counts.kills += Number(name !== 'restart');
    counts.wipes += Number(name === 'wipe');
    counts.damages += Number(name === 'corrupt');
    const cut = name === 'heal' ? 'links healed' : `links cut: ${command}`;
    this.options.onEvent(done === undefined ? cut : `node ${words[0]} ${done}`);
  }

  private async repair(): Promise<void> {
    const { cluster, drain, signal, onEvent } = this.options;
    await drain();
    const { report, seconds } = await waitUntilRepaired(cluster, REPAIR_MS_MAX, signal);
    this.isComplete = isRepaired(report);
    const outcome = this.isComplete ? 'all replicas repaired' : 'replicas still not repaired';
    onEvent(`${outcome} after ${seconds.toFixed(1)} s`);
  }
}
