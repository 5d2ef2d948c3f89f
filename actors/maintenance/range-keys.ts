/**
 * The key exchange of anti-entropy, which is the last step in comparing ranges. One replica node
 * sends the keys of an interval with the digests of their records. The other compares them with its
 * own keys and replies with the differences. Both sides of `actors/maintenance/anti-entropy.ts` use
 * this file. It reads outlines, and only the values of the records that it sends. A thorough
 * exchange reads all values, to find corrupt ones. All ranges share one pass over each store.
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
import {
  type ActorAddress,
  END_KEY,
  type PartitionId,
  type RecordKey,
} from '../../lib/core/base/address.ts';
import type { KeyInterval } from '../../lib/core/base/key-interval.ts';
import { replicationFactorOf } from '../../lib/core/clock/version-set.ts';
import type { InternalLimits } from '../../lib/core/config/limits.ts';
import { type ComparedRange, replicaPut, type SyncKeys } from '../../lib/core/protocol/messages.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import { DIGEST_BYTES, type Digest, encodeDigests } from '../../lib/core/store/digest.ts';
import { hasLeaf, leafOf } from '../../lib/core/store/hash-tree.ts';
import { digestOfEntry, isDigestOfEntry, sizeOfEntry } from '../../lib/core/store/outline.ts';
import { CORRUPT, type PartitionKey } from '../../lib/core/store/partition-store.ts';
import type { RangeTrees } from '../replica/range-trees.ts';
import { RecordWalk, type WalkSource } from '../replica/record-walk.ts';
import type { Replica } from '../replica/replica.ts';
import { NO_REPLY } from '../replica/request-ids.ts';

interface RangeKeysOptions {
  readonly replica: Pick<Replica, 'read' | 'epochOf'>;
  readonly store: WalkSource;
  readonly trees: RangeTrees;
  readonly limits: Pick<InternalLimits, 'syncCountMax'>;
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

/** The first keys of some ranges within an interval. The list is complete up to `through`. */
interface KeyList extends Pick<SyncKeys, 'keys' | 'partitions' | 'digests' | 'through'> {
  /**
   * The keys of corrupt records in the interval, of any replication factor. They are not in `keys`.
   */
  readonly damagedKeys: readonly PartitionKey[];
}

/** The differences between this node's keys and a peer's key list. */
interface KeyDiff {
  /** The key up to which the interval was compared, or `null` if all of it was. */
  readonly through: RecordKey | null;
  readonly differences: ReadonlyMap<PartitionId, Difference>;
}

interface Difference {
  readonly wanted: RecordKey[];
  sentCount: number;
}

const READS_PER_KEY = 2;
/** One step of the key exchange ends once the total size of its records reaches this limit. */
const STEP_BYTES_MAX = 256 * 1024;

export class RangeKeys {
  private readonly options: RangeKeysOptions;
  private readonly walk: RecordWalk;
  private readonly outlineWalk: RecordWalk;
  readonly counters: SentCounters = { syncSentCount: 0, syncSentBytes: 0 };

  constructor(options: RangeKeysOptions) {
    this.options = options;
    this.walk = new RecordWalk(options.store, 'records');
    this.outlineWalk = new RecordWalk(options.store, 'outlines');
  }

