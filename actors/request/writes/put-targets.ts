/**
 * Sloppy quorum and retries for writes that do not reach a replica node. The record is stored as a
 * hint on a fallback node (Dynamo §4.6), resent, or left to anti-entropy.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { assert } from '../../../lib/core/base/assert.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { counterOf } from '../../../lib/core/clock/version-vector.ts';
import type {
  AckMode,
  CollectionEpoch,
  ReplicaWrite,
} from '../../../lib/core/protocol/messages.ts';
import { ReplyState } from '../../../lib/core/protocol/quorum.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { countInFlight, lacksReachableNodes, nextFallback, nodeAt } from '../node-selection.ts';
import type { RequestBatches } from '../request-batches.ts';
import type { RequestServices } from '../request-services.ts';
import { addFallbackFor, type CoordinatedPut } from './coordinated-put.ts';
import { hasFallbackInFlight, isSafe, ownerOf } from './put-core.ts';
import { preferEmptyDisks } from './second-disk.ts';

/** A record to send to other nodes, with the GC epoch in which it was read. */
interface SentRecord {
  readonly record: Uint8Array;
  readonly epoch: CollectionEpoch;
}

/**
 * The batches of replicated writes. A node acknowledges a message as a whole, so only records with
 * the same acknowledgment mode share one.
 */
export type ReplicaBatches = RequestBatches<ReplicaWrite, CoordinatedPut, AckMode>;

/**
 * The maximum number of times that a record is resent to one node because a GC round began after it
 * was read.
 */
const RESEND_COUNT_MAX = 2;

export class PutTargets {
  private readonly shared: RequestServices;
  private readonly batches: ReplicaBatches;

  constructor(shared: RequestServices, batches: ReplicaBatches) {
    this.shared = shared;
    this.batches = batches;
  }

  /**
   * Sends the record to fallback nodes until the quorum is reachable. After members were removed,
   * there can be fewer than W replica nodes until the ring changes.
   */
  replaceRemovedMembers(context: Context, request: CoordinatedPut, sent: SentRecord): void {
    const { core, fallbacks } = request;
    while (core.tally.succeeded + core.tally.outstanding < core.quorum.leastNeeded) {
      const node = nextFallback(this.shared.peers, this.fallbacksOf(request), fallbacks, true);
      if (node === null) return;
      context.probe.sometimes('coordinator: a fallback replaces a removed member', true);
      // A hint needs a target, and the removed member is no longer a replica node, so the hint is
      // held for the first replica node.
      this.send(context, request, addFallbackFor(request, node, 0), sent);
    }
  }

  /**
   * Sends the record to fallback nodes without the usual wait if the quorum depends on nodes that
   * are known to be unreachable.
   */
  replaceUnreachable(context: Context, request: CoordinatedPut): void {
    const { peers } = this.shared;
    const { isStrict, owners, core } = request;
    if (isStrict || peers.unreachable.isEmpty) return;
    for (let owner = 0; owner < owners.length; owner++) {
      if (!lacksReachableNodes(peers, request, core.tally)) return;
      const isExpected = (node: ActorAddress, slot: number): boolean =>
        ownerOf(core, slot) === owner && !peers.unreachable.has(node);
      if (isSafe(core, owner) || countInFlight(request, core.tally, isExpected) > 0) continue;
      request.hasUnresponsive = true;
      const isTaken = this.handOff(context, request, owner);
      context.probe.sometimes('coordinator: a fallback replaces an unreachable node', isTaken);
    }
  }

  /**
   * Returns the key's fallback nodes in the current ring, which may have changed since the write
   * began.
   */
  private fallbacksOf(request: CoordinatedPut): ActorAddress[] {
    const { ring, self } = this.shared;
    const { partition, replicationFactor, owners } = request;
    const fallbacks = ring
      .fallbacks(partition, replicationFactor)
      .filter((candidate) => candidate !== self && !owners.includes(candidate));
    return ring.disks === null ? fallbacks : preferEmptyDisks(ring.disks, request, fallbacks);
  }

  /**
   * Gets the write onto a second disk by sending a hint to a fallback node there. The hint's target
   * is a replica node on another disk too. The hint is sent even if a fallback on this node's disk
   * already has one.
   * @returns `false` if there is no such replica node or fallback
   */
  handOffToOtherDisk(context: Context, request: CoordinatedPut, disks: RingDisks): boolean {
    const { self, peers, counters } = this.shared;
    if (request.isStrict) return false;
    const isOnOtherDisk = (node: ActorAddress) => disks.areApart(self, node);
    const owner = request.owners.findIndex(isOnOtherDisk);
    if (owner < 0) return false;
    const node = nextFallback(
      peers,
      this.fallbacksOf(request).filter(isOnOtherDisk),
      request.fallbacks,
      false,
    );
    const sent = node === null ? null : this.currentRecord(context, request);
    if (node === null || sent === null) return false;
    counters.fallbackCount++;
    this.send(context, request, addFallbackFor(request, node, owner), sent);
    return true;
  }

