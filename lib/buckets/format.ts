/**
 * The record keys of a bucket, which are the application's keys prefixed with the bucket's name.
 * `lib/maps/api/format/map-format.ts` has the format for maps.
 */

import { bucketKeyPrefix } from '../client/key-prefixes.ts';
import {
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../core/base/address.ts';
import { countKey } from '../core/base/call-budget.ts';
import { hashKey, type KeyHash } from '../core/base/hash.ts';
import { binaryKey, type Key, publicKey } from '../core/base/key.ts';
import type { Limits } from '../core/config/limits.ts';
import { partitionOf, type Ring } from '../core/ring/ring.ts';

/** An application's key, with its record key and its partition. */
export class Located {
  readonly key: Key;
  readonly recordKey: RecordKey;
  readonly partition: PartitionId;
  private readonly ring: Ring;

  constructor(key: Key, recordKey: RecordKey, partition: PartitionId, ring: Ring) {
    this.key = key;
    this.recordKey = recordKey;
    this.partition = partition;
    this.ring = ring;
  }

  /**
   * The key's hash. It is not cached, because only context tokens need it and most are never
   * created.
   */
  get hash(): KeyHash {
    return hashKey(this.recordKey, this.ring.hashSeed);
  }
}

interface FormatEnvironment {
  readonly ring: Ring;
  readonly limits: Pick<Limits, 'keyBytesMax'>;
}

export class BucketFormat {
  /** The prefix of all record keys of this bucket. */
  readonly prefix: string;
  private readonly environment: FormatEnvironment;

  /** @throws {RingletError} RINGLET_OPTION_INVALID */
  constructor(name: string, environment: FormatEnvironment) {
    this.prefix = bucketKeyPrefix(name);
    this.environment = environment;
  }

  /**
   * Validates a key, and computes its record key and partition.
   *
   * @throws {RingletError} a RINGLET_KEY_* error if the key is invalid
   */
  locate(key: Key): Located {
    const { limits, ring } = this.environment;
    const full = recordKey(this.prefix, binaryKey(key, limits.keyBytesMax));
    countKey(full.length);
    return new Located(key, full, partitionOf(ring, full), ring);
  }

  /** Like {@link locate}, but for the key of a record that a scan found in `partition`. */
  locateRecord(recordKey: RecordKey, partition: PartitionId): Located {
    const key = publicKey(splitRecordKey(recordKey).key);
    return new Located(key, recordKey, partition, this.environment.ring);
  }
}
