/** How a bucket stores its keys: with its name in front. `lib/api/map/map-format.ts` has those of maps. */
import {
  bucketPrefix,
  mapPrefix,
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../../core/base/address.ts';
import { binaryStringOf } from '../../core/base/bytes.ts';
import { invalidOption } from '../../core/base/check.ts';
import { hashKey, type KeyHash } from '../../core/base/hash.ts';
import { binaryKey, type Key, publicKey } from '../../core/base/key.ts';
import type { Limits } from '../../core/config/limits.ts';
import { partitionOf, type Ring } from '../../core/ring/ring.ts';

/** A key with all that is derived from it. */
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

  /** Computed each time: only context tokens need it, and most are never made. */
  get hash(): KeyHash {
    return hashKey(this.recordKey, this.ring.hashSeed);
  }
}

interface FormatEnvironment {
  readonly ring: Ring;
  readonly limits: Pick<Limits, 'keyBytesMax'>;
}

const encoder = new TextEncoder();
const NAME_BYTES_MAX = 64;

export class BucketFormat {
  /** The beginning of all keys of this bucket in records. */
  readonly prefix: string;
  private readonly environment: FormatEnvironment;

  /** @throws {RingletError} RINGLET_OPTION_INVALID */
  constructor(name: string, environment: FormatEnvironment) {
    this.prefix = bucketKeyPrefix(name);
    this.environment = environment;
  }

  /** @throws {RingletError} what is wrong with the key */
  locate(key: Key): Located {
    const { limits, ring } = this.environment;
    const full = recordKey(this.prefix, binaryKey(key, limits.keyBytesMax));
    return new Located(key, full, partitionOf(ring, full), ring);
  }

  /** {@link locate} for a record that was found in `partition`. */
  locateRecord(recordKey: RecordKey, partition: PartitionId): Located {
    const key = publicKey(splitRecordKey(recordKey).key);
    return new Located(key, recordKey, partition, this.environment.ring);
  }
}

/**
 * The beginning of all keys of a bucket in records.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
export function bucketKeyPrefix(name: unknown): string {
  return bucketPrefix(binaryName('bucket', name));
}

/** {@link bucketKeyPrefix} for a map. */
export function mapKeyPrefix(name: unknown): string {
  return mapPrefix(binaryName('map', name));
}

/**
 * Checks the name of a bucket or a map.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function binaryName(kind: 'bucket' | 'map', name: unknown): string {
  const isText = typeof name === 'string' && name.length <= NAME_BYTES_MAX && name.isWellFormed();
  const encoded = encoder.encode(isText ? name : '');
  if (encoded.length >= 1 && encoded.length <= NAME_BYTES_MAX) return binaryStringOf(encoded);
  throw invalidOption(`${kind} name`, name, `a string of 1 to ${NAME_BYTES_MAX} bytes`);
}
