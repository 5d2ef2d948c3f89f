/**
 * The turn: the unit of execution and of durability, for all nodes of a thread at once.
 *
 * 1. Take the messages that wait, up to a limit, and sample the time once.
 * 2. Run the handlers. What they send stays in each node's outbox.
 * 3. Commit every store that changed.
 * 4. Send the messages whose commits are durable. The others stay in the outboxes until their
 *    store's sync has ended. The syncs of all stores run side by side in the background; messages
 *    that arrive meanwhile are the next turn's batch. If only late answers rest on a commit, or
 *    nothing, it is synced with those that follow, and the next turn does not wait for it.
 * 5. Let each store do a slice of its background work.
 *
 * Three kinds of messages do not wait for the turn's sync:
 * - answers that were given before the turn's first write
 * - messages that only ask for something. Copies of a write are among them, so all replicas sync at
 *   the same time
 * - early answers to copies, which say only that a copy is committed: see `maySendBeforeFsync`
 *
 * Invariant: no promise leaves before the state that it depends on is durable. A node whose
 * handler, commit or sync fails is stopped: its store is discarded, and nothing that is still in
 * its outbox leaves.
 */
import type { ActorAddress } from '../base/address.ts';
import { assert } from '../base/assert.ts';
import { isRingletError } from '../errors.ts';
import { messageBytes } from '../protocol/frame.ts';
import { type Message, requesterOf } from '../protocol/messages.ts';
import {
  diskFullReplyOf,
  queueTimeoutMs,
  rejectionOf,
  withoutRecords,
} from '../protocol/rejections.ts';
import { isDeferrable, maySendBeforeFsync } from '../protocol/send-rules.ts';
import type { PartitionStore } from '../store/partition-store.ts';
import type { NodeCell } from './node-cell.ts';

/** Callbacks of the thread or the simulator that runs turns. */
export interface TurnEnvironment {
  /** Takes an envelope that may leave. Called in the order of sending. */
  route(source: ActorAddress, target: ActorAddress, message: Message): void;
  /** A node's handler or store threw an error. The cell is stopped and its store is discarded. */
  onCellFailed(cell: NodeCell, error: unknown): void;
  /** No node waits for a sync any more, so the next turn may begin; or messages have left between turns. */
  onReleased(): void;
}

export interface TurnLimits {
  /** Messages that one turn takes, over all nodes. */
  readonly turnCountMax: number;
  /** Records that each store may write in the background after a turn. */
  readonly maintainCountMax: number;
}

/**
 * Each node may take this many messages in a turn, however many nodes there are. A turn of many nodes
 * waits for many syncs, so with a smaller share requests would wait for many turns.
 */
const NODE_BATCH_MIN = 32;

/** A message that has waited for less is never too late. Almost all are taken sooner. */
const LATE_MS_MIN = 1;

/** A commit that no request waits for is synced after this time, with those that have followed. */
const FSYNC_DELAY_MS_MAX = 5;

export class TurnRunner {
  private readonly environment: TurnEnvironment;
  private readonly limits: TurnLimits;
  private readonly cells = new Map<ActorAddress, NodeCell>();
  /** Turns that took at least one message. */
  turnCount = 0;
  /** Messages that turns have handled. */
  messageCount = 0;

  constructor(limits: TurnLimits, environment: TurnEnvironment) {
    this.limits = limits;
    this.environment = environment;
  }

  add(cell: NodeCell): void {
    assert(!this.cells.has(cell.self), 'address is taken');
    this.cells.set(cell.self, cell);
    cell.store.onDurable = (error) => this.onDurable(cell, error);
  }

  remove(address: ActorAddress): void {
    this.releaseAfter(() => this.cells.delete(address));
  }

  /** From now on the node's messages and timers wait, as in a long garbage collection. */
  pause(address: ActorAddress): void {
    const cell = this.cellAt(address);
    this.releaseAfter(() => {
      cell.state = 'paused';
    });
  }

  /** Ends {@link pause}. The caller then has to have a turn run. */
  resume(address: ActorAddress): void {
    this.cellAt(address).state = 'running';
  }

  /**
   * Runs `change`, which may end the wait for syncs, and reports the end of the wait. Otherwise the
   * messages that have gathered would lie until something else happens.
   */
  private releaseAfter(change: () => void): void {
    const wasAwaitingFsync = this.isAwaitingFsync;
    change();
    if (wasAwaitingFsync && !this.isAwaitingFsync) this.environment.onReleased();
  }

  private cellAt(address: ActorAddress): NodeCell {
    const cell = this.cells.get(address);
    assert(cell !== undefined, 'the node is of this thread');
    return cell;
  }

  get(address: ActorAddress): NodeCell | undefined {
    return this.cells.get(address);
  }

