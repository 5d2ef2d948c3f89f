/**
 * The handle that `plan.commit()` and `cluster.transition()` return, which monitors, pauses or
 * cancels a ring change in progress.
 *
 * The change does not depend on this object. The members complete it themselves, even after a
 * restart.
 */

import type { Client } from '../../client/client.ts';
import type { ActorAddress, PartitionId } from '../../core/base/address.ts';
import { inspect } from '../../core/base/console.ts';
import { rejectRestriction } from '../../core/base/ignored-arguments.ts';
import { definePublicCalls, eachOf } from '../../core/base/public-calls.ts';
import type { StepTiming } from '../../core/base/time.ts';
import { isRingletError, problemOf, RingletError } from '../../core/errors.ts';
import type { ProposedChange } from '../../core/protocol/messages.ts';
import type { MembershipState } from '../../core/ring/membership.ts';
import type { Ring } from '../../core/ring/ring.ts';
import {
  addressIn,
  type ChangeRequest,
  membersAfter,
  ringAfter,
} from '../../core/ring/ring-change.ts';
import type { TransferAction } from '../../core/runtime/transfer.ts';
import { type ObstacleScope, RingObstacles } from './ring-obstacles.ts';
import { movesBetween, type RingMove } from './ring-preview.ts';
import {
  awaitedMembers,
  countMoved,
  describeTransfer,
  lackingCounts,
  type RingProgress,
  type RingTransfer,
  stageOf,
} from './ring-progress.ts';
import { nodeNames } from './ring-status.ts';

/** The cluster components that a {@link RingTransition} needs. For internal use. */
interface RingTransitionScope extends ObstacleScope {
  readonly client: Pick<Client, 'changeRing' | 'repair'>;
  readonly time: StepTiming;
  readonly moves: readonly RingMove[];
  /** The ring before the change. */
  readonly before: Ring;
}

/** The interval between checks for corruption that blocks the change. */
const OBSTACLE_POLL_MS = 500;

/**
 * A membership change in progress, which you can monitor, pause or cancel. `plan.commit()` and
 * `cluster.transition()` return one.
 *
 * @example
 * const change = await cluster.plan().join('f').commit();
 * console.log((await change.progress()).stage); // copying
 * await change.done;
 */
export class RingTransition {
  static {
    definePublicCalls(
      RingTransition.prototype,
      { clockOf: ({ scope }) => scope.time },
      eachOf(['progress', 'transfers']),
    );
  }

  /**
   * Resolves when the change has taken effect, all data has moved and leaving nodes are gone. It
   * stays pending while a member is down.
   *
   * It rejects with RINGLET_INTERRUPTED if the cluster is closed first; the change resumes when the
   * cluster is reopened. It rejects with RINGLET_RING_CHANGE if {@link cancel} came too late to
   * keep a node from leaving.
   *
   * It rejects with RINGLET_RECORD_CORRUPT if a key that must move has no intact replica, and with
   * RINGLET_STORE_CORRUPT or RINGLET_STORE_ROLLED_BACK if a member cannot start because it has lost
   * data. The change continues once you fix the cause, and `cluster.transition()` follows it.
   */
  readonly done: Promise<void>;
  private readonly scope: RingTransitionScope;
  private changes: readonly ProposedChange[] = [];
  private isCancelled = false;
  private isOver = false;
  private hasFailed = false;
  private movedBefore = 0;
  private readonly outcome = Promise.withResolvers<void>();
  private stopFollowing: () => void = () => {};

  /** For internal use. Get an instance from `plan.commit()` or `cluster.transition()`. */
  constructor(scope: RingTransitionScope) {
    this.scope = scope;
    this.done = this.outcome.promise;
    // An application that does not wait for `done` must not get an unhandled rejection.
    this.done.catch(() => {});
  }

  /**
   * For internal use. Returns a transition for all changes in progress, or `null` if there are
   * none. Applications call `cluster.transition()` instead.
   *
   * @param last The previous result. It is returned again if the set of changes is the same.
   */
  static underWay(
    scope: Omit<RingTransitionScope, 'moves' | 'before'>,
    last: RingTransition | null,
  ): RingTransition | null {
    const { host, config } = scope;
    const { ring: before, changes: pending } = host.membership;
    const changes = changesInProgress(host.membership);
    if (changes.length === 0) return null;
    if (last?.isOf(changes) === true && !last.hasFailed) return last;
    const after = ringAfter(before, pending);
    const moves = movesBetween(before, after, config.replication, nodeNames(host));
    const transition = new RingTransition({ ...scope, moves, before });
    transition.changes = changes;
    transition.follow();
    return transition;
  }

  private isOf(changes: readonly ProposedChange[]): boolean {
    const ids = new Set(this.changes.map(({ id }) => id));
    return ids.size === changes.length && changes.every(({ id }) => ids.has(id));
  }

