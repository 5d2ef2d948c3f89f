/**
 * The public handle for one node of a simulated cluster, with methods for fault injection and
 * inspection. Methods that also exist on {@link ClusterNode} have the same names. Here they take
 * effect immediately, so awaiting them is optional.
 */
import type { NodeCounters } from '../../../actors/node.ts';
import type { ActorAddress } from '../../core/base/address.ts';
import { keyAfter, splitRecordKey } from '../../core/base/address.ts';
import { checkInteger, checkNumber } from '../../core/base/check.ts';
import { inspect } from '../../core/base/console.ts';
import { type Key, publicKey } from '../../core/base/key.ts';
import { RingletError } from '../../core/errors.ts';
import type { CellState } from '../../core/runtime/node-cell.ts';
import type { OpenReport } from '../../core/store/opening.ts';
import type { StoreStats } from '../../core/store/partition-store.ts';
import type { CommitFailure } from '../shared/disk/disk-failures.ts';
import type { RecordedWorld } from './recorded-world.ts';
import type { NodeClock, World } from './world/world.ts';

/** Statistics of a simulated node: current gauges, and counters since the node last started. */
export interface SimulatedNodeStats {
  /** The node's run state. A `paused` node queues its messages without processing them. */
  readonly state: CellState;
  /**
   * A number that identifies the current generation of the node's store. It changes whenever the
   * node may have lost data, so that new writes cannot be confused with lost ones.
   */
  readonly incarnation: number;
  /** The number of requests that the node is currently coordinating. */
  readonly queueDepth: number;
  /**
   * The number of messages currently waiting in the node's queue of incoming messages (its
   * mailbox).
   */
  readonly mailboxCount: number;
  /** The number of incoming messages that the node rejected because its message queue was full. */
  readonly mailboxRefusedCount: number;
  /**
   * The node's counters of requests and replication activity, such as reads, writes and repaired
   * records.
   */
  readonly counters: NodeCounters;
  /** The statistics of the node's store. Sizes are in bytes. */
  readonly store: StoreStats;
}

/**
 * A snapshot of a simulated node's disk, from {@link SimulatedNode.takeImage}. It can also be
 * restored in forks of the cluster.
 */
export interface SimulatedImage {
  /** The id of the node that the snapshot was taken from. */
  readonly node: string;
}

/**
 * One node of a {@link SimulatedCluster}, with methods to inject faults and to inspect it. Get one
 * with `cluster.node(id)`. Its methods take effect immediately, so you need not await them.
 */
export class SimulatedNode {
  /** The node's id, as used in options and events. */
  readonly id: string;
  /** The index of the simulated thread that runs this node. Nodes can share a thread. */
  readonly thread: number;
  private readonly address: ActorAddress;
  private readonly recorded: RecordedWorld;

  /** For internal use. Use `cluster.node(id)` instead. */
  constructor(id: string, address: ActorAddress, recorded: RecordedWorld) {
    this.id = id;
    this.address = address;
    this.recorded = recorded;
    this.thread = recorded.world.threadOf(address);
  }

  /** True unless the node has crashed and not been restarted. */
  get isUp(): boolean {
    return this.world.isUp(this.address);
  }

  /** True while the node is up but suspended by {@link pause}. */
  get isPaused(): boolean {
    return this.world.isPaused(this.address);
  }

  /** Returns the short description that `console.log` prints for the node. */
  [inspect](): string {
    return `SimulatedNode(${this.id}, ${this.isUp ? 'up' : 'down'})`;
  }

  /** Returns the node's statistics, or `null` if the node is down. */
  stats(): SimulatedNodeStats | null {
    if (!this.isUp) return null;
    const { state, store, mailbox } = this.world.cell(this.address);
    const { queueDepth, counters } = this.world.node(this.address);
    return {
      state,
      incarnation: store.incarnation,
      queueDepth,
      mailboxCount: mailbox.count,
      mailboxRefusedCount: mailbox.rejectedCount,
      counters,
      store: store.stats(),
    };
  }

  // ----------------------------------------------------- Crashing, restarting and pausing the node

  /**
   * Crashes the node as if its process had died. Committed data survives, and all other state is
   * lost. It does nothing if the node is already down.
   */
  crash(): void {
    if (!this.isUp) return;
    this.act((world) => world.crash(this.address));
  }

  /** Crashes the node. This is an alias of {@link crash} that matches the API of a real cluster. */
  kill(): void {
    this.crash();
  }

  /**
   * Starts the node from the data on its disk. If the node is running, it is crashed first.
   *
   * @returns the state in which the node found its store, or `null` if it rejected the store and
   * stays down
   */
  restart(): OpenReport | null {
    this.crash();
    return this.act((world) => world.restart(this.address));
  }

  /**
   * Suspends the node's messages and timers until {@link resume}, like a long GC pause.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if the node is down
   */
  pause(): void {
    this.assertUp();
    this.act((world) => world.pause(this.address));
  }

  /**
   * Resumes a node that was suspended by {@link pause}.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if the node is down
   */
  resume(): void {
    this.assertUp();
    this.act((world) => world.resume(this.address));
  }

  // ------------------------------------------------------------------------ Injecting clock faults

