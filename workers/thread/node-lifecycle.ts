/**
 * Starts, kills and closes the nodes of one thread. Their stores open and close in the background
 * (`store-queue.ts`), so the thread keeps serving its other nodes. A start blocks it only to read
 * the node's hints, to checkpoint a store before its migration, and to fsync the WAL of an interrupted checkpoint.
 *
 * Invariants:
 * 1. A killed node handles no further message, and a start that was canceled never adds its node.
 * 2. A node starts with the member statuses and transfer settings that arrived while its store opened.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { encodeError } from '../../lib/core/error-serialization.ts';
import { encodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import { RingCache } from '../../lib/core/ring/ring-cache.ts';
import { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import type { NodeMeter } from '../../lib/core/runtime/node-meter.ts';
import type { TurnRunner } from '../../lib/core/runtime/turn.ts';
import { createMemoryImage, type MemoryImage } from '../../lib/core/store/memory-store.ts';
import type { NodeStore, NodeStoreOptions } from '../storage/store/open-store.ts';
import type { DiskSteps } from '../storage/wal/disk-steps.ts';
import { canceledStartError } from '../transport/control.ts';
import type {
  ClosedNode,
  NodeStart,
  NodeStartReport,
  StopReport,
} from '../transport/thread-messages.ts';
import { progressOf, rootsOf, stateOf } from './node-stats.ts';
import { type NodeEnvironment, nodeOf, openNode } from './open-node.ts';
import { StoreQueue } from './store-queue.ts';

/**
 * A starting node can receive this many control messages for each member at once: its status, its probe
 * and its replies to the rejoin check. The mailbox has room for them, since any reply may reveal a rollback.
 */
const START_MESSAGE_COUNT = 4;

interface LifecycleOptions extends Omit<NodeEnvironment, 'rings' | 'storeOptions'> {
  readonly runner: TurnRunner;
  readonly meterOf: (id: string) => NodeMeter;
  /** Returns overrides for the options of a node's store, for tests. */
  readonly storeOptionsOf: (address: ActorAddress) => Partial<NodeStoreOptions>;
  readonly onStarted: (address: ActorAddress) => void;
}

/** A start whose store is not open yet. */
interface PendingStart extends NodeStart {
  readonly down: ActorAddress[];
  arePaused: boolean;
  readonly aborter: AbortController;
}

export class NodeLifecycle {
  private readonly options: LifecycleOptions;
  private readonly rings = new RingCache();
  private readonly random: Prng;
  private readonly lives = new Map<ActorAddress, number>();
  private readonly queues = new Map<ActorAddress, StoreQueue>();
  private readonly starts = new Map<ActorAddress, PendingStart>();
  /**
   * The data that in-memory nodes keep when they are killed, if they run on the application's
   * thread. Nodes on worker threads lose their data, as applications expect.
   */
  private readonly images = new Map<ActorAddress, MemoryImage>();

  constructor(options: LifecycleOptions) {
    this.options = options;
    this.random = new Prng(options.task.randomSeed);
  }

  /**
   * Returns the generation number that the host assigned to a node's latest start. Notices include
   * it, so the host can ignore stale ones.
   */
  lifeOf(address: ActorAddress): number {
    return this.lives.get(address)!;
  }

  queueOf(address: ActorAddress): StoreQueue {
    if (!this.queues.has(address))
      this.queues.set(address, new StoreQueue(this.options.onProgress));
    return this.queues.get(address)!;
  }

  /** Resolves when the stores that are now opening or closing have done so. */
  async settled(): Promise<void> {
    await Promise.all([...this.queues.values()].map(({ pending }) => pending));
  }

  // -------------------------------------------------------------------------------- Starting nodes

  start(request: NodeStart): Promise<NodeStartReport> {
    const { address } = request.node;
    const { mayBlock = false } = request;
    void this.kill(address, mayBlock);
    const start = { ...request, down: [...request.down], aborter: new AbortController() };
    this.starts.set(address, start);
    return this.queueOf(address).run(this.startSteps(start), mayBlock, start.aborter.signal);
  }