  all(): IterableIterator<NodeCell> {
    return this.cells.values();
  }

  /**
   * Puts a message into a node's mailbox. If the mailbox is full, a request is answered with a
   * refusal and any other message is dropped.
   *
   * @param nowMs The time of arrival, by the clock of {@link run}.
   * @returns `false` if this thread does not have the node. The message is dropped, as a network
   * may do.
   */
  deliver(
    source: ActorAddress,
    target: ActorAddress,
    message: Message,
    size: number,
    nowMs: number,
  ): boolean {
    const cell = this.cells.get(target);
    if (cell === undefined) return false;
    if (cell.mailbox.offer(source, message, size, nowMs)) return true;
    const rejection = rejectionOf(message, target);
    if (rejection !== null) this.environment.route(target, requesterOf(source, message), rejection);
    const rest = withoutRecords(message);
    if (rest !== null) cell.mailbox.offer(source, rest, messageBytes(rest), nowMs);
    return true;
  }

  /** True if a turn would have something to do now. */
  hasWork(nowMs: number): boolean {
    if (this.isAwaitingFsync) return false;
    for (const cell of this.cells.values()) {
      if (cell.state !== 'running') continue;
      if (cell.hasStoreWork || cell.fsyncDueMs <= nowMs || hasInput(cell, nowMs)) return true;
    }
    return false;
  }

  /**
   * When the next timer or sync of a running node is due; Infinity if there is none, or while a node
   * waits for a sync.
   */
  get dueMs(): number {
    let dueMs = Number.POSITIVE_INFINITY;
    if (this.isAwaitingFsync) return dueMs;
    for (const { state, timers, fsyncDueMs } of this.cells.values()) {
      if (state === 'running') dueMs = Math.min(dueMs, timers.dueMs, fsyncDueMs);
    }
    return dueMs;
  }

  /**
   * True while a running node's outbox waits for a sync. The next turn begins when all syncs have
   * ended, because larger batches cost less.
   */
  get isAwaitingFsync(): boolean {
    for (const cell of this.cells.values()) {
      if (cell.awaitsFsync && cell.state === 'running') return true;
    }
    return false;
  }

  /**
   * Runs one turn over all running nodes, unless a sync is under way. Nodes that have nothing to do
   * are left out.
   *
   * @param wallMs The host's wall clock. Each node adds its own skew.
   */
  run(nowMs: number, wallMs: number): void {
    const running: NodeCell[] = [];
    for (const cell of this.cells.values()) {
      if (cell.state !== 'running') continue;
      running.push(cell);
      // The node may have been paused when its sync ended.
      if (cell.outboxMessages.length > 0) this.flush(cell);
      if (cell.fsyncDueMs <= nowMs) requestFsync(cell);
    }
    if (this.isAwaitingFsync) return;

    const { turnCountMax } = this.limits;
    const share = Math.floor(turnCountMax / running.length);
    const countMax = Math.max(share, Math.min(turnCountMax, NODE_BATCH_MIN));
    const active: NodeCell[] = [];
    let takenCount = 0;
    for (const cell of running) {
      if (!hasInput(cell, nowMs)) continue;
      active.push(cell);
      cell.turn++;
      cell.nowMs = nowMs;
      cell.wallMs = wallMs + cell.wallSkewMs;
      try {
        takenCount += handle(cell, countMax);
      } catch (error) {
        this.fail(cell, error);
      }
    }
    for (const cell of active) {
      if (cell.state === 'running') this.commit(cell);
    }
    for (const cell of active) {
      if (cell.state === 'running') this.flush(cell);
    }
    this.messageCount += takenCount;
    if (takenCount > 0) this.turnCount++;
    for (const cell of running) {
      const hasWork = cell.hasStoreWork || active.includes(cell);
      if (cell.state === 'running' && hasWork) this.maintain(cell);
    }
  }

  private commit(cell: NodeCell): void {
    try {
      cell.store.commit();
    } catch (error) {
      if (isRingletError(error, 'RINGLET_DISK_FULL')) this.rejectWrites(cell);
      this.fail(cell, error);
    }
  }

  /**
   * Refuses the turn's writes. They definitely failed, because nothing of the turn was stored or
   * sent.
   */
  private rejectWrites(cell: NodeCell): void {
    for (const [index, message] of cell.takenMessages.entries()) {
      const reply = diskFullReplyOf(message);
      if (reply === null) continue;
      const requester = requesterOf(cell.takenSources[index]!, message);
      this.environment.route(cell.self, requester, reply);
    }
  }