  /**
   * Sends the record to the node at index `slot` of the quorum tally. A fallback node gets it as a
   * hint.
   */
  private send(
    context: Context,
    request: CoordinatedPut,
    slot: number,
    { record, epoch }: SentRecord,
  ): void {
    const { owners, partition, key, core } = request;
    const node = nodeAt(request, slot);
    assert(request.state !== 'ended', 'a write that has ended sends nothing');
    assert(node !== context.self, 'a coordinator does not send a write to itself');
    assert(
      core.tally.states[slot] === ReplyState.inFlight,
      'a write is sent only to a node whose reply is outstanding',
    );
    const hintFor = slot < owners.length ? null : owners[ownerOf(core, slot)]!;
    const copy = { partition, key, epoch, hintFor, record };
    this.batches.add(context, node, request, slot, 'synced', copy, record.length);
  }

  /**
   * Resends a write that a node rejected because a GC round began after the record was read. The
   * current local record cannot have been collected, so it is sent instead.
   * @returns `false` if resending would not help
   */
  resendInNewEpoch(
    context: Context,
    request: CoordinatedPut,
    slot: number,
    epoch: CollectionEpoch,
  ): boolean {
    const { replica } = this.shared;
    const { partition, core, resent } = request;
    const node = nodeAt(request, slot);
    if (core.tally.states[slot] !== ReplyState.inFlight) return false;
    if (resent.filter((other) => other === node).length >= RESEND_COUNT_MAX) return false;
    if (!replica.observeEpoch(context, partition, epoch)) return false;
    const sent = this.currentRecord(context, request);
    if (sent === null) return false;
    context.probe.sometimes('coordinator: a write is resent in a later GC epoch', true);
    request.resent = [...resent, node];
    this.send(context, request, slot, sent);
    return true;
  }

  /**
   * Resends the record to the nodes that have not replied, in case the record or the reply was
   * lost.
   */
  resend(context: Context, request: CoordinatedPut): void {
    const sent = this.currentRecord(context, request);
    if (sent === null) return;
    for (const [slot, state] of request.core.tally.states.entries()) {
      if (state !== ReplyState.inFlight) continue;
      context.probe.sometimes('coordinator: a replica write is resent', true);
      this.send(context, request, slot, sent);
    }
  }

  /**
   * Returns the current local record, which includes the write and any later ones. Returns `null`
   * if the node has lost the write, for example because the record became corrupt and was
   * overwritten.
   */
  currentRecord(context: Context, { partition, key, dot }: CoordinatedPut): SentRecord | null {
    const { replica } = this.shared;
    const record = replica.readWithHint(partition, key);
    if (!(record instanceof Uint8Array)) return null;
    const known = counterOf(contextOf(decodeVersionSet(record)), dot.actor);
    context.probe.sometimes(
      'coordinator: a write is lost before it is replicated',
      known < dot.counter,
    );
    return known < dot.counter ? null : { record, epoch: replica.epochOf(partition) };
  }

  /**
   * Replaces a node that did not store the write with the next fallback node. Does nothing if
   * another fallback already stands in for the same replica node.
   */
  replace(context: Context, request: CoordinatedPut, slot: number): boolean {
    const owner = ownerOf(request.core, slot);
    return !hasFallbackInFlight(request.core, owner) && this.handOff(context, request, owner);
  }

  /**
   * Sends the record to the next fallback node, as a hint for the replica node at index `owner`.
   * @param known The record, if it was already read in this turn.
   * @returns `false` if no fallback can be used, or if that replica node or a fallback for it
   * already has the record
   */
  handOff(
    context: Context,
    request: CoordinatedPut,
    owner: number,
    known: SentRecord | null = null,
  ): boolean {
    const { peers, counters } = this.shared;
    const { isStrict, core, fallbacks } = request;
    if (isStrict || isSafe(core, owner)) return false;
    const sent = known ?? this.currentRecord(context, request);
    if (sent === null) return false;
    // A write that would fail otherwise also tries an unreachable node, because the partition may have ended.
    const { succeeded, outstanding, needed } = core.tally;
    const isShort = succeeded + outstanding < needed;
    const node = nextFallback(peers, this.fallbacksOf(request), fallbacks, isShort);
    context.probe.sometimes('coordinator: no fallback is available', node === null);
    if (node === null) return false;
    counters.fallbackCount++;
    this.send(context, request, addFallbackFor(request, node, owner), sent);
    return true;
  }

  /**
   * Ensures that all replica nodes eventually get the write: through anti-entropy, or through a
   * local hint if this node is not a replica node.
   */
  scheduleRepair(context: Context, request: CoordinatedPut): void {
    const { self, metadata, replica } = this.shared;
    const { partition, key, owners, core } = request;
    context.probe.sometimes('coordinator: a missed replica is left to anti-entropy', true);
    if (owners.includes(self)) {
      metadata.requireSync(partition);
      return;
    }
    const sent = this.currentRecord(context, request);
    if (sent === null) return;
    const { record, epoch } = sent;
    for (const [owner, node] of owners.entries()) {
      if (!isSafe(core, owner)) replica.merge(context, partition, key, record, epoch, node);
    }
  }
}
