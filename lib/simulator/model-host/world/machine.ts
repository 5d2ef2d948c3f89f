/**
 * The simulated machine of one node, which consists of its disk and its clock. Both survive a crash
 * of the node. The volatile state, such as the mailbox, the timers and the open store, is kept
 * elsewhere.
 */

import type { Durability } from '../../../core/config/durability.ts';
import { NodeMeter } from '../../../core/runtime/node-meter.ts';
import { SimulatedDisk } from '../../shared/disk/disk.ts';
import type { StartSync } from '../../shared/disk/simulated-store.ts';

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
  /** The mean duration of an fsync, or 0 if commits are durable immediately. */
  readonly syncMs: number;
  readonly drawSyncMs: (meanMs: number) => number;
  /** Runs `action` after `durationMs` of virtual time. */
  readonly after: (durationMs: number, action: () => void) => void;
}

export class Machine {
  readonly disk: SimulatedDisk;
  readonly meter = new NodeMeter();
  /**
   * True if a write or fsync failed while the store was last open, so the next open must not trust
   * its contents.
   */
  isSuspect = false;
  /** The extra mean latency that a slow-disk fault adds to each fsync. */
  slowSyncMs = 0;
  private readonly options: MachineOptions;
  private skewMs = 0;
  /** The wall-clock time at which the clock is frozen, or `null` if it is running. */
  private frozenMs: number | null = null;

  constructor(options: MachineOptions) {
    this.options = options;
    this.disk = new SimulatedDisk({ nodeId: options.nodeId, durability: options.durability });
  }

  /** Returns how many milliseconds this machine's clock is ahead of the simulation's true time. */
  skewAt(wallMs: number): number {
    return this.frozenMs === null ? this.skewMs : this.frozenMs - wallMs;
  }

  setClock({ skewMs = 0, isFrozen = false }: NodeClock, wallMs: number): void {
    this.skewMs = skewMs;
    this.frozenMs = isFrozen ? wallMs + skewMs : null;
  }

  /**
   * The function that simulates an fsync on this machine, or `null` if commits never wait for one.
   */
  get startSync(): StartSync | null {
    const { durability, syncMs, drawSyncMs, after } = this.options;
    if (durability !== 'full' || syncMs + this.slowSyncMs === 0) return null;
    return (done) => {
      after(drawSyncMs(syncMs + this.slowSyncMs), () => done(null));
    };
  }
}
