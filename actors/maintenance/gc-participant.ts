/**
 * The part of every member in a collection, the leader included: it says whether it is clear and
 * which keys it confirms, and removes what all members have confirmed. `actors/maintenance/collector.ts`
 * describes the protocol and why nothing deleted comes back.
 *
 * Invariants:
 * 1. A member notes a collection's epoch durably in the turn in which it says that it is clear.
 * 2. A member that knew the epoch before is not clear: what it sent in between could be old.
 * 3. Only records are removed that are still those that were named.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { equalBytes, NO_BYTES } from '../../lib/core/base/bytes.ts';
import { decodeVersionSet, expiryOf } from '../../lib/core/clock/version-set.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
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
import { CORRUPT, type StoredRecord } from '../../lib/core/store/contract.ts';
import { DIGEST_BYTES } from '../../lib/core/store/digest.ts';
import type { HintTable } from '../replica/hint-table.ts';
import type { PartitionMetadata } from '../replica/partition-metadata.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { RecordRemoval } from '../replica/record-removal.ts';
import type { Replica } from '../replica/replica.ts';
import { isCollectable } from '../replica/tombstone-search.ts';

export interface GcParticipantOptions {
  readonly ring: Pick<RingView, 'ring'>;
  readonly membership: Pick<Membership, 'isSettled'>;
  readonly trees: Pick<RangeTrees, 'hasStrays'>;
  readonly replica: Pick<Replica, 'read'>;
  readonly removal: Pick<RecordRemoval, 'collect' | 'pruneVector'>;
  readonly hints: Pick<HintTable, 'hasAny'>;
  readonly metadata: Pick<PartitionMetadata, 'epochOf' | 'raiseEpoch' | 'isBehind'>;
  readonly limits: Pick<Limits, 'spentCountMax'>;
  /** {@link DIGEST_BYTES} bytes that tell records apart. */
  readonly digestOf: (key: RecordKey, record: Uint8Array) => Uint8Array;
}

/** Keys to be collected, and for each the digest of its record. */
export interface Tombstones {
  readonly keys: readonly RecordKey[];
  readonly digests: Uint8Array;
}

export class GcParticipant {
  private readonly options: GcParticipantOptions;
  /** The last answer to each leader, which is sent again if its question is repeated. */
  private readonly lastReplies = new Map<ActorAddress, CollectCheckReply>();
  collectedCount = 0;
  shortenedCount = 0;

  constructor(options: GcParticipantOptions) {
    this.options = options;
  }

  /**
   * True if this node has nothing old of the partition: no hint for others, no record that it owned
   * before the ring changed, and no copy from before something that its store has forgotten.
   */
  isClear(partition: PartitionId): boolean {
    const { hints, metadata, trees, ring, membership } = this.options;
    if (hints.hasAny(partition) || metadata.isBehind(partition)) return false;
    return membership.isSettled && (ring.ring.epoch === 1 || !trees.hasStrays(partition));
  }

  /** Names those of the keys whose records can be collected. */
  listTombstones(partition: PartitionId, found: readonly RecordKey[], wallMs: number): Tombstones {
    const { replica, digestOf } = this.options;
    const keys: RecordKey[] = [];
    const digests = new Uint8Array(found.length * DIGEST_BYTES);
    for (const key of found) {
      const record = replica.read(partition, key);
      if (!this.canCollect(record, wallMs)) continue;
      digests.set(digestOf(key, record), keys.length * DIGEST_BYTES);
      keys.push(key);
    }
    return { keys, digests: digests.subarray(0, keys.length * DIGEST_BYTES) };
  }

  onCollectCheck(context: Context, source: ActorAddress, message: CollectCheck): void {
    const last = this.lastReplies.get(source);
    const isRepeated = last?.requestId === message.requestId;
    context.probe.sometimes('collector: a question comes twice', isRepeated);
    const createReply = isRepeated ? last : this.createReply(context, message);
    this.lastReplies.set(source, createReply);
    context.send(source, createReply);
  }

