/**
 * The key exchange of anti-entropy, which is the last step in comparing a range. One replica node
 * sends the keys of an interval with the digests of their records. The other compares them with its
 * own keys and replies with the differences. Both sides of `actors/maintenance/anti-entropy.ts` use
 * this file. It reads outlines, and only the values of the records that it sends. A thorough
 * exchange reads all values, to find corrupt ones.
 *
 * Invariants:
 * 1. A record is sent only if the peer lacks it or has a different one. If the two records of a key
 *    differ, both are sent and both nodes merge them.
 * 2. A step reads at most {@link READS_PER_KEY} records for each key that a message may list, and
 *    sends at most about {@link STEP_BYTES_MAX} of records. The next step continues from there.
 * 3. A corrupt record counts as missing: its node either requests the key, or is sent the record
 *    because it did not list the key. It also counts as a difference if the peer has no record for
 *    the key. Otherwise, a range with lost records would appear to be in sync.
 */
import type { ActorAddress, PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { Limits } from '../../lib/core/config/limits.ts';
import { type RangeName, replicaPut, type SyncKeys } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES, writeDigest } from '../../lib/core/store/digest.ts';
import { hasLeaf, leafOf } from '../../lib/core/store/hash-tree.ts';
import { digestOfEntry, isDigestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import { CORRUPT } from '../../lib/core/store/partition-store.ts';
import { OUTLINE_PAGE, PartitionWalk, type RecordSource } from '../replica/partition-walk.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import type { Replica } from '../replica/replica.ts';
import { NO_REPLY } from '../replica/request-ids.ts';

interface RangeKeysOptions {
  readonly replica: RecordSource & Pick<Replica, 'read' | 'epochOf'>;
  readonly outlines: RecordSource;
  readonly trees: RangeTrees;
  readonly limits: Pick<Limits, 'syncCountMax'>;
}

/** A node's counters for the records that it sends during anti-entropy. */
export interface SentCounters {
  /**
   * The number of records that anti-entropy sent to replicas where they were missing or different.
   */
  syncSentCount: number;
  /** The total size in bytes of the records that anti-entropy sent. */
  syncSentBytes: number;
}

/** The first keys of a range within an interval, with their digests. */
interface KeyList {
  readonly keys: readonly RecordKey[];
  /** The digest of each key's record. */
  readonly digests: Uint8Array;
  /** The list is complete up to this key, or up to the end of the partition if this is `null`. */
  readonly through: RecordKey | null;
  /**
   * The keys of corrupt records in the interval, of any replication factor. They are not in `keys`.
   */
  readonly damagedKeys: readonly RecordKey[];
}

/** The differences between this node's keys and a peer's key list. */
interface KeyDiff {
  /** The last key that was compared, or `null` if the whole interval was compared. */
  readonly through: RecordKey | null;
  readonly wanted: readonly RecordKey[];
  readonly sentCount: number;
}

const READS_PER_KEY = 2;
/** One step of the key exchange ends once the total size of its records reaches this limit. */
const STEP_BYTES_MAX = 256 * 1024;

export class RangeKeys {
  private readonly options: RangeKeysOptions;
  private readonly walk: PartitionWalk;
  private readonly outlineWalk: PartitionWalk;
  readonly counters: SentCounters = { syncSentCount: 0, syncSentBytes: 0 };

  constructor(options: RangeKeysOptions) {
    this.options = options;
    this.walk = new PartitionWalk(options.replica);
    this.outlineWalk = new PartitionWalk(options.outlines, OUTLINE_PAGE);
  }

  /**
   * Lists this node's keys and digests. The list is short enough for the peer to request all its
   * records at once.
   */
  list(
    context: Context,
    range: RangeName,
    leaves: Uint8Array,
    interval: KeyInterval,
    isThorough: boolean,
  ): KeyList {
    const { partition } = range;
    const isTiny = context.probe.buggify('anti-entropy: list one key at a time');
    const countMax = isTiny ? 1 : context.sliceOf(this.options.limits.syncCountMax);
    const keys: RecordKey[] = [];
    const digests = new Uint8Array(countMax * DIGEST_BYTES);
    const damagedKeys: RecordKey[] = [];
    let bytes = 0;
    const walk = isThorough ? this.walk : this.outlineWalk;
    const last = walk.walk(partition, interval, READS_PER_KEY * countMax, (entry) => {
      const { key, record } = entry;
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        damagedKeys.push(key);
        return true;
      }
      if (!isOfRange(range, leaves, key, record)) return true;
      writeDigest(digests, keys.length * DIGEST_BYTES, digestOfEntry(entry));
      keys.push(key);
      bytes += key.length + sizeOfEntry(entry);
      return keys.length < countMax && bytes < STEP_BYTES_MAX;
    });
    return {
      keys,
      digests: digests.slice(0, keys.length * DIGEST_BYTES),
      through: last ?? interval.through,
      damagedKeys,
    };
  }

  /**
   * Compares this node's keys with a peer's key list, and sends the peer the records that it lacks.
   */
  compare(context: Context, requester: ActorAddress, message: SyncKeys): KeyDiff {
    const { partition, leaves, keys, digests } = message;
    const isTiny = context.probe.buggify('anti-entropy: compare one key at a time');
    const fullCount = READS_PER_KEY * this.options.limits.syncCountMax;
    // The limit is twice that of a list, so that it rarely cuts the requester's interval short.
    const countMax = isTiny ? 1 : Math.min(fullCount, context.sliceOf(2 * fullCount));
    const wanted: RecordKey[] = [];
    let [index, sentCount, sentBytes] = [0, 0, 0];
    const walk = message.isThorough ? this.walk : this.outlineWalk;
    const through = walk.walk(partition, message, countMax, (entry) => {
      const { key } = entry;
      while (index < keys.length && keys[index]! < key) wanted.push(keys[index++]!);
      const isListed = keys[index] === key;
      const offset = index * DIGEST_BYTES;
      if (isListed) index++;
      if (entry.record !== CORRUPT) {
        const isDifferent = isListed
          ? !isDigestOfEntry(digests, offset, entry)
          : isOfRange(message, leaves, key, entry.record);
        if (!isDifferent) return true;
      }
      const record =
        entry.complete === undefined ? entry.record : this.options.replica.read(partition, key)!;
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        wanted.push(key);
        return true;
      }
      context.probe.sometimes('anti-entropy: two replicas of a key differ', isListed);
      if (isListed) wanted.push(key);
      this.sendRecord(context, requester, partition, key, record);
      sentCount++;
      sentBytes += record.length;
      return sentBytes < STEP_BYTES_MAX;
    });
    if (through === null) wanted.push(...keys.slice(index));
    context.probe.sometimes(
      'anti-entropy: a response covers only part of a range',
      through !== null,
    );
    return { through, wanted, sentCount };
  }

  /**
   * Reads the records of an interval and reports the corrupt ones.
   * @returns the last key that was read, or `null` at the end of the interval
   */
  findCorruption(
    context: Context,
    partition: PartitionId,
    interval: KeyInterval,
    countMax: number,
    onCorrupt: (key: RecordKey) => void,
  ): RecordKey | null {
    return this.walk.walk(partition, interval, countMax, ({ key, record }) => {
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        onCorrupt(key);
      }
      return true;
    });
  }

  /**
   * Sends the local records of these keys to a peer, skipping missing and corrupt ones.
   * @returns the number of records sent
   */
  send(
    context: Context,
    target: ActorAddress,
    partition: PartitionId,
    keys: readonly RecordKey[],
  ): number {
    let sentCount = 0;
    for (const key of keys) {
      const record = this.options.replica.read(partition, key);
      if (record === CORRUPT) this.markCorrupt(context, partition, key);
      if (!(record instanceof Uint8Array)) continue;
      this.sendRecord(context, target, partition, key, record);
      sentCount++;
    }
    return sentCount;
  }

  /**
   * Sends a record without requesting a reply. The next comparison round detects a lost message.
   */
  private sendRecord(
    context: Context,
    target: ActorAddress,
    partition: PartitionId,
    key: RecordKey,
    record: Uint8Array,
  ): void {
    const epoch = this.options.replica.epochOf(partition);
    context.send(
      target,
      replicaPut({
        requestId: NO_REPLY,
        progress: null,
        answer: 'synced',
        copies: [{ partition, key, epoch, hintFor: null, record }],
      }),
    );
    this.counters.syncSentCount++;
    this.counters.syncSentBytes += record.length;
  }

  private markCorrupt(context: Context, partition: PartitionId, key: RecordKey): void {
    // Marking the key as corrupt makes the scrub (the background check for corruption) rescan the
    // partition and schedule its repair.
    const isNew = this.options.trees.markCorrupt(partition, key);
    context.probe.sometimes('anti-entropy: a record is corrupt', isNew);
  }
}

function isOfRange(
  { replicationFactor }: RangeName,
  leaves: Uint8Array,
  key: RecordKey,
  record: Uint8Array,
): boolean {
  return replicationFactorOf(record) === replicationFactor && hasLeaf(leaves, leafOf(key));
}
