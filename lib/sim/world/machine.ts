/**
 * The machine of one node: its disk and its clock. Both survive every crash of the node; what a
 * crash takes is in the node's cell and its open store.
 */

import type { Prng } from '../../core/base/prng.ts';
import type { Durability } from '../../core/config/durability.ts';
import { drawExponential } from '../../core/network/latency.ts';
import { SimulatedDisk } from '../disk/disk.ts';
import type { StartSync } from '../disk/simulated-store.ts';

/** The clock fault of a simulated node: a skewed or frozen wall clock. */
export interface NodeClock {
  /**
   * The offset from the true virtual time, in milliseconds. A negative value sets the clock back.
   */
  readonly skewMs?: number;
  /** If true, the clock stops advancing from now on. */
  readonly isFrozen?: boolean;
}

interface MachineOptions {
  readonly nodeId: string;
  readonly durability: Durability;
  /** Mean time of a sync; 0 if a commit is durable at once. */
  readonly syncMs: number;
  readonly random: Prng;
  /** Calls back after this long. */
  readonly after: (durationMs: number, action: () => void) => void;
}

export class Machine {
  readonly disk: SimulatedDisk;
  /**
   * A write or a sync of the disk failed in the last session, so the next one must not trust what
   * it finds.
   */
  isSuspect = false;
  /** Added to the mean time of a sync. */
  slowSyncMs = 0;
  private readonly options: MachineOptions;
  private skewMs = 0;
  /** The time on a clock that stands still; `null` if the clock runs. */
  private frozenMs: number | null = null;

  constructor(options: MachineOptions) {
    this.options = options;
    this.disk = new SimulatedDisk({ nodeId: options.nodeId, durability: options.durability });
  }

  /** Milliseconds by which this machine's clock is ahead of the world's. */
  skewAt(wallMs: number): number {
    return this.frozenMs === null ? this.skewMs : this.frozenMs - wallMs;
  }

  setClock({ skewMs = 0, isFrozen = false }: NodeClock, wallMs: number): void {
    this.skewMs = skewMs;
    this.frozenMs = isFrozen ? wallMs + skewMs : null;
  }

  /** How this machine's store syncs; `null` if it need not. */
  get startSync(): StartSync | null {
    const { durability, syncMs, random, after } = this.options;
    if (durability !== 'full' || syncMs + this.slowSyncMs === 0) return null;
    return (done) => {
      after((syncMs + this.slowSyncMs) * drawExponential(random), () => done(null));
    };
  }
}
