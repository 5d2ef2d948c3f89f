/**
 * How a map stores its keys, and which partition each of them is in.
 *
 * A key may have two parts: a group and a key in it, such as `['ann', 'order 7']`. Only the group
 * decides the partition. So the items of a group are on the same nodes, in the order of their keys.
 *
 * | key | stored as |
 * | --- | --- |
 * | `'ann'` | `ann` |
 * | `['ann', 'order 7']` | `ann`, the bytes 0 and 1, `order 7` |
 *
 * A byte 0 in a key without a group, or in a group, is followed by the byte 255.
 */

import { mapKeyPrefix } from '../../../client/bucket/format.ts';
import type { ScanOptions } from '../../../client/bucket/scan.ts';
import {
  type PartitionId,
  type RecordKey,
  recordKey,
  splitRecordKey,
} from '../../../core/base/address.ts';
import { bytesOfBinaryString } from '../../../core/base/bytes.ts';
import { invalidOption, show } from '../../../core/base/check.ts';
import { publicItemKey } from '../../../core/base/item-key.ts';
import { binaryKey, GROUP_SEPARATOR, type ItemKey, type Key } from '../../../core/base/key.ts';
import type { Limits } from '../../../core/config/limits.ts';
import { RingletError } from '../../../core/errors.ts';
import { partitionOfItem } from '../../../core/ring/item-locations.ts';
import { partitionOf, type Ring } from '../../../core/ring/ring.ts';
import type { ItemLocation } from '../../contract/format/item.ts';
import { type KeyType, TypedKeys } from '../options/key-type.ts';
import type { ItemListOptions } from '../options/options.ts';

interface FormatEnvironment {
  readonly ring: Ring;
  readonly limits: Pick<Limits, 'keyBytesMax'>;
}

/** The options that select which keys a scan returns. */
export type Bounds = Omit<ItemListOptions, 'group' | 'timeoutMs' | 'signal' | 'copy' | 'offset'>;

export class MapFormat {
  /** The name that the application gave the map. */
  readonly publicName: string;
  /** The map's name as it is encoded in record keys. */
  readonly name: string;
  /** The common prefix of all record keys of this map. */
  readonly prefix: string;
  private readonly environment: FormatEnvironment;
  private readonly typedKeys: TypedKeys | null;

  /** @throws {RingletError} RINGLET_OPTION_INVALID */
  constructor(name: string, environment: FormatEnvironment, keyType?: KeyType) {
    this.prefix = mapKeyPrefix(name);
    this.publicName = name;
    this.name = this.prefix.slice(1);
    this.environment = environment;
    this.typedKeys = keyType === undefined ? null : new TypedKeys(keyType);
  }

  /**
   * Returns the record key and partition of an item.
   *
   * @throws {RingletError} if the key is invalid.
   */
  locate(key: ItemKey): ItemLocation {
    this.typedKeys?.check(key);
    return this.locateAny(key);
  }

  /** Works like {@link locate} for a key of any type, such as a bound that is only a group. */
  private locateAny(key: ItemKey): ItemLocation {
    const { ring, limits } = this.environment;
    if (!Array.isArray(key)) {
      const full = recordKey(this.prefix, this.escaped(key as Key));
      return { partition: partitionOf(ring, full), recordKey: full };
    }
    if (key.length !== 2) {
      const problem = `Invalid key: got an array of length ${key.length}, expected a single key or a [group, key] pair`;
      throw new RingletError('RINGLET_KEY_TYPE', problem);
    }
    const [group, own] = key as readonly [Key, Key];
    const start = this.prefix + this.escaped(group);
    const full = recordKey(start, GROUP_SEPARATOR + binaryKey(own, limits.keyBytesMax));
    return { partition: partitionOf(ring, start), recordKey: full };
  }

  /**
   * Returns the key prefix and the partition of a group. Without a group, it returns the map's
   * prefix and a `null` partition, because the map spans all partitions.
   */
  rangeOf(group: Key | undefined): { start: string; partition: PartitionId | null } {
    if (group === undefined) return { start: this.prefix, partition: null };
    const start = this.prefix + this.escaped(group);
    return { start: start + GROUP_SEPARATOR, partition: partitionOf(this.environment.ring, start) };
  }

  /**
   * Encodes the bounds of a scan of the whole map, so that they can be compared with stored keys.
   *
   * @throws {RingletError} if a bound is invalid.
   */
  boundsOf({ gt, gte, lt, lte, prefix, ...others }: Bounds): ScanOptions {
    const stored = (bound: ItemKey | undefined) => {
      if (bound === undefined || bound === '') return bound;
      return bytesOfBinaryString(this.locateAny(bound).recordKey.slice(this.prefix.length));
    };
    return {
      ...others,
      gt: stored(gt),
      gte: stored(gte),
      lt: stored(lt),
      lte: stored(lte),
      prefix: prefix ? bytesOfBinaryString(this.escaped(prefix)) : prefix,
    };
  }

  /**
   * Converts the bounds of a group scan to keys within the group. Each bound may be such a key, or
   * a `[group, key]` pair.
   *
   * @throws {RingletError} if a bound is invalid.
   */
  boundsIn(group: Key, { gt, gte, lt, lte, ...others }: Bounds): ScanOptions {
    const own = (name: string, bound: ItemKey | undefined) => {
      if (!Array.isArray(bound)) return bound as Key | undefined;
      const { start } = this.rangeOf(group);
      if (this.locateAny(bound as ItemKey).recordKey.startsWith(start)) return bound[1] as Key;
      throw invalidOption(
        name,
        bound,
        `a key in the group ${show(group)}, which is the group being listed`,
      );
    };
    return {
      ...others,
      gt: own('gt', gt),
      gte: own('gte', gte),
      lt: own('lt', lt),
      lte: own('lte', lte),
    };
  }

  /** Returns the partition of a record key. */
  partitionOf(key: RecordKey): PartitionId {
    return partitionOfItem(this.environment.ring, this.prefix, key);
  }

  /** @throws {RingletError} RINGLET_KEY_TYPE if the key does not match the map's `keyType`. */
  keyOf(recordKey: RecordKey): ItemKey {
    const key = publicItemKey(splitRecordKey(recordKey).key);
    return this.typedKeys === null ? key : this.typedKeys.convert(key);
  }

  private escaped(key: Key): string {
    const binary = binaryKey(key, this.environment.limits.keyBytesMax);
    return binary.includes('\0') ? binary.replaceAll('\0', '\0\xff') : binary;
  }
}
