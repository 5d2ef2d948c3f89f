/** Simulated disks for tests, with fsyncs that complete when the test says so. */
import type { Durability } from '../../../lib/core/config/durability.ts';
import type { PartitionStore } from '../../../lib/core/store/partition-store.ts';
import { type OpenDiskOptions, SimulatedDisk } from '../../../lib/simulator/shared/disk/disk.ts';
import type { SimulatedStore } from '../../../lib/simulator/shared/disk/simulated-store.ts';
import { bootId, bytesOf, keyOf, partitionId, textOf } from './store-fixture.ts';

let incarnation = 0;

export function createDisk(durability: Durability = 'full', nodeId = 'a'): SimulatedDisk {
  return new SimulatedDisk({ nodeId, durability });
}

/**
 * Opens a store on a disk. By default, commits are immediately durable and incarnations are
 * consecutive numbers.
 */
export function openDisk(
  disk: SimulatedDisk,
  change: Partial<OpenDiskOptions> = {},
): SimulatedStore {
  return disk.open({
    createIncarnation: () => ++incarnation,
    hasPeers: true,
    bootId,
    startSync: null,
    ...change,
  });
}

/** A queue of fsyncs that have started but not completed. */
export class Syncs {
  private readonly ends: ((error: unknown) => void)[] = [];

  readonly start = (done: (error: unknown) => void): void => {
    this.ends.push(done);
  };

  get count(): number {
    return this.ends.length;
  }

  /** Completes the oldest fsync. Returns `false` if none is pending. */
  end(error: unknown = null): boolean {
    const done = this.ends.shift();
    done?.(error);
    return done !== undefined;
  }

  endAll(): void {
    while (this.end());
  }
}

/** Puts one record into partition 0 and commits. */
export function putAndCommit(store: PartitionStore, key: string, value: string): void {
  store.put(partitionId(0), keyOf(key), bytesOf(value));
  store.commit();
}

/** Commits the keys `k<first>` to `k<end - 1>`, one per commit. */
export function fill(store: PartitionStore, end: number, first = 0): void {
  for (let index = first; index < end; index++) putAndCommit(store, `k${index}`, `value ${index}`);
}

export function textAt(store: PartitionStore, key: string): string | null {
  return textOf(store.get(partitionId(0), keyOf(key)));
}

/** Returns the numbers of the keys from {@link fill} that are in the store. */
export function keysFound(store: PartitionStore): number[] {
  return store
    .entries(partitionId(0), null, 10_000)
    .map(({ key }) => Number(key.slice(1)))
    .sort((a, b) => a - b);
}
