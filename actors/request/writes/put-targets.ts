/**
 * Finds another way for the copies of a write that do not reach their owners: fallbacks keep them
 * (Dynamo §4.6), nodes are sent them again, or anti-entropy brings them later.
 */
import type { ActorAddress } from '../../../lib/core/base/address.ts';
import { contextOf, decodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import { counterOf } from '../../../lib/core/clock/version-vector.ts';
import type {
  CollectionEpoch,
  CopyAnswer,
  RecordCopy,
} from '../../../lib/core/protocol/messages.ts';
import type { RingDisks } from '../../../lib/core/ring/disks.ts';
import type { Context } from '../../../lib/core/runtime/actor.ts';
import { ReplyState } from '../quorum.ts';
import type { RequestBatches } from '../request-batches.ts';
import { nextFallback, nodeAt, type RequestServices } from '../request-services.ts';
import { addFallbackFor, type CoordinatedPut } from './coordinated-put.ts';
import { hasFallbackInFlight, isSafe, ownerOf } from './put-core.ts';
import { preferEmptyDisks } from './second-disk.ts';

/** A record as it goes to other nodes. */
interface SentRecord {
  readonly record: Uint8Array;
  readonly epoch: CollectionEpoch;
}

/** A node answers a message as a whole, so copies share one only if they are answered alike. */
export type ReplicaBatches = RequestBatches<RecordCopy, CoordinatedPut, CopyAnswer>;

/** A node is sent a record again this often because a collection has begun since it was read. */
const RESEND_COUNT_MAX = 2;

export class PutTargets {
  private readonly shared: RequestServices;
  private readonly batches: ReplicaBatches;

  constructor(shared: RequestServices, batches: ReplicaBatches) {
    this.shared = shared;
    this.batches = batches;
  }

  /** Members that are gone for good leave fewer owners than copies until there is another ring. */
  replaceRemovedMembers(context: Context, request: CoordinatedPut, sent: SentRecord): void {
    const { core, fallbacks } = request;
    while (core.tally.succeeded + core.tally.outstanding < core.quorum.leastNeeded) {
      const node = nextFallback(this.shared.peers, this.fallbacksOf(request), fallbacks);
      if (node === null) return;
      context.probe.sometimes('coordinator: a fallback stands in for a removed member', true);
      // A removed member has no slot, but a hint must name an owner. The first one is always there.
      this.send(context, request, addFallbackFor(request, node, 0), sent);
    }
  }

  /** The key's fallbacks. The ring may have changed since the write began: the present one counts. */
  private fallbacksOf(request: CoordinatedPut): ActorAddress[] {
    const { ring, self } = this.shared;
    const { partition, replicationFactor, owners } = request;
    const fallbacks = ring
      .fallbacks(partition, replicationFactor)
      .filter((candidate) => candidate !== self && !owners.includes(candidate));
    return ring.disks === null ? fallbacks : preferEmptyDisks(ring.disks, request, fallbacks);
  }

  /**
   * Sends the copy of an owner on another disk to a fallback that is not on this node's disk either, even
   * if one on this disk has it.
   *
   * @returns `false` if there is no such owner or fallback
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
    );
    const sent = node === null ? null : this.currentRecord(context, request);
    if (node === null || sent === null) return false;
    counters.fallbackCount++;
    this.send(context, request, addFallbackFor(request, node, owner), sent);
    return true;
  }

  /** Sends the record to the node of a slot. */
  private send(
    context: Context,
    request: CoordinatedPut,
    slot: number,
    { record, epoch }: SentRecord,
  ): void {
    const { owners, partition, key, core } = request;
    const hintFor = slot < owners.length ? null : owners[ownerOf(core, slot)]!;
    const copy = { partition, key, epoch, hintFor, record };
    this.batches.add(context, nodeAt(request, slot), request, slot, 'synced', copy, record.length);
  }

  /**
   * A replica refused the record, because a collection has begun since the record was read. The
   * record that this node holds now was not collected, so it is sent instead.
   *
   * @returns `false` if that would not help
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
    context.probe.sometimes('coordinator: a write is sent again in a later epoch', true);
    request.resent = [...resent, node];
    this.send(context, request, slot, sent);
    return true;
  }

  /** Sends the record again to nodes that have not replied: it or the reply may be lost. */
  resend(context: Context, request: CoordinatedPut): void {
    const sent = this.currentRecord(context, request);
    if (sent === null) return;
    for (const [slot, state] of request.core.tally.states.entries()) {
      if (state !== ReplyState.inFlight) continue;
      context.probe.sometimes('coordinator: an owner is sent a copy once more', true);
      this.send(context, request, slot, sent);
    }
  }

  /**
   * The record that this node holds now: the write, and what has come since. `null` if the node has
   * lost the write. Its record may have been damaged and then written anew by others.
   */
  currentRecord(context: Context, { partition, key, dot }: CoordinatedPut): SentRecord | null {
    const { replica } = this.shared;
    const record = replica.readWithHint(partition, key);
    if (!(record instanceof Uint8Array)) return null;
    const known = counterOf(contextOf(decodeVersionSet(record)), dot.actor);
    context.probe.sometimes(
      'coordinator: a write is gone before its copies are made',
      known < dot.counter,
    );
    return known < dot.counter ? null : { record, epoch: replica.epochOf(partition) };
  }

  /**
   * Gives the copy that a node did not take to the next fallback, unless another fallback has it or
   * is asked.
   */
  replace(context: Context, request: CoordinatedPut, slot: number): boolean {
    const owner = ownerOf(request.core, slot);
    return !hasFallbackInFlight(request.core, owner) && this.handOff(context, request, owner);
  }

  /**
   * Sends an owner's copy to the next fallback, with a hint.
   *
   * @param known The record if it was read in this turn.
   * @returns `false` if there is no fallback, or if the copy is safe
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
    const node = nextFallback(peers, this.fallbacksOf(request), fallbacks);
    context.probe.sometimes('coordinator: no fallback is left for a copy', node === null);
    if (node === null) return false;
    counters.fallbackCount++;
    this.send(context, request, addFallbackFor(request, node, owner), sent);
    return true;
  }

  /**
   * Makes sure that owners get their copies at some time: by anti-entropy, or from a hint of this
   * node if it is no owner.
   */
  scheduleRepair(context: Context, request: CoordinatedPut): void {
    const { self, metadata, replica } = this.shared;
    const { partition, key, owners, core } = request;
    context.probe.sometimes('coordinator: a copy is owed', true);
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