  /**
   * Sends what may leave. A message that promises something stays until its commit is durable, and has
   * that synced at once unless it may wait.
   */
  private flush(cell: NodeCell): void {
    const { self, store, outboxTargets, outboxMessages, outboxCommits } = cell;
    const { durableNumber } = store;
    let heldCount = 0;
    cell.awaitsFsync = false;
    for (let index = 0; index < outboxMessages.length; index++) {
      const target = outboxTargets[index]!;
      const message = outboxMessages[index]!;
      const commitNumber = outboxCommits[index]!;
      if (commitNumber <= durableNumber || maySendBeforeFsync(message)) {
        this.environment.route(self, target, message);
        continue;
      }
      outboxTargets[heldCount] = target;
      outboxCommits[heldCount] = commitNumber;
      outboxMessages[heldCount++] = message;
      if (!isDeferrable(message)) cell.awaitsFsync = true;
    }
    cell.endTurn(heldCount);
    if (cell.awaitsFsync) requestFsync(cell);
    else if (durableNumber >= store.commitNumber) cell.fsyncDueMs = Number.POSITIVE_INFINITY;
    else cell.fsyncDueMs = Math.min(cell.fsyncDueMs, cell.nowMs + FSYNC_DELAY_MS_MAX);
  }

  /** Does a slice of the store's background work. */
  private maintain(cell: NodeCell): void {
    const countMax = Math.floor(this.limits.maintainCountMax * cell.backgroundShare);
    try {
      cell.hasStoreWork = cell.store.maintain(Math.max(1, countMax));
    } catch (error) {
      this.fail(cell, error);
    }
  }

  /** A sync of the node's store has ended, with an error or `null`. */
  private onDurable(cell: NodeCell, error: unknown): void {
    if (this.cells.get(cell.self) !== cell) return;
    const { length } = cell.outboxMessages;
    const wasAwaited = cell.awaitsFsync;
    this.releaseAfter(() => {
      if (error !== null) this.fail(cell, error);
      else if (length > 0 && cell.state === 'running') this.flush(cell);
    });
    const hasSentDeferred = !wasAwaited && cell.outboxMessages.length < length;
    if (hasSentDeferred && !this.isAwaitingFsync) this.environment.onReleased();
  }

  /**
   * Reads a node's store between two turns. If that throws an error the node is stopped, as in a
   * turn.
   *
   * @returns `null` if it was stopped
   */
  readStore<T>(cell: NodeCell, read: (store: PartitionStore) => T): T | null {
    let found: T | null = null;
    this.releaseAfter(() => {
      try {
        found = read(cell.store);
      } catch (error) {
        this.fail(cell, error);
      }
    });
    return found;
  }

  private fail(cell: NodeCell, error: unknown): void {
    cell.state = 'stopped';
    cell.endTurn(0);
    this.cells.delete(cell.self);
    cell.store.discard();
    this.environment.onCellFailed(cell, error);
  }
}

function requestFsync(cell: NodeCell): void {
  cell.fsyncDueMs = Number.POSITIVE_INFINITY;
  cell.store.requestFsync();
}

/** True if the node has not started yet, or has a due timer or a message that it takes now. */
function hasInput({ hasStarted, isWaiting, timers, mailbox }: NodeCell, nowMs: number): boolean {
  return !hasStarted || timers.dueMs <= nowMs || mailbox.next(isWaiting) !== null;
}

/**
 * Starts the node if necessary, then runs its due timers and at most `countMax` messages.
 *
 * @returns the number of messages
 */
function handle(cell: NodeCell, countMax: number): number {
  const { actor, mailbox, timers } = cell;
  if (!cell.hasStarted) {
    cell.hasStarted = true;
    actor.start(cell);
    cell.endHandler();
  }
  // Timers that the turn sets itself wait for the next one.
  const lastTimer = timers.lastId;
  while (timers.dueMs <= cell.nowMs) {
    const timer = timers.takeDue(cell.nowMs, lastTimer);
    if (timer === null) break;
    actor.receive(cell, cell.self, timer);
    cell.endHandler();
  }
  let count = 0;
  for (; count < countMax; count++) {
    const lane = mailbox.next(cell.isWaiting);
    if (lane === null) break;
    const message = lane.shift();
    const source = lane.takenSource;
    const waitedMs = cell.nowMs - lane.takenArrivalMs;
    mailbox.takenCount++;
    mailbox.waitedMs += waitedMs;
    if (waitedMs >= LATE_MS_MIN && waitedMs >= queueTimeoutMs(message)) {
      mailbox.expiredCount++;
      const rejection = rejectionOf(message, cell.self);
      if (rejection !== null) cell.send(requesterOf(source, message), rejection);
      cell.endHandler();
      continue;
    }
    cell.takenSources.push(source);
    cell.takenMessages.push(message);
    actor.receive(cell, source, message);
    cell.endHandler();
  }
  actor.endTurn(cell);
  cell.endHandler();
  return count;
}