  private *startSteps(start: PendingStart): DiskSteps<NodeStartReport> {
    const { runner, task, onStarted } = this.options;
    const { address, id } = start.node;
    const random = this.random.split(`${id} ${this.random.uint32()}`);
    try {
      const { signal } = start.aborter;
      const { store, actor } = yield* openNode(start, random, this.environmentOf(address), signal);
      actor.pauseTransfers(start.arePaused);
      const meter = this.options.meterOf(start.node.id);
      const { limits } = task.config;
      const controlCountMax =
        limits.controlCountMax + START_MESSAGE_COUNT * this.options.nodeCount();
      const cell = new NodeCell({
        address,
        actor,
        store,
        random,
        meter,
        limits: { ...limits, controlCountMax },
      });
      runner.add(cell);
      if (start.isOpening) runner.pause(address);
      store.runDiscard = (steps) => this.discard(address, steps, false);
      this.lives.set(address, start.life);
      onStarted(address);
      // The report omits the peers that the node considers down. So far the node knows only the list
      // that the host gave it, and those peers may be starting too.
      const state = { ...stateOf(cell, start.life), downPeers: [] };
      const { openReport: open, isRestored = false } = store;
      const roots = isRestored ? rootsOf(cell, task.config.partitions) : null;
      const ring = encodeMembershipState(actor.gossip.record.state);
      return { address, open, state, ring, isRestored, roots, lowFactors: actor.lowFactors.all };
    } finally {
      if (this.starts.get(address) === start) this.starts.delete(address);
    }
  }

  private environmentOf(address: ActorAddress): NodeEnvironment {
    const { options, rings } = this;
    const storeOptions = {
      disk: this.queueOf(address).disk,
      ...(options.task.config.threads === 0 && { image: this.imageOf(address) }),
      ...options.storeOptionsOf(address),
    };
    return { ...options, rings, storeOptions };
  }

  private imageOf(address: ActorAddress): MemoryImage {
    const image = this.images.get(address) ?? createMemoryImage();
    this.images.set(address, image);
    return image;
  }

  /** Passes a member's status on to the nodes that are starting. */
  setMemberStatus(member: ActorAddress, status: 'up' | 'down'): void {
    for (const [address, { down }] of this.starts) {
      const index = down.indexOf(member);
      if (index >= 0) down.splice(index, 1);
      if (status === 'down' && address !== member) down.push(member);
    }
  }

  /** Pauses or resumes the transfers of the nodes that are starting. */
  pauseTransfers(isPaused: boolean): void {
    for (const start of this.starts.values()) start.arePaused = isPaused;
  }

  // -------------------------------------------------------------------------------- Stopping nodes

  /** Stops a node or cancels its start immediately, and resolves when its files are closed. */
  kill(address: ActorAddress, mayBlock = false): Promise<void> {
    const { runner } = this.options;
    this.starts.get(address)?.aborter.abort(canceledStartError());
    const cell = runner.get(address);
    if (cell !== undefined) {
      runner.remove(address);
      cell.state = 'stopped';
      this.discard(address, (cell.store as NodeStore).discardSteps(), mayBlock);
    }
    return this.queueOf(address).drain();
  }

  close(address: ActorAddress): Promise<void> {
    try {
      this.options.runner.get(address)?.store.close();
    } catch {
      // Corruption can prevent the flush. The next start then recovers the records from the log.
    }
    return this.kill(address);
  }

  private discard(address: ActorAddress, steps: DiskSteps, mayBlock: boolean): void {
    // The node is down in any case. If its files are unusable, its next start reports that.
    this.queueOf(address)
      .run(steps, mayBlock)
      .catch(() => {});
  }

  forgetImage(address: ActorAddress): void {
    this.images.delete(address);
  }

  /** Closes all stores, even if some of them fail. */
  async closeAll(flush: boolean): Promise<StopReport> {
    const { runner, onProgress } = this.options;
    const closed: ClosedNode[] = [];
    const errors: unknown[] = [];
    for (const queue of this.queues.values()) queue.setDelay(0);
    for (const cell of [...runner.all()]) {
      runner.remove(cell.self);
      onProgress();
      try {
        nodeOf(cell).close();
        cell.store.close(flush);
        closed.push({
          address: cell.self,
          life: this.lifeOf(cell.self),
          progress: progressOf(cell),
        });
      } catch (error) {
        errors.push(error);
        // If the node's last reads have failed, its store is still open.
        this.discard(cell.self, (cell.store as NodeStore).discardSteps(), true);
      }
    }
    await Promise.all([...this.queues.keys()].map((address) => this.kill(address)));
    return { closed, errors: errors.map((error) => encodeError(error)) };
  }
}
