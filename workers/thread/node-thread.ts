/**
 * The runtime of one thread that hosts nodes. It schedules their turns and executes the host's
 * control calls. `node-lifecycle.ts` starts and stops the nodes, and the mailbox router
 * (`mailbox-router.ts`) delivers the messages.
 *
 * The thread is event-driven. A turn is scheduled when a message arrives, an fsync releases held
 * messages or a timer is due. Each turn runs the nodes (`lib/core/runtime/turn.ts`), sends their
 * frames and starts the fsyncs. A backup can suspend all turns briefly to get a consistent cut.
 */

import type { MessagePort } from 'node:worker_threads';
import { decodeHint } from '../../actors/replica/hint-table.ts';
import {
  type ActorAddress,
  allPartitions,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import { runDetached } from '../../lib/core/base/async-context.ts';
import { copyBytes } from '../../lib/core/base/bytes.ts';
import { encodeError } from '../../lib/core/error-serialization.ts';
import { RingletError } from '../../lib/core/errors.ts';
import type { Network, NodeZones } from '../../lib/core/network/network.ts';
import type { VerdictEvent, VerdictFilter } from '../../lib/core/network/observers.ts';
import type { NetworkCommand } from '../../lib/core/network/rules.ts';
import { messageBytes } from '../../lib/core/protocol/frame.ts';
import { memberStatus } from '../../lib/core/protocol/messages.ts';
import { encodeMembershipState } from '../../lib/core/ring/membership-codec.ts';
import { modeledDurationOf } from '../../lib/core/runtime/background-scheduler.ts';
import type { ListedSpace, NodeRingReport, ReplicaPage } from '../../lib/core/runtime/host.ts';
import type { NodeCell } from '../../lib/core/runtime/node-cell.ts';
import type { TransferAction } from '../../lib/core/runtime/transfer.ts';
import { TurnRunner } from '../../lib/core/runtime/turn.ts';
import { CORRUPT, type PartitionStore } from '../../lib/core/store/partition-store.ts';
import {
  type BackupStatus,
  copyCountMax,
  StoreBackups,
} from '../storage/backup/stores/store-backups.ts';
import type { NodeStore, NodeStoreOptions } from '../storage/store/open-store.ts';
import type { StoreFiles } from '../storage/store/store-files.ts';
import { runInBackground } from '../storage/wal/disk-steps.ts';
import { FsyncScheduler } from '../storage/wal/fsync-scheduler.ts';
import { PAUSE_MS_MAX, PauseMonitor } from '../storage/wal/pause-request.ts';
import {
  clearTimeout,
  type HostTimer,
  hostTime,
  performance,
  setImmediate,
  setTimeout,
} from '../system/host-time.ts';
import { virtualHost } from '../system/virtual-host.ts';
import { exposeControl } from '../transport/control.ts';
import type { MessageLink } from '../transport/message-link.ts';
import {
  type CutReport,
  type NodeStart,
  type NodeStartReport,
  type NodeState,
  PROGRESS,
  type StopReport,
  type ThreadNotice,
  type ThreadStats,
  type ThreadTask,
} from '../transport/thread-messages.ts';
import type { IdleHeap } from './idle-heap.ts';
import { MailboxRouter } from './mailbox-router.ts';
import { NodeLifecycle } from './node-lifecycle.ts';
import { memoryUseOf, stateOf, statsOf } from './node-stats.ts';
import { nodeOf } from './open-node.ts';
import { listReplicas } from './replica-listing.ts';
import { RingNotifier } from './ring-notifier.ts';
import { ThreadLoad, type ThreadLoadSample } from './thread-load.ts';
import { VerdictCollector } from './verdict-collector.ts';

/** The interval at which a thread checks whether another process has withdrawn its pause request. */
const RESUME_POLL_MS = 2;

/**
 * A turn counts as light if it handles at most this many messages. After a light turn, the next
 * turn may run immediately, provided that local nodes have messaged each other and clients are
 * waiting. After a heavier turn, the event loop first reads incoming frames, because larger turns
 * cost less per message.
 */
const LIGHT_TURN_COUNT = 16;

/** The maximum number of consecutive turns before the thread yields to the event loop. */
const TURN_COUNT_MAX = 4;

/** For this long after a read, more reads are expected, so no fsync may block the thread. */
const READS_EXPECTED_MS = 1000;

/**
 * The control calls that the host can make, which are all public methods of a thread. They take and
 * return plain data.
 */
export type ThreadApi = Omit<NodeThread, never>;

export class NodeThread {
  private readonly partitions: readonly PartitionId[];
  private readonly task: ThreadTask;
  private readonly ringNotifier: RingNotifier;
  protected readonly runner: TurnRunner;
  private readonly router: MailboxRouter;
  private readonly lifecycle: NodeLifecycle;
  private readonly verdicts: VerdictCollector;
  private readonly idleHeap: IdleHeap | null;
  private readonly load = new ThreadLoad();
  private readonly backups = new StoreBackups();
  private readonly pauses = new PauseMonitor(() => {
    const [cell] = this.runner.all();
    return (cell?.store as NodeStore | undefined)?.markPath;
  });
  private readonly fsyncScheduler = new FsyncScheduler();
  /**
   * The timer that resumes message processing if the host fails to do so. It is set while a backup
   * has suspended the thread's turns for its consistent cut.
   */
  private hold: HostTimer | null = null;
  /** Reports the progress of the shutdown, once that has begun. */
  private reportClosing: (() => void) | null = null;
  private nodeCount: number;
  private isTurnScheduled = false;
  /** True if the last turn handled at most {@link LIGHT_TURN_COUNT} messages. */
  private isLight = true;
  private timer: HostTimer | null = null;
  private timerDueMs = Number.POSITIVE_INFINITY;

  /**
   * @param storeOptionsOf Returns overrides for the options of a node's store, for tests.
   * @param idleHeap The heap of a worker thread, or `null` on the application's thread.
   */
  constructor(
    task: ThreadTask,
    storeOptionsOf: (address: ActorAddress) => Partial<NodeStoreOptions> = () => ({}),
    idleHeap: IdleHeap | null = null,
  ) {
    const { config } = task;
    this.partitions = allPartitions(config.partitions);
    this.task = task;
    this.nodeCount = task.nodeCount;
    this.idleHeap = idleHeap;
    this.router = new MailboxRouter(task, this.scheduleTurn);
    this.runner = new TurnRunner(config.limits, {
      route: this.router.route,
      deliverRouted: () => this.sendOutput(),
      // Outgoing frames are sent at the end of a turn, so messages that a completed fsync has
      // released need a turn even if no node has input.
      onReleased: this.scheduleTurn,
      onCellFailed: this.onCellFailed,
    });
    this.router.attachMailboxes(this.runner);
    this.verdicts = new VerdictCollector(this.router.network);
    this.ringNotifier = new RingNotifier((address, state, isAtRest) =>
      this.notify({
        type: 'ring',
        address,
        life: this.lifecycle.lifeOf(address),
        state: encodeMembershipState(state),
        isAtRest,
      }),
    );
    this.lifecycle = new NodeLifecycle({
      task,
      runner: this.runner,
      storeOptionsOf,
      nodeCount: () => this.nodeCount,
      meterOf: (id) => this.load.meterOf(id),
      needsOtherThread: (other) => !this.router.isLocal(other),
      fsyncScheduler: this.fsyncScheduler,
      onProgress: this.reportProgress,
      onRebuildProgress: (node, progress) => this.notify({ type: 'rebuild', node, progress }),
      onLowFactor: (found) => this.notify({ type: 'low-factor', found }),
      onStarted: (address) => {
        this.ringNotifier.forget(address);
        this.scheduleTurn();
      },
    });
    this.setZones(task.zones);
    for (const command of task.networkCommands) this.applyNetwork(command);
    exposeControl<ThreadApi>(this, task.controlPort);
  }

  // ------------------------------------------------------ Starting, stopping and controlling nodes

  /**
   * Stops a node or cancels its start, and resolves when its files are closed.
   * @returns the node's last state, or `null` if it was not running
   */
  async killNode(address: ActorAddress, mayBlock = false): Promise<NodeState | null> {
    const cell = this.runner.get(address);
    const state = cell === undefined ? null : stateOf(cell, this.lifecycle.lifeOf(address));
    await this.lifecycle.kill(address, mayBlock);
    return state;
  }

  /** Works like {@link killNode}, but first flushes the node's write buffer if possible. */
  closeNode(address: ActorAddress): Promise<void> {
    return this.lifecycle.close(address);
  }

  /**
   * Opens a node's store and starts the node. If the node is already running, it is killed first.
   */
  startNode(start: NodeStart): Promise<NodeStartReport> {
    return this.lifecycle.start(start);
  }

  /**
   * Runs the first turns of the nodes that have started with the cluster. The cluster opens only after
   * them, because with many nodes they could take up the timeout of the first request.
   *
   * @param down The members that could not start. All others are up.
   */
  runNodes(down: readonly ActorAddress[]): void {
    for (const cell of this.runner.all()) {
      for (const member of down) nodeOf(cell).detector.onMemberStatus(member, 'down', 0);
      this.runner.resume(cell.self);
    }
    this.runTurn();
    const startedMs = performance.now();
    for (let count = 0; count < this.nodeCount && this.runner.dueMs <= startedMs; count++) {
      this.reportProgress();
      this.runTurn();
    }
  }

  /** Discards the retained data of an in-memory node that was killed. */
  forgetNode(address: ActorAddress): void {
    this.lifecycle.forgetImage(address);
  }

  /** Sets the number of nodes that share the memory budget. A store adapts at its next commit. */
  setNodeCount(nodeCount: number): void {
    this.nodeCount = nodeCount;
  }

  pauseNode(address: ActorAddress): Promise<void> {
    return this.whenStarted(address, () => this.runner.pause(address));
  }

  resumeNode(address: ActorAddress): Promise<void> {
    return this.whenStarted(address, () => {
      this.runner.resume(address);
      this.scheduleTurn();
    });
  }

  /** Delays each fsync of a node's store, also after the node restarts. A delay of 0 ends that. */
  slowDisk(address: ActorAddress, delayMs: number): void {
    this.lifecycle.queueOf(address).setDelay(delayMs);
  }

  /** Limits the replica operations per second of each current and future node, or ends that. */
  setNodeCapacity(opsPerSecond: number | null): void {
    this.load.setCapacity(opsPerSecond);
    this.scheduleTurn();
  }

  /** Skews a node's wall clock by this many milliseconds. */
  skewClock(address: ActorAddress, skewMs: number): Promise<void> {
    return this.whenStarted(address, (cell) => {
      cell.wallSkewMs = skewMs;
    });
  }

  /** Applies a change to a node. If the node is starting, that happens before its first turn. */
  private async whenStarted(
    address: ActorAddress,
    change: (cell: NodeCell) => void,
  ): Promise<void> {
    const { pending } = this.lifecycle.queueOf(address);
    if (pending !== null) await pending;
    change(this.cell(address));
  }

  /**
   * Pauses, resumes or aborts a node's transfer of a partition.
   *
   * @returns `false` if no such transfer is in progress
   */
  controlTransfer(address: ActorAddress, partition: PartitionId, action: TransferAction): boolean {
    return nodeOf(this.cell(address)).transfers.control(partition, action);
  }

  setMemberStatus(member: ActorAddress, status: 'up' | 'down'): void {
    this.lifecycle.setMemberStatus(member, status);
    for (const { self } of this.runner.all()) {
      if (self === member) continue;
      const message = memberStatus({ member, status });
      this.router.enqueue(member, self, message, messageBytes(message));
    }
  }

  private readonly onCellFailed = ({ self }: NodeCell, error: unknown): void => {
    // The node's last replies must be sent before the failure notice, because a client fails its
    // requests to a node as soon as it learns that the node is down.
    this.router.flush();
    this.notify({
      type: 'node-failed',
      address: self,
      life: this.lifecycle.lifeOf(self),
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

  // ---------------------------------------------------------- Control calls for the mailbox router

  /** Records in the mailbox router on which thread a node runs. */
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

  // ------------------------------------------- Scheduling turns, which process messages in batches

  /**
   * Schedules a turn for after the event loop has read the arrived frames, so that they form one
   * batch.
   */
  private readonly scheduleTurn = (): void => {
    if (this.isTurnScheduled) return;
    this.isTurnScheduled = true;
    setImmediate(this.runUnlessPaused);
  };

  private readonly runUnlessPaused = (): void => {
    if (this.pauses.isPaused(performance.now())) setTimeout(this.runUnlessPaused, RESUME_POLL_MS);
    else this.runTurn();
  };

  private readonly runTurn = (): void => {
    if (this.hold !== null) {
      this.isTurnScheduled = false;
      return;
    }
    const { runner, router, ringNotifier } = this;
    this.load.beginTurns();
    let nowMs = 0;
    for (let count = 0; count < TURN_COUNT_MAX; count++) {
      const { messageCount } = runner;
      nowMs = performance.now();
      router.arrivalMs = null;
      ringNotifier.send(nowMs, runner);
      router.releaseDue(nowMs);
      if (this.isLight) this.fsyncScheduler.isBatching = true;
      runner.run(nowMs, hostTime.wallMs);
      this.sendOutput();
      this.isLight = runner.messageCount - messageCount <= LIGHT_TURN_COUNT;
      if (runner.messageCount > messageCount) runner.background.onTurn(performance.now() - nowMs);
      if (!this.isLight) break;
      this.runSyncs(nowMs);
      if (router.arrivalMs === null || !this.hasRequests) break;
    }
    this.runSyncs(nowMs);
    const endMs = performance.now();
    const sliceDueMs = runner.background.run(endMs, hostTime.wallMs, durationOf);
    this.sendOutput();
    this.load.endTurns(runner);
    this.isTurnScheduled = false;
    if (sliceDueMs <= endMs || runner.hasWork(nowMs)) this.scheduleTurn();
    else this.setTimer(nowMs, sliceDueMs);
  };

  /** Sends the messages that a turn or a slice has routed. */
  private sendOutput(): void {
    // Verdicts (whether each message was delivered, delayed or dropped) are sent to observers
    // only while the simulated network is in use. If it is bypassed, it has no observers.
    // They leave first, because a trace can end soon after the reply to its request has arrived.
    if (!this.router.network.canBypass) this.verdicts.send(this.notifyVerdicts);
    this.router.flush();
  }

  /**
   * Starts the batched fsyncs. If they complete inline, it sends the messages that were waiting for
   * them.
   */
  private runSyncs(nowMs: number): void {
    const { runner } = this;
    const { isAwaitingFsync } = runner;
    // A deferred fsync could delay any read, and an awaited one only the reads of other callers.
    const readMs = isAwaitingFsync ? runner.concurrentReadMs : runner.lastReadMs;
    if (!this.fsyncScheduler.run(this.isLight && nowMs - readMs >= READS_EXPECTED_MS)) return;
    if (isAwaitingFsync) runner.inlineFsyncEndMs = performance.now();
    this.router.flush();
  }

  /** True if a node of this thread is coordinating a client's request. */
  private get hasRequests(): boolean {
    for (const { actor } of this.runner.awake) if (actor.queueDepth > 0) return true;
    return false;
  }

  private setTimer(nowMs: number, sliceDueMs: number): void {
    const dueMs = Math.min(this.runner.dueMs, this.router.dueMs, sliceDueMs);
    if (this.timer !== null) {
      if (this.timerDueMs <= dueMs && this.timerDueMs > nowMs) return;
      clearTimeout(this.timer);
      this.timer = null;
    }
    if (dueMs === Number.POSITIVE_INFINITY) return;
    this.timerDueMs = dueMs;
    // The delay is rounded up, because Node.js rounds both the current time and the delay down, and
    // a timer that fires early wakes the thread twice. The ports keep the thread alive, so the
    // timer need not.
    const delayMs = Math.ceil(dueMs - nowMs) + 1;
    // With `threads: 0`, each timer would pass the latest request's async context on to the next.
    this.timer = runDetached(() => setTimeout(this.onTimer, delayMs)).unref();
  }

  private readonly onTimer = (): void => {
    this.timer = null;
    this.idleHeap?.poll();
    this.scheduleTurn();
  };

  // ------------------------------------------------------------- Network simulation and statistics

  applyNetwork(command: NetworkCommand): void {
    this.router.applyNetwork(command);
    this.scheduleTurn();
  }

  setZones(zones: NodeZones): void {
    this.router.network.setZones(zones);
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
    const memory = memoryUseOf([...this.runner.all()], this.task.config.threads > 0);
    const { droppedCount } = this.router;
    return { threadIndex, turnCount, messageCount, droppedCount, memory, nodes };
  }

  sampleLoad(): ThreadLoadSample {
    return this.load.sample(this.task.threadIndex);
  }

  nodeStates(): NodeState[] {
    return [...this.runner.all()].map((cell) => stateOf(cell, this.lifecycle.lifeOf(cell.self)));
  }

  // ----------------------------------------------------------- Ring changes and replica inspection

  ringReports(): NodeRingReport[] {
    return [...this.runner.all()].map((cell) => nodeOf(cell).ringReport);
  }

  /**
   * Pauses or resumes rebalancing. While it is paused, the thread's nodes start no transfers to new
   * replica nodes.
   */
  pauseTransfers(isPaused: boolean): void {
    this.lifecycle.pauseTransfers(isPaused);
    for (const cell of this.runner.all()) nodeOf(cell).pauseTransfers(isPaused);
  }

  /** Lists the next page of a node's replicas or hints after the key `after`. */
  listRecords(
    address: ActorAddress,
    space: ListedSpace,
    partitions: readonly PartitionId[] | null,
    after: RecordKey | null,
  ): ReplicaPage {
    const page = this.readStore(address, (store) =>
      listReplicas(store, space, partitions ?? this.partitions, after, hostTime.wallMs),
    );
    if (space === 'hints' || after !== null) return page;
    return { ...page, recordCount: nodeOf(this.cell(address)).counters.recordCount };
  }

  /**
   * Drops the caches of a node's store and, if `isFull`, checks the parts of its files that hold no records.
   *
   * @returns a description of the corruption, or `null` if none was found
   */
  async checkStore(address: ActorAddress, isFull: boolean): Promise<string | null> {
    const store = this.readStore(address, (one) => {
      one.dropCaches?.();
      return one as NodeStore;
    });
    const steps = isFull ? store.findCorruption?.() : undefined;
    return steps === undefined
      ? null
      : runInBackground(steps, this.lifecycle.queueOf(address).disk);
  }

  /** Starts to compare a node's records with its Merkle trees, in one partition or in all. */
  beginVerification(address: ActorAddress, partition: PartitionId | null): boolean {
    nodeOf(this.cell(address)).beginVerification(partition);
    return this.continueVerification(address);
  }

  /** Returns true if that comparison needs another call. */
  continueVerification(address: ActorAddress): boolean {
    const cell = this.cell(address);
    // The turn starts the fsync of any gaps that are found.
    this.scheduleTurn();
    return this.readStore(address, (store) => {
      const hasMore = nodeOf(cell).continueVerification(cell);
      store.commit();
      return hasMore;
    });
  }

  /** Reads one record directly from a node's store. */
  readRecord(address: ActorAddress, partition: PartitionId, key: RecordKey) {
    return this.readStore(address, (store) => {
      const found = store.get(partition, key);
      // The record is copied because it is a view of a large buffer, which `postMessage` would send
      // in full.
      const record = found instanceof Uint8Array ? copyBytes(found) : null;
      return { record, isDamaged: found === CORRUPT };
    });
  }

  /** Reads one hint directly from a node's store. */
  readHint(address: ActorAddress, partition: PartitionId, key: RecordKey) {
    const { hint } = this.readStore(address, (store) => {
      const found = store.hints.get(partition, key);
      return { hint: found instanceof Uint8Array ? decodeHint(copyBytes(found)) : null };
    });
    return hint;
  }

  private readStore<T>(address: ActorAddress, read: (store: PartitionStore) => T): T {
    const found = this.runner.readStore(this.cell(address), read);
    if (found !== null) return found;
    throw new RingletError('RINGLET_NODE_STOPPED', 'The node stopped because its store failed', {
      definite: true,
      advice: 'Check `cluster.events.recent` for the reason, and retry when the node is up again.',
    });
  }

  // ------------------------------------------------------------------ Backing up the nodes' stores

  /** Resolves when the stores that are now opening or closing have done so. */
  awaitStores(): Promise<void> {
    return this.lifecycle.settled();
  }

  /** Starts backing up the stores of these nodes to new files. */
  beginBackup(targets: ReadonlyMap<ActorAddress, StoreFiles>): void {
    const stores = [...targets].map(
      ([address, files]) => [address, this.cell(address).store as NodeStore, files] as const,
    );
    const { memory, threads } = this.task.config;
    this.backups.begin(stores, copyCountMax(memory.budgetBytes, threads));
  }

  /**
   * Reports the backup's progress as soon as the current phase is done, or otherwise after a short
   * wait. It rejects if the backup of a store has failed.
   */
  awaitBackup(): Promise<BackupStatus> {
    return this.backups.wait();
  }

  /** Completes the backup of each store with its commits up to the given number. */
  finishBackup(commitNumbers: ReadonlyMap<ActorAddress, number>): void {
    this.backups.finish(commitNumbers);
  }

  /**
   * Ends the backup, whether or not it is complete.
   *
   * @returns `false` if a file is still being written, in which case the caller must call again
   */
  endBackup(): Promise<boolean> {
    return this.backups.end();
  }

  /**
   * Suspends all turns until {@link releaseTurns} is called, or for at most {@link PAUSE_MS_MAX}.
   */
  holdTurns(): void {
    this.hold ??= setTimeout(() => this.resumeTurns(), PAUSE_MS_MAX);
  }

  releaseTurns(): CutReport {
    const wasHeld = this.hold !== null;
    const commitNumbers = new Map(
      [...this.runner.all()].map(({ self, store }) => [self, store.commitNumber]),
    );
    const treeChecksums = new Map(
      [...this.runner.all()].map((cell) => [cell.self, nodeOf(cell).trees.checksums]),
    );
    this.resumeTurns();
    return { wasHeld, commitNumbers, treeChecksums };
  }

  private resumeTurns(): void {
    if (this.hold !== null) clearTimeout(this.hold);
    this.hold = null;
    this.scheduleTurn();
  }

  private readonly notifyVerdicts = (id: number, events: readonly VerdictEvent[]): void =>
    this.notify({ type: 'verdicts', id, events });

  /**
   * Sends a heartbeat during long synchronous work, so that the host does not consider the thread
   * hung. A posted message is delivered even while the thread is busy.
   */
  private readonly reportProgress = (): void => {
    this.task.noticePort.postMessage(PROGRESS);
    this.reportClosing?.();
  };

  private notify(notice: ThreadNotice): void {
    this.task.noticePort.postMessage(notice);
  }

  // ---------------------------------------------------------------------- Shutting down the thread

  /**
   * Shuts the thread down by closing all stores and ports. If a store fails to close, the others
   * are still closed.
   */
  stop(flush = true): Promise<StopReport> {
    this.beginCloseReports(flush);
    this.backups.stop();
    if (this.hold !== null) clearTimeout(this.hold);
    if (this.timer !== null) clearTimeout(this.timer);
    // The ports close later, because the response to this call must first be sent, and read by a
    // host on the same thread.
    const closePorts = () => {
      this.router.close();
      this.task.controlPort.close();
      this.task.noticePort.close();
    };
    return this.lifecycle
      .closeAll(flush)
      .finally(() => setImmediate(() => setImmediate(closePorts)));
  }

  private beginCloseReports(flush: boolean): void {
    const { threadIndex } = this.task;
    const stores = [...this.runner.all()].map(({ store }) => store as NodeStore);
    const countLeft = () => stores.reduce((sum, store) => sum + (store.unflushedCount ?? 0), 0);
    const totalCount = flush ? countLeft() : 0;
    let flushedCount = 0;
    this.reportClosing = () => {
      // A closing node adds a few records, which must not make the progress decrease.
      flushedCount = Math.max(flushedCount, totalCount - countLeft());
      this.notify({ type: 'closing', threadIndex, progress: { flushedCount, totalCount } });
    };
    this.reportClosing();
  }
}

function durationOf(work: () => void): number {
  if (virtualHost !== null) return modeledDurationOf(work);
  const startMs = performance.now();
  work();
  return performance.now() - startMs;
}
