/**
 * The participant side of tombstone garbage collection (GC), which runs on every member including
 * the leader. A participant reports whether it is clear (has no stale data of the partition) and
 * which keys it confirms. It then removes the tombstones that all members confirmed.
 * `actors/maintenance/collector.ts` describes the protocol and why it cannot resurrect a deleted
 * key.
 *
 * Invariants:
 * 1. A member stores the round's GC epoch durably in the same turn in which it reports that it is
 *    clear.
 * 2. A member that already knew the epoch is not clear, because it may have sent stale records with
 *    that epoch.
 * 3. A record is removed only if it still matches the digest that the leader sent.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { assert } from '../../lib/core/base/assert.ts';
import { NO_BYTES } from '../../lib/core/base/bytes.ts';
import { decodeVersionSet, expiryOf } from '../../lib/core/clock/version-set.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import {
  type Collect,
  type CollectCheck,
  type CollectCheckReply,
  type CollectionEpoch,
  collectCheckReply,
  collectReply,
} from '../../lib/core/protocol/messages.ts';
import type { Membership } from '../../lib/core/ring/membership.ts';
import type { RingView } from '../../lib/core/ring/ring-view.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES, writeDigest } from '../../lib/core/store/digest.ts';
import { digestOfEntry, isDigestOfEntry } from '../../lib/core/store/outline.ts';
import {
  CORRUPT,
  type OutlineEntry,
  type OutlineSource,
} from '../../lib/core/store/partition-store.ts';
import {
  expiryOfExpiredEntry,
  findRetained,
  type RetentionStore,
} from '../replica/gc-retention.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { RecordRemoval } from '../replica/record-removal.ts';
import { isCollectable } from '../replica/tombstone-search.ts';

export interface GcParticipantOptions {
  readonly ring: Pick<RingView, 'ring'>;
  readonly membership: Pick<Membership, 'isSettled'>;
  readonly trees: Pick<RangeTrees, 'hasStrays'>;
  readonly outlines: Pick<OutlineSource, 'get'>;
  readonly store: RetentionStore;
  readonly removal: Pick<RecordRemoval, 'collect' | 'pruneVector'>;
  readonly hints: Pick<HintTable, 'hasAny'>;
  readonly metadata: Pick<PartitionMetadata, 'epochOf' | 'raiseEpoch' | 'isBehind' | 'gaps'>;
  readonly limits: Pick<InternalLimits, 'spentCountMax'>;
}

/** The keys to garbage-collect, with the digest of each key's record. */
export interface Tombstones {
  readonly keys: readonly RecordKey[];
  readonly digests: Uint8Array;
}

/** If a leader repeats its request after its reply was evicted, the round fails and is retried. */
const REPLY_COUNT_MAX = 64;

export class GcParticipant {
  private readonly options: GcParticipantOptions;
  /**
   * The last reply to each node that leads GC rounds, which is resent if that node repeats its
   * request.
   */
  private readonly lastReplies = new Map<ActorAddress, CollectCheckReply>();
  /**
   * The time at which this node confirmed the records of each partition that await removal. If the
   * clock is set back, they are removed anyway, or an expired item would survive on a minority.
   */
  private readonly confirmedMs = new Map<PartitionId, number>();
  collectedCount = 0;
  shortenedCount = 0;

  constructor(options: GcParticipantOptions) {
    this.options = options;
  }

  /**
   * True if this node cannot have stale data of the partition: it holds no hints, no records left
   * over from an earlier ring, and no records from before a data loss.
   */
  isClear(partition: PartitionId): boolean {
    const { hints, metadata, trees, ring, membership } = this.options;
    if (hints.hasAny(partition) || metadata.isBehind(partition)) return false;
    // A tombstone may be the only proof that a record in a gap is outdated.
    if (metadata.gaps.hasAny(partition)) return false;
    return membership.isSettled && (ring.ring.epoch === 1 || !trees.hasStrays(partition));
  }

  /** Returns those of the keys that can be garbage-collected, with the digests of their records. */
  listTombstones(
    partition: PartitionId,
    found: readonly RecordKey[],
    wallMs: number,
  ): Tombstones & Pick<CollectCheck, 'entryExpiriesMs'> {
    const { outlines } = this.options;
    const keys: RecordKey[] = [];
    const expiriesMs: number[] = [];
    const digests = new Uint8Array(found.length * DIGEST_BYTES);
    for (const key of found) {
      const entry = outlines.get(partition, key);
      if (entry === null || !this.canCollect(entry, wallMs)) continue;
      writeDigest(digests, keys.length * DIGEST_BYTES, digestOfEntry(entry));
      keys.push(key);
      expiriesMs.push(expiryOfExpiredEntry(key, entry.record as Uint8Array, wallMs));
    }
    this.confirmedMs.set(partition, wallMs);
    const entryExpiriesMs = expiriesMs.some(Boolean) ? expiriesMs : [];
    return { keys, digests: digests.subarray(0, keys.length * DIGEST_BYTES), entryExpiriesMs };
  }

