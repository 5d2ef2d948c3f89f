/**
 * The `keyType` option of a map. Keys are stored as bytes, which do not say whether they were
 * written as a string, so only the map object can know their type.
 *
 * Invariant: a map object with a `keyType` neither accepts nor returns a key of another type.
 */

import { showKey } from '../../../client/bucket/value-format.ts';
import { isBytes } from '../../../core/base/bytes.ts';
import { invalidOption } from '../../../core/base/check.ts';
import type { ItemKey, Key } from '../../../core/base/key.ts';
import { RingletError, typeName } from '../../../core/errors.ts';

/** The type of a map's keys: one type for single keys, or a pair of types for `[group, key]` keys. */
export type KeyType =
  | 'string'
  | 'bytes'
  | readonly [group: 'string' | 'bytes', key: 'string' | 'bytes'];

const encoder = new TextEncoder();

export class TypedKeys {
  /** The type of each part of a key. */
  private readonly types: readonly unknown[];
  /** The option as error messages quote it. */
  private readonly option: string;

  /** @throws {RingletError} RINGLET_OPTION_INVALID */
  constructor(keyType: KeyType) {
    this.types = Array.isArray(keyType) && keyType.length === 2 ? [...keyType] : [keyType];
    if (!this.types.every((type) => type === 'string' || type === 'bytes'))
      throw invalidOption('keyType', keyType, "'string', 'bytes', or a [group, key] pair of these");
    this.option = `\`keyType: ${JSON.stringify(keyType)}\``;
  }

  /** @throws {RingletError} RINGLET_KEY_TYPE if the application's key has another type. */
  check(key: ItemKey): void {
    if (this.matches(key)) return;
    const got = Array.isArray(key) ? `[${key.map(typeName).join(', ')}]` : typeName(key);
    throw new RingletError(
      'RINGLET_KEY_TYPE',
      `Invalid key: got ${got}, but the map has ${this.option}`,
      {
        advice:
          'Convert the key, or change `keyType`. For [group, key] keys, it must be a pair of types.',
      },
    );
  }

  /**
   * Converts a stored key from its default type to the map's type.
   *
   * @throws {RingletError} RINGLET_KEY_TYPE if that is impossible.
   */
  convert(key: ItemKey): ItemKey {
    const partAt = (part: Key, index: number): Key =>
      this.types[index] === 'bytes' && typeof part === 'string' ? encoder.encode(part) : part;
    const typed: ItemKey = Array.isArray(key)
      ? [partAt(key[0], 0), partAt(key[1], 1)]
      : partAt(key as Key, 0);
    if (this.matches(typed)) return typed;
    throw new RingletError(
      'RINGLET_KEY_TYPE',
      `The stored key ${showKey(key)} does not match ${this.option}`,
      {
        advice: 'Open the map without `keyType` to read or delete that item.',
      },
    );
  }

  private matches(key: ItemKey): boolean {
    const parts: readonly unknown[] = Array.isArray(key) ? key : [key];
    if (parts.length !== this.types.length) return false;
    return parts.every((part, index) =>
      this.types[index] === 'bytes' ? isBytes(part) : typeof part === 'string',
    );
  }
}
