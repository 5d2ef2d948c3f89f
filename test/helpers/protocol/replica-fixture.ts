/**
 * One node's replica, hints and metadata on an in-memory store that a test can fill, corrupt, crash
 * or roll back. The test defines the turns, and a turn's writes become durable when it is
 * committed.
 */

import { createReplicaParts } from '../../../actors/node-parts.ts';
import type { ActorAddress, PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { nodeAddress } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { decodeVersionSet, type VersionSet } from '../../../lib/core/clock/version-set.ts';
import type { Background } from '../../../lib/core/config/background.ts';
import type { ClusterConfig } from '../../../lib/core/config/cluster-config.ts';
import type { Limits } from '../../../lib/core/config/limits.ts';
import { REPLICATION_FACTOR_MAX } from '../../../lib/core/config/replication.ts';
import { resolveConfig } from '../../../lib/core/config/resolve-config.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import type { RingView } from '../../../lib/core/ring/ring-view.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import {
  createMemoryImage,
  type MemoryImage,
  openMemoryStore,
} from '../../../lib/core/store/memory-store.ts';
import {
  CORRUPT,
  type PartitionStore,
  type RecordSpace,
  type StoredRecord,
} from '../../../lib/core/store/partition-store.ts';

type SpaceName = 'records' | 'hints' | 'notes';

export type ReplicaParts = ReturnType<typeof createReplicaParts> & {
  readonly store: PartitionStore;
};

export interface ReplicaMachineOptions {
  /** @default 0 */
  readonly address?: number;
  /** @default 1 */
  readonly seed?: number;
  /** @default 4 */
  readonly partitionCount?: number;
  /** @default the node is a replica node of partitions 0 to 3, and leads none of them */
  readonly ring?: Pick<RingView, 'owners' | 'firstFactor' | 'settledFactor' | 'partitionsOf'>;
  /** @default false */
  readonly isBehind?: boolean;
  readonly limits?: Partial<Limits>;
  readonly background?: Partial<Background>;
  /** @default messages are dropped */
  readonly send?: Context['send'];
  /** @default only the sites in `forced` take their rare branch, and `seen` is filled */
  readonly probe?: Context['probe'];
}

/**
 * Returns a ring in which the node is a replica node of these partitions and leads none of them.
 */
export function owning(
  owned: readonly number[],
): Pick<RingView, 'owners' | 'firstFactor' | 'settledFactor' | 'partitionsOf'> {
  const factorOf = (partition: PartitionId) =>
    owned.includes(partition) ? 1 : REPLICATION_FACTOR_MAX + 1;
  return {
    owners: () => [],
    partitionsOf: () => owned as readonly PartitionId[],
    firstFactor: factorOf,
    settledFactor: factorOf,
  };
}

const defaultConfig = resolveConfig({ nodes: 3 }, { coreCount: 1, randomSeed: 1 });

/** A record change that the replica reported to the hash trees. */
interface RecordChange {
  readonly key: RecordKey;
  readonly before: StoredRecord;
  readonly after: Uint8Array | null;
}

export class ReplicaMachine {
  readonly address: ActorAddress;
  readonly config: ClusterConfig;
  readonly context: Context;
  /** The IDs of the `sometimes` assertions whose condition has been true. */
  readonly seen = new Set<string>();
  changes: RecordChange[] = [];
  wallMs = 1_700_000_000_000;
  nowMs = 0;
  /** The `buggify` sites that take their rare branch. */
  forced = new Set<string>();
  isFull = false;
  /** The records that {@link damage} has corrupted. Clearing the set makes them intact again. */
  readonly damaged = new Set<string>();
  parts: ReplicaParts;
  private readonly options: ReplicaMachineOptions;
  private image: MemoryImage = createMemoryImage();

  constructor(options: ReplicaMachineOptions = {}) {
    this.options = options;
    this.address = nodeAddress(options.address ?? 0);
    this.config = {
      ...defaultConfig,
      partitions: options.partitionCount ?? 4,
      limits: { ...defaultConfig.limits, ...options.limits },
      background: { ...defaultConfig.background, ...options.background },
    };
    this.context = this.createContext(new Prng((options.seed ?? 1) * 100 + this.address));
    this.parts = this.open(options.isBehind ?? false);
  }

  private createContext(random: Prng): Context {
    const machine = this;
    const refuse = (): never => {
      throw new Error('this fixture does not support timers');
    };
    return {
      self: this.address,
      get nowMs() {
        return machine.nowMs;
      },
      get wallMs() {
        return machine.wallMs;
      },
      random,
      probe: this.options.probe ?? {
        buggify: (site) => this.forced.has(site),
        sometimes: (id, condition) => {
          if (condition) this.seen.add(id);
        },
      },
      send: this.options.send ?? (() => {}),
      isWaiting: false,
      backgroundShare: 1,
      isContended: false,
      sliceOf: (size) => size,
      schedule: refuse,
      cancel: refuse,
    };
  }

  private open(isBehind: boolean): ReplicaParts {
    const { address, config, context, image } = this;
    const incarnation = context.random.int(2 ** 30);
    const store = openMemoryStore({ incarnation, image });
    if (isBehind && image.incarnation !== incarnation) store.renewIncarnation(incarnation);
    this.addFaults(store);
    const { ring = owning([0, 1, 2, 3]) } = this.options;
    const loss = isBehind ? 'promises' : 'nothing';
    const parts = createReplicaParts({ address, config, store, loss }, ring);
    const { onChange } = parts.trees;
    parts.trees.onChange = (partition, key, before, after, complete) => {
      this.changes.push({ key, before, after });
      onChange.call(parts.trees, partition, key, before, after, complete);
    };
    parts.replica.start(context);
    return { ...parts, store };
  }

  private addFaults(store: PartitionStore): void {
    const { renewIncarnation, stats, scanOutlines } = store;
    this.addFaultsTo(store, 'records');
    this.addFaultsTo(store.hints, 'hints');
    this.addFaultsTo(store.notes, 'notes');
    store.scanOutlines = (scan) =>
      scanOutlines.call(store, scan).map((entry) => {
        const isDamaged = this.damaged.has(`records,${entry.partition},${entry.key}`);
        return isDamaged ? { ...entry, record: CORRUPT } : entry;
      });
    store.stats = () => ({ ...stats.call(store), isReadOnly: this.isFull });
    store.renewIncarnation = (incarnation) => {
      if (this.isFull) throw new RingletError('RINGLET_DISK_FULL', 'a full disk');
      renewIncarnation.call(store, incarnation);
    };
  }

  private addFaultsTo(space: RecordSpace, name: SpaceName): void {
    const { get, put, remove, entries } = space;
    const isDamaged = (partition: PartitionId, key: RecordKey) =>
      this.damaged.has(`${name},${partition},${key}`) && get.call(space, partition, key) !== null;
    space.get = (partition, key) =>
      isDamaged(partition, key) ? CORRUPT : get.call(space, partition, key);
    space.put = (partition, key, record) => {
      if (this.isFull) return false;
      this.damaged.delete(`${name},${partition},${key}`);
      return put.call(space, partition, key, record);
    };
    space.remove = (partition, key) => {
      if (this.isFull) return false;
      this.damaged.delete(`${name},${partition},${key}`);
      return remove.call(space, partition, key);
    };
    space.entries = (partition, ...page) =>
      entries
        .call(space, partition, ...page)
        .map((entry) => (isDamaged(partition, entry.key) ? { ...entry, record: CORRUPT } : entry));
  }

  // ------------------------------------------------------------------------------------- store lifecycle

  /** Runs one turn and commits it. */
  turn<T>(step: (parts: ReplicaParts, context: Context) => T): T {
    const result = step(this.parts, this.context);
    this.parts.store.commit();
    return result;
  }

  /** Simulates a crash, and restarts the node from its durable state. */
  restart(isBehind = false): void {
    this.parts.store.discard();
    this.parts = this.open(isBehind);
    if (!this.isFull) this.parts.store.commit();
  }

  /** Returns a copy of the current durable state. */
  snapshot(): MemoryImage {
    return cloneImage(this.image);
  }

  /**
   * Rolls the store back to a snapshot. The node detects the rollback and starts a new incarnation.
   */
  putBack(image: MemoryImage): void {
    this.image = cloneImage(image);
    this.damaged.clear();
    this.restart(true);
  }

  /** Makes a record, if it exists, read as corrupt until it is overwritten. */
  damage(space: SpaceName, partition: PartitionId, key: RecordKey): void {
    this.damaged.add(`${space},${partition},${key}`);
  }

  // ---------------------------------------------------------------------------------------- store contents

  record(partition: PartitionId, key: RecordKey): VersionSet | null {
    return decode(this.parts.replica.read(partition, key));
  }

  hint(partition: PartitionId, key: RecordKey): VersionSet | null {
    return decode(this.parts.hints.read(partition, key));
  }
}

function decode(stored: StoredRecord): VersionSet | null {
  return stored instanceof Uint8Array ? decodeVersionSet(stored) : null;
}

function cloneImage({ incarnation, commitNumber, committed }: MemoryImage): MemoryImage {
  const image = createMemoryImage();
  image.incarnation = incarnation;
  image.commitNumber = commitNumber;
  image.committed.applyAll(committed);
  return image;
}