  onCollectCheck(context: Context, source: ActorAddress, message: CollectCheck): void {
    const last = this.lastReplies.get(source);
    const isRepeated = last?.requestId === message.requestId;
    context.probe.sometimes('tombstone GC: a check is duplicated', isRepeated);
    const createReply = isRepeated ? last : this.createReply(context, message);
    this.lastReplies.delete(source);
    this.lastReplies.set(source, createReply);
    if (this.lastReplies.size > REPLY_COUNT_MAX)
      this.lastReplies.delete(this.lastReplies.keys().next().value!);
    context.send(source, createReply);
  }

  private createReply(context: Context, message: CollectCheck): CollectCheckReply {
    const { metadata, store, ring, hints } = this.options;
    const { requestId, partition, epoch } = message;
    const knownEpoch = metadata.epochOf(partition);
    // Epoch 0 marks a precheck, which starts no GC round and only asks whether this member may have
    // stale data of the partition.
    const isSaved = epoch === 0 || this.saveEpoch(context, partition, epoch);
    const isClear = isSaved && this.isClear(partition);
    assert(!isClear || !hints.hasAny(partition), 'a member that holds a hint is not clear');
    if (isClear && epoch > 0) {
      assert(knownEpoch < epoch, 'a member that already knew the epoch is not clear');
      assert(metadata.epochOf(partition) === epoch, 'a member that is clear has stored the epoch');
    }
    const confirmed = isClear ? this.confirm(context, message) : NO_BYTES;
    const retained = isClear ? findRetained(store, ring.ring, message) : NO_BYTES;
    return collectCheckReply({
      requestId,
      epoch: metadata.epochOf(partition),
      isClear,
      confirmed,
      retained,
    });
  }

  /**
   * Stores the GC epoch of a new round.
   * @returns `false` if the epoch was already known or cannot be stored
   */
  private saveEpoch(context: Context, partition: PartitionId, epoch: CollectionEpoch): boolean {
    const { metadata } = this.options;
    const isNew = epoch > metadata.epochOf(partition);
    context.probe.sometimes('tombstone GC: a member learns of an epoch before its check', !isNew);
    // If this node may have lost data of the partition, it must not adopt the epoch here, because
    // its stale records would then look current. `Replica.observeEpoch` discards those records
    // first.
    return isNew && !metadata.isBehind(partition) && metadata.raiseEpoch(partition, epoch);
  }

  /**
   * Returns a bitmap of the keys for which this node has either no record or exactly the leader's
   * record.
   */
  private confirm({ wallMs }: Context, message: CollectCheck): Uint8Array {
    const confirmed = new Uint8Array(Math.ceil(message.keys.length / 8));
    for (const [index, key] of message.keys.entries()) {
      const entry = this.options.outlines.get(message.partition, key);
      const isSame =
        entry !== null &&
        this.canCollect(entry, wallMs) &&
        this.matchesDigest(message, index, entry);
      if (isSame) this.confirmedMs.set(message.partition, wallMs);
      if (entry === null || isSame) {
        confirmed[index >> 3]! |= 1 << (index & 7);
      }
    }
    return confirmed;
  }

  onCollect(context: Context, source: ActorAddress, message: Collect): void {
    const { requestId, partition, epoch } = message;
    // This node may remove keys only if it confirmed them, which also stored the GC round's epoch.
    // If the epoch is unknown, the node either never confirmed the keys or has lost its metadata.
    if (epoch > this.options.metadata.epochOf(partition)) return;
    const { removedCount, isComplete } = this.remove(context, partition, message);
    // If the leader gets no reply, it keeps its tombstones and retries.
    if (isComplete) context.send(source, collectReply({ requestId, removedCount }));
  }

  /**
   * Garbage-collects the records that still match the leader's digests. A record with a live value
   * only has its version vector pruned. A corrupt record stays, because its repair needs the
   * leader's tombstone.
   */
  remove(context: Context, partition: PartitionId, named: Tombstones) {
    const { outlines, removal } = this.options;
    const wallMs = Math.max(context.wallMs, this.confirmedMs.get(partition) ?? 0);
    let removedCount = 0;
    let isComplete = true;
    for (const [index, key] of named.keys.entries()) {
      const entry = outlines.get(partition, key);
      if (entry === null) continue;
      const { record } = entry;
      if (record === CORRUPT) {
        isComplete = false;
        continue;
      }
      const isSame = this.canCollect(entry, wallMs) && this.matchesDigest(named, index, entry);
      context.probe.sometimes('tombstone GC: a record changes before its removal', !isSame);
      if (!isSame) continue;
      if (expiryOf(decodeVersionSet(record)) > wallMs) {
        if (removal.pruneVector(context, partition, key)) this.shortenedCount++;
        else isComplete = false;
      } else if (removal.collect(context, partition, key)) removedCount++;
      else isComplete = false;
    }
    if (isComplete) this.confirmedMs.delete(partition);
    this.collectedCount += removedCount;
    return { removedCount, isComplete };
  }

  private matchesDigest({ digests }: Tombstones, index: number, entry: OutlineEntry): boolean {
    return isDigestOfEntry(digests, index * DIGEST_BYTES, entry);
  }

  private canCollect({ record }: OutlineEntry, wallMs: number): boolean {
    const { limits } = this.options;
    return record instanceof Uint8Array && isCollectable(decodeVersionSet(record), wallMs, limits);
  }
}
