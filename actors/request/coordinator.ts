/**
 * The request coordinator: accepts client requests and runs one timer for all their timeouts and
 * hedging (Dynamo §4.5, §5). The state machines of the requests are in `reads/read-coordinator.ts`
 * and `writes/put-coordinator.ts`.
 *
 * Invariant: the timer is set whenever a request is in flight.
 */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import {
  type ClientGet,
  type ClientPut,
  type ClientScan,
  coordinatorTimeout,
} from '../../lib/core/protocol/messages.ts';
import type { MembershipView } from '../../lib/core/ring/membership.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context, TimerId } from '../../lib/core/runtime/actor.ts';
import { COORDINATOR_WORK, LoadEstimates, OwnLoad } from '../../lib/core/runtime/load.ts';
import { GetCoordinator } from './reads/get-coordinator.ts';
import type { CoordinatorCounters, CoordinatorOptions } from './request-services.ts';
import { ScanCoordinator } from './scan-coordinator.ts';
import { PutCoordinator } from './writes/put-coordinator.ts';

export type { CoordinatorCounters, CoordinatorOptions } from './request-services.ts';

/** How often request deadlines are checked. A timeout can be reported late by this much. */
const TIMEOUT_CHECK_MS = 20;

export class Coordinator {
  private readonly load = new LoadEstimates();
  /** This node's load, which it reports in its replies. */
  readonly ownLoad = new OwnLoad();
  private readonly ring: RingView;
  readonly gets: GetCoordinator;
  readonly puts: PutCoordinator;
  readonly scans: ScanCoordinator;
  private timer: TimerId | null = null;
  /** When the timer is due, or Infinity if it is not set. */
  private timerMs = Number.POSITIVE_INFINITY;
  private nextCheckMs = 0;
  readonly counters: CoordinatorCounters = {
    getCount: 0,
    putCount: 0,
    scanCount: 0,
    hedgeCount: 0,
    timeoutCount: 0,
    refusedCount: 0,
    fallbackCount: 0,
    sessionSearchCount: 0,
  };

  constructor(options: CoordinatorOptions) {
    const { load, ownLoad, counters } = this;
    const shared = { ...options, load, ownLoad, counters };
    this.ring = options.ring;
    this.learnWeights();
    this.gets = new GetCoordinator(shared);
    this.puts = new PutCoordinator(shared);
    this.scans = new ScanCoordinator(shared);
  }

  // --------------------------------------------------------------------- accepting client requests

  onClientGet(context: Context, client: ActorAddress, message: ClientGet): void {
    this.ownLoad.add(context.nowMs, COORDINATOR_WORK);
    this.gets.onClientGet(context, client, message);
    this.setTimer(context, this.gets.hedgeMsMin);
  }

  onClientPut(context: Context, client: ActorAddress, message: ClientPut): void {
    this.ownLoad.add(context.nowMs, COORDINATOR_WORK);
    this.puts.onClientPut(context, client, message);
    this.setTimer(context, TIMEOUT_CHECK_MS);
  }

  onClientScan(context: Context, client: ActorAddress, message: ClientScan): void {
    this.ownLoad.add(context.nowMs, COORDINATOR_WORK);
    this.scans.onClientScan(context, client, message);
    this.setTimer(context, TIMEOUT_CHECK_MS);
  }

  /** Sends the batched replica requests of this turn's reads and writes. */
  endTurn(context: Context): void {
    if (this.gets.batches.hasPending) this.gets.batches.flush(context);
    if (this.puts.batches.hasPending) this.puts.batches.flush(context);
  }

  // ---------------------------------------------------- the timer for timeouts and hedged requests

  /** Ensures that the timer fires within `delayMs`, unless no request is in flight. */
  private setTimer(context: Context, delayMs: number): void {
    const dueMs = context.nowMs + Math.min(TIMEOUT_CHECK_MS, delayMs);
    if (this.timerMs <= dueMs || this.isIdle) return;
    if (this.timer !== null) context.cancel(this.timer);
    this.timer = context.schedule(dueMs - context.nowMs, coordinatorTimeout());
    this.timerMs = dueMs;
  }

  onCoordinatorTimeout(context: Context): void {
    const { gets } = this;
    this.timer = null;
    this.timerMs = Number.POSITIVE_INFINITY;
    this.counters.hedgeCount += gets.hedge(context);
    if (context.nowMs >= this.nextCheckMs) {
      this.nextCheckMs = context.nowMs + TIMEOUT_CHECK_MS;
      gets.checkTimeouts(context);
      this.puts.checkTimeouts(context);
      this.scans.hedge(context);
      this.scans.checkTimeouts(context);
    }
    // Only hedged gets need the timer more often than the timeout checks do.
    this.setTimer(context, gets.unanswered.count > 0 ? gets.hedgeMsMin : TIMEOUT_CHECK_MS);
  }

  /**
   * True if no request is in flight, including those that have responded to the client but still
   * wait for replicas.
   */
  get isIdle(): boolean {
    return this.gets.isIdle && this.puts.isIdle && this.scans.isIdle;
  }

  // --------------------------------------------------------------- ring changes and peer failures

  /** True if every request that a client still waits for began under this view of the ring. */
  isDrained(view: MembershipView): boolean {
    return [this.gets, this.puts, this.scans].every((requests) => requests.isDrained(view));
  }

  /**
   * Updates the node weights and restarts the reads and scans that were waiting for a newer ring.
   */
  onRingChanged(context: Context): void {
    this.learnWeights();
    this.gets.onRingChanged(context);
    this.scans.onRingChanged(context);
  }

  private learnWeights(): void {
    for (const { address, weight } of this.ring.members) this.load.onWeight(address, weight);
  }

  /** Lets waiting requests continue without a peer that the host has reported as down. */
  onPeerDown(context: Context, peer: ActorAddress): void {
    this.load.reset(peer);
    this.gets.onPeerDown(context, peer);
    this.puts.onPeerDown(context, peer);
    this.scans.onPeerDown(context, peer);
  }
}
