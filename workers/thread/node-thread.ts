/**
 * A thread that runs nodes. This file runs the turns, and carries out the control calls of the host.
 */

import type { MessagePort } from 'node:worker_threads';
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { copyBytes } from '../../lib/core/base/bytes.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import { encodeError } from '../../lib/core/error-serialization.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { Network } from '../../lib/core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import { messageBytes } from '../../lib/core/protocol/frame.ts';
import { memberStatus } from '../../lib/core/protocol/messages.ts';
import { RingCache } from '../../lib/core/ring/ring-cache.ts';
import type { ListedSpace, NodeRingReport, ReplicaPage } from '../../lib/core/runtime/host.ts';
import { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import type { TransferAction } from '../../lib/core/runtime/transfer.ts';
import { TurnRunner } from '../../lib/core/runtime/turn.ts';
import { createMemoryImage, type MemoryImage } from '../../lib/core/store/memory-store.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { NodeStore, NodeStoreOptions } from '../store/open-store.ts';
import {
  clearTimeout,
  type HostTimer,
  hostTime,
  performance,
  setImmediate,
  setTimeout,
} from '../system/host-time.ts';
import { exposeControl } from '../transport/control.ts';
import type { MessageLink } from '../transport/message-link.ts';
import {
  type BackupProgress,
  type CutReport,
  type NodeStart,
  type NodeStartReport,
  type NodeState,
  PROGRESS,
  type StoreFiles,
  type ThreadNotice,
  type ThreadStats,
  type ThreadTask,
} from '../transport/thread-messages.ts';
import { FsyncScheduler } from '../wal/fsync-scheduler.ts';
import { MailboxRouter } from './mailbox-router.ts';
import { stateOf, statsOf } from './node-stats.ts';
import { nodeOf, openNode } from './open-node.ts';
import { listReplicas } from './replica-listing.ts';
import { RingNotifier } from './ring-notifier.ts';
import { StoreBackups } from './store-backups.ts';
import { VerdictCollector } from './verdict-collector.ts';

/**
 * The longest time for which a backup can hold the turns. Nodes that are silent for two seconds are
 * taken for dead by the others, and the host may have died meanwhile.
 */
const HOLD_MS_MAX = 500;

/**
 * After a turn with no more messages than this, the next one follows at once if nodes of this thread
 * have sent each other something and clients wait for them. Otherwise it waits for the event loop to
 * read the frames that have arrived, since larger turns cost less for each message.
 */
const LIGHT_TURN_COUNT = 16;

/** The most turns in a row. */
const TURN_COUNT_MAX = 4;

/** The calls of the host: every public method of a thread. They take and return plain data. */
export type ThreadApi = Omit<NodeThread, never>;

export class NodeThread {
  private readonly task: ThreadTask;
  private readonly storeOptionsOf: (address: ActorAddress) => Partial<NodeStoreOptions>;
  private readonly ringNotifier: RingNotifier;
  private readonly rings = new RingCache();
  protected readonly runner: TurnRunner;
  private readonly router: MailboxRouter;
  private readonly random: Prng;
  /**
   * The number that the host gave to the last start of each node. Notices carry it, so that the
   * host can ignore outdated ones.
   */
  private readonly lives = new Map<ActorAddress, number>();
  private readonly verdicts: VerdictCollector;
  private readonly backups = new StoreBackups();
  private readonly fsyncScheduler = new FsyncScheduler();
  /** Set while a backup holds the turns. It lets them continue if the host does not. */
  private hold: HostTimer | null = null;
  private isTurnScheduled = false;
  /** The last turn had few messages. */
  private isLight = true;
  private timer: HostTimer | null = null;
  private timerDueMs = Number.POSITIVE_INFINITY;

  /** What nodes in memory keep when they are killed. Those in a worker lose it, as programs expect of them. */
  private readonly images = new Map<ActorAddress, MemoryImage>();

  /** @param storeOptionsOf Changes to the options of a node's store, for tests. */
  constructor(
    task: ThreadTask,
    storeOptionsOf: (address: ActorAddress) => Partial<NodeStoreOptions> = () => ({}),
  ) {
    const { config } = task;
    this.task = task;
    this.storeOptionsOf = storeOptionsOf;
    this.random = new Prng(task.randomSeed);
    this.router = new MailboxRouter(task, this.scheduleTurn);
    this.runner = new TurnRunner(config.limits, {
      route: this.router.route,
      // Frames are sent at the end of a turn, so one is needed even if there is no message to
      // handle.
      onReleased: this.scheduleTurn,
      onCellFailed: this.onCellFailed,
    });
    this.router.attachMailboxes(this.runner);
    this.verdicts = new VerdictCollector(this.router.network);
    this.ringNotifier = new RingNotifier((address, state, isAtRest) =>
      this.notify({ type: 'ring', address, life: this.lives.get(address)!, state, isAtRest }),
    );
    for (const command of task.networkCommands) this.applyNetwork(command);
    exposeControl<ThreadApi>(this, task.controlPort);
  }

  // ---------------------------------------------------------------------------------- nodes

  killNode(address: ActorAddress): void {
    const cell = this.runner.get(address);
    if (cell === undefined) return;
    this.runner.remove(address);
    cell.state = 'stopped';
    cell.store.discard();
  }

  /** Opens a node's store and starts the node. If the node is running it is killed first. */
  startNode(start: NodeStart): NodeStartReport {
    const { address } = start.node;
    this.killNode(address);
    const random = this.random.split(`${start.node.id} ${this.random.uint32()}`);
    const { store, actor } = openNode(start, random, {
      task: this.task,
      rings: this.rings,
      needsOtherThread: (other) => !this.router.isLocal(other),
      fsyncScheduler: this.fsyncScheduler,
      onProgress: this.reportProgress,
      storeOptions: {
        ...(this.task.config.threads === 0 && { image: this.imageOf(address) }),
        ...this.storeOptionsOf(address),
      },
    });
    actor.pauseTransfers(start.arePaused);
    const { limits } = this.task.config;
    this.runner.add(new NodeCell({ address, actor, store, random, limits }));
    this.lives.set(address, start.life);
    this.ringNotifier.forget(address);
    this.scheduleTurn();
    // So far the node has only been told who is down, and those may be starting together with it.
    const state = { ...stateOf(this.cell(address), start.life), downPeers: [] };
    return { address, open: store.openReport, state, ring: actor.gossip.record.state };
  }

  private imageOf(address: ActorAddress): MemoryImage {
    const image = this.images.get(address) ?? createMemoryImage();
    this.images.set(address, image);
    return image;
  }

  /** Removes what a killed node has in memory. */
  forgetNode(address: ActorAddress): void {
    this.images.delete(address);
  }

  pauseNode(address: ActorAddress): void {
    this.runner.pause(this.cell(address).self);
  }

  resumeNode(address: ActorAddress): void {
    this.runner.resume(this.cell(address).self);
    this.scheduleTurn();
  }

  /** Makes a node's wall clock wrong by this many milliseconds. */
  skewClock(address: ActorAddress, skewMs: number): void {
    this.cell(address).wallSkewMs = skewMs;
  }

  /**
   * Pauses, resumes or ends a node's transfer of a partition.
   *
   * @returns `false` if there is none in progress
   */
  controlTransfer(address: ActorAddress, partition: PartitionId, action: TransferAction): boolean {
    return nodeOf(this.cell(address)).transfers.control(partition, action);
  }

  setMemberStatus(member: ActorAddress, status: 'up' | 'down'): void {
    for (const { self } of this.runner.all()) {
      if (self === member) continue;
      const message = memberStatus({ member, status });
      this.router.enqueue(member, self, message, messageBytes(message));
    }
  }

  private readonly onCellFailed = ({ self }: NodeCell, error: unknown): void => {
    // The node's last replies must leave before the news: a client that hears first that the node
    // is down gives up its requests.
    this.router.flush();
    this.notify({
      type: 'node-failed',
      address: self,
      life: this.lives.get(self)!,
      error: encodeError(error),
    });
  };

  private cell(address: ActorAddress): NodeCell {
    const cell = this.runner.get(address);
    if (cell !== undefined) return cell;
    throw new RingletError('RINGLET_NODE_STOPPED', 'The node is down', {
      definite: true,
      advice: 'Start it with `cluster.node(id).restart()`, then retry.',
    });
  }

  // ---------------------------------------------------------------------------------- router

  /** Tells the thread on which thread a node runs. */
  assignNode(address: ActorAddress, threadIndex: number): void {
    this.router.assignNode(address, threadIndex);
  }

  attachThread(threadIndex: number, port: MessagePort): void {
    this.router.attachThread(threadIndex, port);
  }

  detachThread(threadIndex: number): void {
    this.router.detachThread(threadIndex);
  }

  attachClient(address: ActorAddress, port: MessageLink): void {
    this.router.attachClient(address, port);
  }

  detachClient(address: ActorAddress): void {
    this.router.detachClient(address);
  }

  // ---------------------------------------------------------------------------------- turns

  /**
   * Runs the next turn after the event loop has read the frames that have arrived. They make up its
   * batch.
   */
  private readonly scheduleTurn = (): void => {
    if (this.isTurnScheduled) return;
    this.isTurnScheduled = true;
    setImmediate(this.runTurn);
  };

  private readonly runTurn = (): void => {
    if (this.hold !== null) {
      this.isTurnScheduled = false;
      return;
    }
    const { runner, router, ringNotifier } = this;
    let nowMs = 0;
    for (let count = 0; count < TURN_COUNT_MAX; count++) {
      const { messageCount } = runner;
      nowMs = performance.now();
      router.arrivalMs = null;
      if (nowMs >= ringNotifier.dueMs) ringNotifier.send(nowMs, runner.all());
      router.releaseDue(nowMs);
      if (this.isLight) this.fsyncScheduler.isBatching = true;
      runner.run(nowMs, hostTime.wallMs);
      router.flush();
      // A quiet network has no observers.
      if (!router.network.canBypass) this.verdicts.send(this.notifyVerdicts);
      this.isLight = runner.messageCount - messageCount <= LIGHT_TURN_COUNT;
      if (!this.isLight) break;
      // Otherwise what the next turn stores is synced with this one's changes.
      if (runner.isAwaitingFsync || router.arrivalMs === null) this.runSyncs();
      if (router.arrivalMs === null || !this.hasRequests) break;
    }
    this.runSyncs();
    this.isTurnScheduled = false;
    if (runner.hasWork(nowMs)) this.scheduleTurn();
    else this.setTimer(nowMs);
  };

  /** Syncs what the turn has stored, and sends what has waited for it. */
  private runSyncs(): void {
    if (this.fsyncScheduler.run(this.isLight)) this.router.flush();
  }

  /** Clients wait for nodes of this thread. */
  private get hasRequests(): boolean {
    for (const { actor } of this.runner.all()) if (actor.queueDepth > 0) return true;
    return false;
  }

  private setTimer(nowMs: number): void {
    const dueMs = Math.min(this.runner.dueMs, this.router.dueMs);
    if (this.timer !== null) {
      if (this.timerDueMs <= dueMs && this.timerDueMs > nowMs) return;
      clearTimeout(this.timer);
      this.timer = null;
    }
    if (dueMs === Number.POSITIVE_INFINITY) return;
    this.timerDueMs = dueMs;
    // Node.js rounds both the present time and the delay down. A timer that fires too early finds
    // nothing to do, and the thread wakes twice. Its ports keep the thread running.
    this.timer = setTimeout(this.onTimer, Math.ceil(dueMs - nowMs) + 1).unref();
  }

  private readonly onTimer = (): void => {
    this.timer = null;
    this.scheduleTurn();
  };

  // ---------------------------------------------------------------------------------- network and statistics

  applyNetwork(command: NetworkCommand): void {
    this.router.applyNetwork(command);
    this.scheduleTurn();
  }

  networkCounters(): ReturnType<Network['counters']> {
    return this.router.network.counters();
  }

  observeNetwork(id: number, filter: VerdictFilter): void {
    this.verdicts.add(id, filter);
  }

  unobserveNetwork(id: number): void {
    this.verdicts.remove(id);
  }

  stats(): ThreadStats {
    const { threadIndex } = this.task;
    const { turnCount, messageCount } = this.runner;
    const nodes = [...this.runner.all()].map(statsOf);
    return { threadIndex, turnCount, messageCount, droppedCount: this.router.droppedCount, nodes };
  }

  nodeStates(): NodeState[] {
    return [...this.runner.all()].map((cell) => stateOf(cell, this.lives.get(cell.self)!));
  }

  // ------------------------------------------------------------------------------------------- the ring

  ringReports(): NodeRingReport[] {
    return [...this.runner.all()].map((cell) => nodeOf(cell).ringReport);
  }

  /** While paused, the thread's nodes start nothing that moves records to new owners. */
  pauseTransfers(isPaused: boolean): void {
    for (const cell of this.runner.all()) nodeOf(cell).pauseTransfers(isPaused);
  }

  /** Reads the next few rows of a node's store after the key `after`. */
  listRecords(
    address: ActorAddress,
    space: ListedSpace,
    partition: PartitionId,
    after: RecordKey | null,
  ): ReplicaPage {
    return this.readStore(address, (store) => listReplicas(store, space, partition, after));
  }

  /** Reads a record of a node's store. */
  readRecord(address: ActorAddress, partition: PartitionId, key: RecordKey) {
    return this.readStore(address, (store) => {
      const found = store.get(partition, key);
      // The store's own bytes are part of a large buffer, which would be sent as a whole.
      const record = found instanceof Uint8Array ? copyBytes(found) : null;
      return { record, isDamaged: found === CORRUPT };
    });
  }

  private readStore<T>(address: ActorAddress, read: (store: PartitionStore) => T): T {
    const found = this.runner.readStore(this.cell(address), read);
    if (found !== null) return found;
    throw new RingletError('RINGLET_NODE_STOPPED', 'The node stopped because its store failed', {
      definite: true,
      advice: 'Check `cluster.events.recent` for the reason, and retry when the node is up again.',
    });
  }

  // ------------------------------------------------------------------------------------------- backup

  /** Begins to copy the stores of these nodes to new files. */
  beginBackup(targets: ReadonlyMap<ActorAddress, StoreFiles>): void {
    const stores = [...targets].map(
      ([address, files]) => [address, this.cell(address).store as NodeStore, files] as const,
    );
    this.backups.begin(stores);
  }

  /**
   * Reports the progress of the copies, at once when they are done, otherwise after a moment.
   * Throws if one has failed.
   */
  awaitBackup(): Promise<BackupProgress & { isDone: boolean }> {
    return this.backups.wait();
  }

  /** Completes each copy with the commits up to this one. */
  finishBackup(commitNumbers: ReadonlyMap<ActorAddress, number>): void {
    this.backups.finish(commitNumbers);
  }

  /**
   * Ends the backup, whether it is complete or not.
   *
   * @returns `false` if a file is still being written to: call again
   */
  endBackup(): Promise<boolean> {
    return this.backups.end();
  }

  /**
   * Starts no turn until {@link releaseTurns} is called, or until the host has been silent for too
   * long.
   */
  holdTurns(): void {
    this.hold ??= setTimeout(() => this.resumeTurns(), HOLD_MS_MAX);
  }

  releaseTurns(): CutReport {
    const wasHeld = this.hold !== null;
    const commitNumbers = new Map(
      [...this.runner.all()].map(({ self, store }) => [self, store.commitNumber]),
    );
    this.resumeTurns();
    return { wasHeld, commitNumbers };
  }

  private resumeTurns(): void {
    if (this.hold !== null) clearTimeout(this.hold);
    this.hold = null;
    this.scheduleTurn();
  }

  private readonly notifyVerdicts = (id: number, events: readonly VerdictEvent[]): void =>
    this.notify({ type: 'verdicts', id, events });

  /**
   * Call this during long synchronous work. A posted message leaves even while the thread is
   * busy, and keeps the host from taking the thread for dead.
   */
  private readonly reportProgress = (): void => this.task.noticePort.postMessage(PROGRESS);

  private notify(notice: ThreadNotice): void {
    this.task.noticePort.postMessage(notice);
  }

  // ---------------------------------------------------------------------------------- the end

  /**
   * Closes all stores and the ports of the thread, which ends then. If some stores cannot be closed, the others are
   * closed all the same, and the first error is thrown.
   */
  stop(): void {
    this.backups.stop();
    if (this.hold !== null) clearTimeout(this.hold);
    if (this.timer !== null) clearTimeout(this.timer);
    // The answer to this call must leave before its port is closed, and a host in this thread must have read it.
    const closePorts = () => {
      this.router.close();
      this.task.controlPort.close();
      this.task.noticePort.close();
    };
    setImmediate(() => setImmediate(closePorts));
    this.closeStores();
  }

  /** Closes all stores, even if some of them fail. @throws {RingletError} the first error */
  private closeStores(): void {
    const errors: unknown[] = [];
    for (const cell of [...this.runner.all()]) {
      this.runner.remove(cell.self);
      this.reportProgress();
      try {
        nodeOf(cell).close();
        cell.store.close();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  }
}
