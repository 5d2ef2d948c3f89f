/**
 * Chooses the nodes that a read queries, and sends the requests to them. Replica nodes come first,
 * balanced by load, and fallback nodes replace those that are down.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import type { ReplicaRead } from '../../../lib/core/protocol/messages.ts';
import { markSent, quorumOutcome, ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import type { HeldRecord } from '../../replica/replica.ts';
import { nextFallback, nodeAt, unqueriedOwners } from '../node-selection.ts';
import type { RequestBatches } from '../request-batches.ts';
import type { RequestServices } from '../request-services.ts';
import { preferSecondDisk } from '../second-disk-reads.ts';
import { type CoordinatedGet, mayQueryFallback } from './coordinated-get.ts';
import { addGetFailure, addLoss, addReader, addRecord } from './get-core.ts';

/** Smaller records are always fetched in full, because a digest would save almost nothing. */
const DIGEST_READ_BYTES_MIN = 64;

export class ReadTargets {
  private readonly shared: RequestServices;
  private readonly batches: RequestBatches<ReplicaRead, CoordinatedGet>;

  constructor(shared: RequestServices, batches: RequestBatches<ReplicaRead, CoordinatedGet>) {
    this.shared = shared;
    this.batches = batches;
  }

  /**
   * Reads the local replica. If this node is not a replica node, a hint that it holds counts as a
   * fallback's reply.
   */
  readLocally(context: Context, request: CoordinatedGet): void {
    const { message, owners } = request;
    const { partition, key } = message;
    const owner = owners.indexOf(context.self);
    if (owner < 0 && message.isStrict) return;
    const held = this.shared.replica.readForGet(partition, key);
    if (owner >= 0) {
      if (held !== null && held !== CORRUPT && !request.queriesAll) {
        const usesDigest =
          held.record.length >= DIGEST_READ_BYTES_MIN ||
          context.probe.buggify('coordinator: send the digest of a small record');
        if (usesDigest) request.core.expected = held;
      }
      this.addLocal(context, request, owner, held);
      return;
    }
    if (held === null) return;
    context.probe.sometimes('coordinator: a read starts from a local hint', true);
    request.fallbacks = [...request.fallbacks, context.self];
    this.addLocal(context, request, addReader(request.core), held);
  }

  private addLocal(
    context: Context,
    request: CoordinatedGet,
    slot: number,
    held: HeldRecord,
  ): void {
    context.probe.sometimes('coordinator: the local replica is corrupt', held === CORRUPT);
    const { replica, metadata } = this.shared;
    const { partition, key } = request.message;
    const isBehind = metadata.isBehindAt(partition, key);
    request.hasLoss ||= isBehind;
    markSent(request.core.tally, slot);
    if (held === CORRUPT) {
      addGetFailure(request.core, slot, 'corrupt');
      return;
    }
    request.fastest = context.self;
    if (isBehind) request.core.behind.push(slot);
    if (isBehind) addLoss(request.core, slot, metadata.lossAt(partition, key));
    addRecord(request.core, slot, held?.record ?? null, replica.epochOf(partition));
  }

  /** Queries all replica nodes, and a fallback node for each one that is down. */
  queryAll(context: Context, request: CoordinatedGet): void {
    while (this.queryNext(context, request));
  }

  /** Queries more nodes until the quorum is reachable or no node is left. */
  queryForQuorum(context: Context, request: CoordinatedGet): void {
    const { tally } = request.core;
    while (quorumOutcome(tally) === 'short') {
      const ownersLeft = tally.primariesSucceeded + tally.primariesOutstanding;
      const isQueried =
        ownersLeft < tally.primariesNeeded
          ? this.queryOwner(context, request)
          : this.queryNext(context, request);
      if (!isQueried) return;
    }
  }

  /**
   * Queries the best remaining node.
   * @returns `false` if there is none
   */
  private queryNext(context: Context, request: CoordinatedGet): boolean {
    if (this.queryOwner(context, request)) return true;
    return mayQueryFallback(request) && this.queryFallback(context, request);
  }