  /**
   * Sets the node's wall clock ahead by `skewMs` milliseconds, or back if it is negative. Clock
   * skew affects last-writer-wins buckets. It lasts until the next call, even across restarts.
   * Nodes whose clocks are ahead also garbage-collect values with a TTL early. That permanently
   * deletes live items, and an index may miss the surviving items until the clocks are reset.
   */
  skewClock(skewMs: number): void {
    this.setClock({ skewMs });
  }

  /** Sets the skew of the node's wall clock, and freezes or unfreezes the clock. */
  setClock({ skewMs = 0, isFrozen = false }: NodeClock): void {
    const clock = { skewMs: checkNumber('skewMs', skewMs, -CLOCK_MS_MAX, CLOCK_MS_MAX), isFrozen };
    this.act((world) => world.setClock(this.address, clock));
  }

  // ------------------------------------------------------------------------- Injecting disk faults

  /**
   * Adds an average of `syncMs` milliseconds to each fsync of the node. Pass 0 to remove the delay.
   * It survives restarts, and has an effect only with `durability: 'full'`.
   */
  slowDisk(syncMs: number): void {
    checkNumber('syncMs', syncMs, 0, CLOCK_MS_MAX);
    this.act((world) => world.slowDisk(this.address, syncMs));
  }

  /** Returns the delay in milliseconds that {@link slowDisk} has set, or 0 if there is none. */
  diskDelayMs(): number {
    return this.world.diskDelayMs(this.address);
  }

  /** Simulates a full disk, so that the node cannot write. Pass `false` to free the space again. */
  fillDisk(isFull = true): void {
    this.act((world) => {
      world.disk(this.address).isFull = isFull;
    });
  }

  /**
   * Makes one of the node's commits fail, after `count` more have succeeded.
   *
   * - `io-error`: the commit fails, and none of it is stored.
   * - `lost-send`: the commit is stored, but the node crashes before it sends any messages.
   * - `sync-error`: the fsync after the commit fails.
   */
  failCommit(how: CommitFailure, count = 0): void {
    checkInteger('count', count, 0, Number.MAX_SAFE_INTEGER);
    this.act((world) => world.disk(this.address).failCommit(count, how));
  }

  /**
   * Corrupts one random record on the node's disk, in any bucket.
   *
   * @returns the record's key, or `null` if the node has no records
   */
  rotRecord(): Key | null {
    const rotten = this.recorded.act(({ world, random }) =>
      world.disk(this.address).rotRecord(random),
    );
    return rotten === null ? null : publicKey(splitRecordKey(rotten.key).key);
  }

  /**
   * Corrupts the node's journal, which loses a random commit and usually all later ones. If the
   * node is running, it is crashed first.
   *
   * @returns the number of commits lost
   */
  rotJournal(): number {
    this.crash();
    return this.recorded.act(({ world, random }) => world.disk(this.address).rotJournal(random));
  }

  /**
   * Corrupts the header of the node's store file, so that the node quarantines the file when it
   * next starts. If the node is running, it is crashed first.
   */
  rotMeta(): void {
    this.crash();
    this.act((world) => world.disk(this.address).rotMeta());
  }

  /**
   * Destroys one random record as if its page were unreadable, so that the node salvages its store and
   * gets the record from the other nodes. If the node is running, it is crashed and restarted.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if the node has no records
   */
  corrupt(): void {
    const wasUp = this.isUp;
    this.crash();
    const hasRecords = this.recorded.act(({ world, random }) => {
      const disk = world.disk(this.address);
      const lost = disk.rotRecord(random);
      if (lost === null) return false;
      const { partition, key } = lost;
      disk.salvage([{ partition, from: key, to: keyAfter(key), known: 'fingerprints' }]);
      return true;
    });
    if (wasUp) this.restart();
    if (!hasRecords)
      throw fault(`Node ${this.id} has no records to corrupt`, 'Write some data first.');
  }

  /** Erases the node's disk. If the node is running, it is crashed first. */
  wipe(): void {
    this.crash();
    this.act((world) => world.disk(this.address).wipe());
  }

  /**
   * Takes a snapshot of the node's disk, for {@link putBack}. Snapshots are cheap, because only
   * later changes use additional memory.
   */
  takeImage(): SimulatedImage {
    const image = Object.freeze({ node: this.id });
    this.recorded.act(({ world, images }) => {
      images.set(image, world.disk(this.address).takeImage());
    });
    return image;
  }

  /**
   * Restores the node's disk from a snapshot of this node or of another one. If the node is
   * running, it is crashed first.
   *
   * @throws {RingletError} RINGLET_FAULT_SPEC if the snapshot was taken in an unrelated cluster
   */
  putBack(image: SimulatedImage): void {
    if (!this.recorded.target.images.has(image)) {
      throw fault(
        'putBack(): the image was taken in another cluster',
        'Pass an image from takeImage() on this cluster, or one taken before it was forked.',
      );
    }
    this.crash();
    this.recorded.act(({ world, images }) => {
      world.disk(this.address).putBack(images.get(image)!);
    });
  }

  private get world(): World {
    return this.recorded.world;
  }

  private act<Result>(action: (world: World) => Result): Result {
    return this.recorded.act(({ world }) => action(world));
  }

  private assertUp(): void {
    if (!this.isUp)
      throw fault(
        `Node ${this.id} is down, so it cannot be paused or resumed`,
        'Restart it first.',
      );
  }
}

/** The upper limit for a clock skew or an fsync delay, which is about 30 years. */
const CLOCK_MS_MAX = 1e12;

function fault(problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_FAULT_SPEC', problem, { advice });
}