  /**
   * For internal use. Sends the requested membership changes to one of the cluster's nodes.
   * Applications call `plan.commit()` instead.
   */
  async ask(changes: readonly ProposedChange[]): Promise<void> {
    const { host, client, config } = this.scope;
    const isFirst = this.changes.length === 0;
    if (isFirst) this.movedBefore = countMoved(await host.ringReports());
    const settings = { timeoutMs: config.requestTimeoutMs, signal: null };
    const state = await client.changeRing(changes, settings).catch(explainUnknownOutcome);
    this.changes = [...this.changes, ...changes];
    await host.learnRing(state);
    if (isFirst) this.follow();
  }

  private follow(): void {
    this.stopFollowing = this.scope.host.onRingNews(() => this.settleIfOver());
    this.settleIfOver();
    this.watchObstacles().catch((error: unknown) => {
      this.hasFailed = true;
      this.outcome.reject(error);
    });
  }

  /** Resolves when the change is over, and rejects if corruption blocks it. */
  private async watchObstacles(): Promise<void> {
    const { host, time } = this.scope;
    const obstacles = new RingObstacles(this.scope);
    for (;;) {
      await time.sleep(OBSTACLE_POLL_MS, true);
      if (this.isOver || host.isClosed) return;
      const error = await obstacles.check();
      if (error !== null) throw error;
    }
  }

  private settleIfOver(): void {
    const { host } = this.scope;
    if (host.isClosed) {
      const problem = 'The cluster was closed before the membership change finished';
      const advice =
        'Open the cluster again to resume the change, and follow it with cluster.transition().';
      this.outcome.reject(new RingletError('RINGLET_INTERRUPTED', problem, { advice }));
    } else if (this.isDone) {
      this.isOver = true;
      const problem = this.lateProblem();
      if (problem === null) this.outcome.resolve();
      else this.outcome.reject(problem);
    } else return;
    this.stopFollowing();
  }

  private get isDone(): boolean {
    const { host } = this.scope;
    return this.isInForce && host.isRingAtRest && !host.nodes.some((node) => this.isLeaving(node));
  }

  private get isInForce(): boolean {
    const past = new Set(this.scope.host.membership.history.map(({ id }) => id));
    return this.changes.every(({ id }) => past.has(id));
  }

  /**
   * Returns true if this change takes the node out of the cluster. Normally, the latest request for
   * the node is then a leave or a removal. The node may also have left before a request to keep it
   * took effect.
   */
  private isLeaving({ address }: { readonly address: ActorAddress }): boolean {
    const types = this.changes.flatMap(({ request }) =>
      'address' in request && request.address === address ? [request.type] : [],
    );
    const last = types.at(-1);
    return last === 'leave' || last === 'remove' || (last !== undefined && this.hasLeft(address));
  }

  /** Returns true if the node will not be a member once all known changes have taken effect. */
  private hasLeft(address: ActorAddress): boolean {
    const { ring, changes } = this.scope.host.membership;
    return !membersAfter(ring.members, changes).some((member) => member.address === address);
  }

  /**
   * Returns an error if {@link cancel} came too late to keep a node from leaving, or else `null`.
   */
  private lateProblem(): RingletError | null {
    if (!this.isCancelled) return null;
    const adjusted = new Set(
      this.changes.flatMap(({ request }) => (request.type === 'adjust' ? [request.address] : [])),
    );
    const late = this.scope.before.members.find(
      ({ address, weight }) => weight > 0 && adjusted.has(address) && this.hasLeft(address),
    );
    return late === undefined ? null : refused(`node ${late.id} has already left`, JOIN_AGAIN);
  }

  /**
   * Returns the current progress of the change, as reported by the nodes.
   *
   * @throws {RingletError} RINGLET_CLOSED
   * @example const { stage, waitingFor } = await change.progress();
   */
  async progress(): Promise<RingProgress> {
    const { host } = this.scope;
    const nameOf = nodeNames(host);
    const reports = await host.ringReports();
    return {
      stage: this.isDone ? 'done' : stageOf(reports, this.isInForce),
      isPaused: host.areTransfersPaused,
      waitingFor: awaitedMembers(reports).map(nameOf),
      lacking: lackingCounts(reports, nameOf),
      movedCount: Math.max(0, countMoved(reports) - this.movedBefore),
    };
  }

  /**
   * Returns every partition replica that this change moves, with the state of its transfer.
   *
   * @throws {RingletError} RINGLET_CLOSED
   * @example
   * const transfers = await change.transfers();
   * const copying = transfers.filter(({ state }) => state === 'copying');
   */
  async transfers(): Promise<RingTransfer[]> {
    const { host, moves } = this.scope;
    const nameOf = nodeNames(host);
    const reports = new Map(
      (await host.ringReports()).map((report) => [nameOf(report.address), report]),
    );
    const addresses = new Map(host.nodes.map(({ address, id }) => [id, address]));
    const { isInForce } = this;
    return moves.map((move) => {
      const control = async (action: TransferAction) => {
        const address = addresses.get(move.to);
        const partition = move.partition as PartitionId;
        return address !== undefined && host.controlTransfer(address, partition, action);
      };
      return {
        ...describeTransfer(move, isInForce, reports, nameOf),
        pause: () => control('pause'),
        resume: () => control('resume'),
        cancel: () => control('cancel'),
      };
    });
  }