  /**
   * Queries the less loaded of two random replica nodes that have not been queried yet. Slow nodes
   * are used only if no other is left.
   * @returns `false` if there is none
   */
  queryOwner(context: Context, request: CoordinatedGet): boolean {
    const { owners, core, queriesAll } = request;
    const unqueried = unqueriedOwners(this.shared, owners, core.tally, context.nowMs, queriesAll);
    const eligible = request.message.isStrict
      ? preferSecondDisk(this.shared, owners, core.tally, unqueried)
      : unqueried;
    const candidates = this.shared.peers.withoutSlow(eligible, context.nowMs);
    if (candidates.length === 0) return false;
    const node = context.probe.buggify('coordinator: ignore the load')
      ? candidates[0]!
      : (context.probe.choose?.(candidates) ??
        this.shared.load.choose(candidates, context.random, this.shared.needsOtherThread));
    this.send(context, request, request.owners.indexOf(node), node);
    return true;
  }

  /**
   * Queries all replica nodes that have not been queried yet and are not down.
   * @returns `false` if there is none
   */
  queryRemainingOwners(context: Context, request: CoordinatedGet): boolean {
    if (!this.queryOwner(context, request)) return false;
    while (this.queryOwner(context, request));
    return true;
  }

  queryFallback(context: Context, request: CoordinatedGet): boolean {
    const { peers, ring, replica } = this.shared;
    const { message, owners, fallbacks } = request;
    const { partition, key, replicationFactor } = message;
    // The fallbacks come from the current ring, which may have changed since the read began.
    const candidates = ring
      .readFallbacks(partition, replicationFactor)
      .filter((candidate) => !owners.includes(candidate));
    const node = nextFallback(peers, candidates, fallbacks);
    if (node === null) return false;
    context.probe.sometimes('coordinator: a read queries a fallback', true);
    request.fallbacks = [...fallbacks, node];
    const slot = addReader(request.core);
    if (node !== context.self) this.send(context, request, slot, node);
    else this.addLocal(context, request, slot, replica.readForGet(partition, key));
    return true;
  }

  /**
   * Queries a fallback node in place of a replica node that is unresponsive but not yet marked
   * down.
   * @returns `false` if that is not allowed or no fallback is left
   */
  queryForUnresponsive(context: Context, request: CoordinatedGet): boolean {
    const { message, owners, fallbacks, core, isSearching } = request;
    if (message.isStrict || isSearching) return false;
    const isUnresponsive = (owner: ActorAddress, slot: number) =>
      core.tally.states[slot] === ReplyState.inFlight &&
      this.shared.peers.isUnresponsive(owner, context.nowMs);
    if (owners.filter(isUnresponsive).length <= fallbacks.length) return false;
    return this.queryFallback(context, request);
  }

  /** Queries another fallback node if one was marked down before it replied. */
  replaceDownFallback(context: Context, request: CoordinatedGet): void {
    const { owners, fallbacks, core } = request;
    const isLost = (node: ActorAddress, index: number) =>
      core.tally.states[owners.length + index] === ReplyState.inFlight &&
      this.shared.peers.isDown(node);
    if (fallbacks.some(isLost)) this.queryFallback(context, request);
  }

  /**
   * Resends the request to the nodes that have not replied, in case the request or the reply was
   * lost.
   */
  resend(context: Context, request: CoordinatedGet): void {
    for (const [slot, state] of request.core.tally.states.entries()) {
      if (state !== ReplyState.inFlight) continue;
      context.probe.sometimes('coordinator: a replica read is resent', true);
      this.enqueue(context, request, slot, nodeAt(request, slot));
    }
  }

  private send(context: Context, request: CoordinatedGet, slot: number, node: ActorAddress): void {
    markSent(request.core.tally, slot);
    this.enqueue(context, request, slot, node);
  }

  private enqueue(
    context: Context,
    request: CoordinatedGet,
    slot: number,
    node: ActorAddress,
  ): void {
    const { replica, ring, zones } = this.shared;
    const { partition, key } = request.message;
    request.sentMs = context.nowMs;
    request.roundTripMs = Math.max(request.roundTripMs, zones.roundTripTo(node));
    const digest = request.core.expected?.digest ?? null;
    const read = { partition, key, epoch: replica.epochOf(partition), digest };
    // The request carries the ring epoch, so that the node can report that it has a newer ring.
    this.batches.add(context, node, request, slot, ring.ring.epoch, read, key.length);
  }

  queryOneMore(context: Context, request: CoordinatedGet): boolean {
    if (this.queryOwner(context, request)) return true;
    if (request.firstRound !== null) return false;
    const isOpenToAll = request.isSearching || mayQueryFallback(request);
    return isOpenToAll && this.queryFallback(context, request);
  }
}