  private createReply(context: Context, message: CollectCheck): CollectCheckReply {
    const { metadata } = this.options;
    const { requestId, partition, epoch } = message;
    // Epoch 0 begins no collection: the leader only asks whether the member is clear.
    const isSaved = epoch === 0 || this.saveEpoch(context, partition, epoch);
    const isClear = isSaved && this.isClear(partition);
    const confirmed = isClear ? this.confirm(context, message) : NO_BYTES;
    return collectCheckReply({ requestId, epoch: metadata.epochOf(partition), isClear, confirmed });
  }

  /** @returns `false` if the epoch is not new, or cannot be noted */
  private saveEpoch(context: Context, partition: PartitionId, epoch: CollectionEpoch): boolean {
    const { metadata } = this.options;
    const isNew = epoch > metadata.epochOf(partition);
    context.probe.sometimes('collector: an epoch is known before it is asked for', !isNew);
    // A copy that is behind must not pass for one of this epoch. The replica decides how such a
    // copy hears of epochs.
    return isNew && !metadata.isBehind(partition) && metadata.raiseEpoch(partition, epoch);
  }

  /**
   * Sets the bit of each key of which this node has nothing, or exactly the record that was named.
   */
  private confirm({ wallMs }: Context, message: CollectCheck): Uint8Array {
    const confirmed = new Uint8Array(Math.ceil(message.keys.length / 8));
    for (const [index, key] of message.keys.entries()) {
      const record = this.options.replica.read(message.partition, key);
      const isSame = this.canCollect(record, wallMs) && this.matchesDigest(message, index, record);
      if (record === null || isSame) {
        confirmed[index >> 3]! |= 1 << (index & 7);
      }
    }
    return confirmed;
  }

  onCollect(context: Context, source: ActorAddress, message: Collect): void {
    const { requestId, partition, epoch } = message;
    // A member that confirmed this epoch has noted it. One that has not, or has lost its notes, must
    // remove nothing.
    if (epoch > this.options.metadata.epochOf(partition)) return;
    const { removedCount, isComplete } = this.remove(context, partition, message);
    // Without an answer the leader keeps its tombstones, and tries again.
    if (isComplete) context.send(source, collectReply({ requestId, removedCount }));
  }

  /**
   * Removes the records that are still those that were named, or shortens their version vectors if
   * they have a value. A damaged record stays: its repair needs the leader's tombstone.
   */
  remove(context: Context, partition: PartitionId, named: Tombstones) {
    const { replica, removal } = this.options;
    const { wallMs } = context;
    let removedCount = 0;
    let isComplete = true;
    for (const [index, key] of named.keys.entries()) {
      const record = replica.read(partition, key);
      if (record === null) continue;
      if (record === CORRUPT) {
        isComplete = false;
        continue;
      }
      const isSame = this.canCollect(record, wallMs) && this.matchesDigest(named, index, record);
      context.probe.sometimes('collector: a record changed before its collection', !isSame);
      if (!isSame) continue;
      if (expiryOf(decodeVersionSet(record)) > wallMs) {
        if (removal.pruneVector(context, partition, key)) this.shortenedCount++;
        else isComplete = false;
      } else if (removal.collect(context, partition, key)) removedCount++;
      else isComplete = false;
    }
    this.collectedCount += removedCount;
    return { removedCount, isComplete };
  }

  private matchesDigest(
    { keys, digests }: Tombstones,
    index: number,
    record: StoredRecord,
  ): boolean {
    if (!(record instanceof Uint8Array)) return false;
    const digest = digests.subarray(index * DIGEST_BYTES, (index + 1) * DIGEST_BYTES);
    return equalBytes(this.options.digestOf(keys[index]!, record), digest);
  }

  private canCollect(record: StoredRecord, wallMs: number): record is Uint8Array {
    const { limits } = this.options;
    return record instanceof Uint8Array && isCollectable(decodeVersionSet(record), wallMs, limits);
  }
}