  /**
   * Pauses rebalancing, so that no node starts to copy or delete a partition. The pause also
   * applies to later changes, and lasts until you call {@link resume} or reopen the cluster.
   *
   * @throws {RingletError} RINGLET_CLOSED
   */
  pause(): Promise<void>;
  async pause(...args: unknown[]): Promise<void> {
    rejectRestriction('pause', 'pauses all rebalancing', args);
    return this.scope.host.pauseTransfers(true);
  }

  /**
   * Resumes rebalancing after {@link pause}.
   *
   * @throws {RingletError} RINGLET_CLOSED
   */
  resume(): Promise<void> {
    return this.scope.host.pauseTransfers(false);
  }

  /**
   * Rolls the change back: joining nodes leave, leaving nodes stay, and weights and racks are
   * restored. It also ends a {@link pause}. `done` then waits for the rollback to finish.
   *
   * Nothing is rolled back if a node is known to have left already. A node that has handed over all
   * of its data may still leave before it learns of the cancellation. In that case the rest of the
   * change is rolled back but `done` rejects, and so does this call if the departure is known by
   * then.
   *
   * @throws {RingletError} RINGLET_RING_CHANGE if a node was removed or has already left, or if the
   * change was already canceled or has finished. Also the same errors as `plan.commit()`.
   */
  cancel(): Promise<void>;
  async cancel(...args: unknown[]): Promise<void> {
    rejectRestriction('cancel', 'rolls back the whole change', args);
    if (this.isCancelled) {
      throw refused(
        'the change has already been canceled',
        'Await `done` to wait for the rollback.',
      );
    }
    if (this.isOver) {
      throw refused('the change has already finished', 'Commit a new plan to reverse it.');
    }
    const { host } = this.scope;
    const requests = this.changes.toReversed().map(({ request }) => this.reverse(request));
    this.isCancelled = true;
    try {
      await this.ask(requests.map((request) => ({ id: host.createChangeId(), request })));
    } catch (error) {
      this.isCancelled = false;
      throw error;
    }
    // Data transfers are resumed, because the rollback could never finish while they are paused.
    if (!host.isClosed) await this.resume();
    const problem = this.lateProblem();
    if (problem !== null) throw problem;
  }

  [inspect](): string {
    const nameOf = nodeNames(this.scope.host);
    const changes = this.changes.map(({ request }) => {
      const address = addressIn(request);
      return address === null ? request.type : `${request.type} ${nameOf(address)}`;
    });
    return `RingTransition(${changes.join(', ')}; ${this.isOver ? 'done' : 'in progress'})`;
  }

  private reverse(request: ChangeRequest): ChangeRequest {
    const { host, before } = this.scope;
    if (request.type === 'join') return { type: 'leave', address: request.member.address };
    if (request.type === 'exchange') return request;
    const { address } = request;
    const name = nodeNames(host)(address);
    if (request.type === 'remove')
      throw refused(`node ${name} was removed permanently`, JOIN_AGAIN);
    const member = before.members.find((known) => known.address === address);
    const isGivenUp = member?.weight === 0 && request.type !== 'adjust';
    if (member === undefined || isGivenUp || this.hasLeft(address)) {
      throw refused(`node ${name} has already left`, JOIN_AGAIN);
    }
    const { weight, rack } = member;
    if (weight === 0) return { type: 'leave', address };
    return { type: 'adjust', address, weight, rack };
  }
}

/** Rethrows the error of a proposal, with a warning if some member may have accepted it. */
function explainUnknownOutcome(error: unknown): never {
  if (!isRingletError(error) || error.definite) throw error;
  throw new RingletError(error.code, problemOf(error), {
    definite: false,
    advice:
      'The ring change may still take effect. When the nodes have recovered, check `cluster.ring()`, or `ring` in the REPL, before you repeat it.',
  });
}

const JOIN_AGAIN = 'To replace it, add a node with cluster.plan().join().';

function refused(problem: string, advice: string): RingletError {
  return new RingletError('RINGLET_RING_CHANGE', `cancel(): ${problem}`, { advice });
}

/**
 * Returns all ring changes in progress, whoever requested them. These are the changes that have not
 * taken effect, plus the leave request of each node that is still a member.
 */
function changesInProgress({ ring, changes, history }: MembershipState): ProposedChange[] {
  const leaving = ring.members.flatMap(({ address, weight }) => {
    if (weight > 0) return [];
    return history.findLast(({ request }) => isLeave(request, address)) ?? [];
  });
  return [...leaving, ...changes];
}

function isLeave(request: ChangeRequest, address: ActorAddress): boolean {
  return request.type === 'leave' && request.address === address;
}