  /**
   * Lists this node's keys and digests. The list is short enough for the peer to request all its
   * records at once.
   */
  list(
    context: Context,
    request: Pick<SyncKeys, 'ranges' | 'after' | 'through' | 'isThorough'>,
  ): KeyList {
    const ranges = Map.groupBy(request.ranges, ({ partition }) => partition);
    const isTiny = context.probe.buggify('anti-entropy: list one key at a time');
    const countMax = isTiny ? 1 : context.sliceOf(this.options.limits.syncCountMax);
    const keys: RecordKey[] = [];
    const partitions: PartitionId[] = [];
    const digests: Digest[] = [];
    const damagedKeys: PartitionKey[] = [];
    let bytes = 0;
    const walk = request.isThorough ? this.walk : this.outlineWalk;
    const last = walk.walk([...ranges.keys()], request, READS_PER_KEY * countMax, (entry) => {
      const { partition, key, record } = entry;
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        damagedKeys.push({ partition, key });
        return true;
      }
      if (!isCompared(ranges.get(partition)!, key, record)) return true;
      keys.push(key);
      partitions.push(partition);
      digests.push(digestOfEntry(entry));
      bytes += key.length + sizeOfEntry(entry);
      return keys.length < countMax && bytes < STEP_BYTES_MAX;
    });
    const through = last ?? request.through;
    return { keys, partitions, digests: encodeDigests(digests), through, damagedKeys };
  }

  /**
   * Compares this node's keys with a peer's key list, and sends the peer the records that it lacks.
   * It ignores listed keys whose partition has no range in the message.
   */
  compare(context: Context, requester: ActorAddress, message: SyncKeys): KeyDiff {
    const { keys, partitions, digests } = message;
    const ranges = Map.groupBy(message.ranges, ({ partition }) => partition);
    const isTiny = context.probe.buggify('anti-entropy: compare one key at a time');
    const fullCount = READS_PER_KEY * this.options.limits.syncCountMax;
    // The limit is twice that of a list, so that it rarely cuts the requester's interval short.
    const countMax = isTiny ? 1 : Math.min(fullCount, context.sliceOf(2 * fullCount));
    const differences = new Map<PartitionId, Difference>();
    for (const partition of ranges.keys()) differences.set(partition, { wanted: [], sentCount: 0 });
    let [index, sentBytes] = [0, 0];
    /** Requests the listed keys before a position, which the walk has passed without finding them. */
    const wantBefore = (key: RecordKey, partition: number): void => {
      for (; index < keys.length; index++) {
        if (keys[index] === key ? partitions[index]! >= partition : keys[index]! > key) return;
        differences.get(partitions[index]!)?.wanted.push(keys[index]!);
      }
    };
    const walk = message.isThorough ? this.walk : this.outlineWalk;
    const through = walk.walk([...ranges.keys()], message, countMax, (entry) => {
      const { partition, key } = entry;
      wantBefore(key, partition);
      const isListed = keys[index] === key && partitions[index] === partition;
      const offset = index * DIGEST_BYTES;
      if (isListed) index++;
      if (entry.record !== CORRUPT) {
        const isDifferent = isListed
          ? !isDigestOfEntry(digests, offset, entry)
          : isCompared(ranges.get(partition)!, key, entry.record);
        if (!isDifferent) return true;
      }
      const difference = differences.get(partition)!;
      const record =
        entry.complete === undefined ? entry.record : this.options.replica.read(partition, key)!;
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        difference.wanted.push(key);
        return true;
      }
      context.probe.sometimes('anti-entropy: two replicas of a key differ', isListed);
      if (isListed) difference.wanted.push(key);
      this.sendRecord(context, requester, partition, key, record);
      difference.sentCount++;
      sentBytes += record.length;
      return sentBytes < STEP_BYTES_MAX;
    });
    wantBefore(through ?? END_KEY, Number.POSITIVE_INFINITY);
    context.probe.sometimes(
      'anti-entropy: a response covers only part of a range',
      through !== null,
    );
    return { through, differences };
  }

  /**
   * Reads the records of an interval and reports the corrupt ones.
   * @returns the key after which to continue, or `null` at the end of the interval
   */
  findCorruption(
    context: Context,
    partitions: readonly PartitionId[],
    interval: KeyInterval,
    countMax: number,
    onCorrupt: (corrupt: PartitionKey) => void,
  ): RecordKey | null {
    return this.walk.walk(partitions, interval, countMax, ({ partition, key, record }) => {
      if (record === CORRUPT) {
        this.markCorrupt(context, partition, key);
        onCorrupt({ partition, key });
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

/** True if a record is in a selected leaf of one of its partition's ranges. */
function isCompared(ranges: readonly ComparedRange[], key: RecordKey, record: Uint8Array): boolean {
  const factor = replicationFactorOf(record);
  const range = ranges.find(({ replicationFactor }) => replicationFactor === factor);
  return range !== undefined && (range.leaves === null || hasLeaf(range.leaves, leafOf(key)));
}
