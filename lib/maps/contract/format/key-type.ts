/**
 * The `keyType` option of a map. A stored key tells its numbers and its parts apart, but not whether a plain key was
 * written as a string or as bytes. A store records a number or tuple type with the map (`key-type-guard.ts`).
 *
 * Invariant: a map object neither accepts nor returns a key of another type than its own. Without the option,
 * that is a plain key.
 */

import { showKey } from '../../../client/value-format.ts';
import { type RecordKey, splitRecordKey } from '../../../core/base/address.ts';
import { isBytes } from '../../../core/base/bytes.ts';
import { invalidOption } from '../../../core/base/check.ts';
import {
  isPlainKey,
  PART_COUNT_MAX,
  partsOfKey,
  publicItemKey,
} from '../../../core/base/item-key.ts';
import type { MapKey } from '../../../core/base/key.ts';
import { RingletError, typeName } from '../../../core/errors.ts';

/** The type of a key with one part, or of one part of a tuple. */
export type KeyPartType = 'string' | 'number' | 'bytes';

/**
 * The type of a map's keys: one type for single keys, two to eight types for tuples whose first part is
 * the group, or `'any'`.
 */
export type KeyType =
  | KeyPartType
  | readonly [group: KeyPartType, second: KeyPartType, ...others: KeyPartType[]]
  | 'any';

/** A number or tuple type as a store handles it: the types of its parts, joined by commas. */
export type KeySignature = string & { readonly brand: 'KeySignature' };

const PART_TYPES: readonly unknown[] = ['string', 'number', 'bytes'];
const encoder = new TextEncoder();

/** Returns the `keyType` that a key has. */
export function keyTypeOf(key: MapKey): KeyType {
  return (Array.isArray(key) ? key.map(typeOfPart) : typeOfPart(key)) as KeyType;
}

export function typeOfPart(part: unknown): string {
  return isBytes(part) ? 'bytes' : typeof part;
}

/** Returns the signature of a number or tuple type, and `undefined` for any other value. */
export function signatureOf(keyType: unknown): KeySignature | undefined {
  const isTuple =
    Array.isArray(keyType) &&
    keyType.length >= 2 &&
    keyType.length <= PART_COUNT_MAX &&
    keyType.every((one) => PART_TYPES.includes(one));
  return isTuple || keyType === 'number' ? (String(keyType) as KeySignature) : undefined;
}

export function keyTypeOfSignature(signature: KeySignature): KeyType {
  return (signature.includes(',') ? signature.split(',') : signature) as KeyType;
}

/** True if a map object with this type can return a stored key. */
export function canList(signature: KeySignature, key: RecordKey): boolean {
  const stored = publicItemKey(splitRecordKey(key).key);
  const [types, parts] = [signature.split(','), partsOfKey(stored)];
  return (
    parts.length === types.length &&
    parts.every(
      (part, at) => typeOfPart(part) === types[at] || isBytesAsText(types[at], stored, at),
    )
  );
}

/** True if a part of a stored key is a string that stands for bytes. Only the later parts of a key that is not plain have stored types. */
function isBytesAsText(type: string | undefined, key: MapKey, at: number): boolean {
  return (
    type === 'bytes' && typeof partsOfKey(key)[at] === 'string' && (at === 0 || isPlainKey(key))
  );
}

/** Formats the option as an application would write it. */
export function showKeyType(keyType: KeyType): string {
  return `keyType: ${JSON.stringify(keyType).replaceAll('"', "'").replaceAll(',', ', ')}`;
}

export class TypedKeys {
  /** The type of each part of a key, or `null` if the keys can have several types. */
  readonly types: readonly KeyPartType[] | null;
  /** True if all keys are plain. */
  readonly arePlain: boolean;
  /** The option as error messages quote it. */
  readonly option: string;
  /** The type that a write records, if any. */
  readonly signature: KeySignature | undefined;

  /** @throws {RingletError} RINGLET_OPTION_INVALID */
  constructor(keyType: KeyType | undefined) {
    const isTuple = Array.isArray(keyType) && keyType.length >= 2;
    const types = (isTuple ? [...keyType] : [keyType]) as KeyPartType[];
    const isValid =
      types.length <= PART_COUNT_MAX && types.every((one) => PART_TYPES.includes(one));
    if (!isValid && keyType !== undefined && keyType !== 'any') {
      const expected = `'string', 'number', 'bytes', an array of 2 to ${PART_COUNT_MAX} of these, or 'any'`;
      const wrong = isTuple ? types.find((one) => !PART_TYPES.includes(one)) : undefined;
      if (wrong === undefined) throw invalidOption('keyType', keyType, expected);
      throw invalidOption('part of keyType', wrong, "'string', 'number' or 'bytes'");
    }
    this.types = isValid ? types : null;
    this.signature = signatureOf(keyType);
    this.arePlain = keyType !== 'any' && types.length <= 2 && !types.includes('number');
    this.option = keyType === undefined ? 'no `keyType`' : `\`${showKeyType(keyType)}\``;
  }

  /** @throws {RingletError} RINGLET_KEY_TYPE if the application's key has another type. */
  check(key: MapKey): void {
    if (!this.matches(key)) throw this.mismatchOf(key);
    const wrong = this.arePlain ? undefined : partsOfKey(key).find(isNotFinite);
    if (wrong !== undefined)
      throw new RingletError(
        'RINGLET_KEY_TYPE',
        `Invalid key: got ${wrong}, expected a finite number`,
      );
  }

  mismatchOf(key: MapKey): RingletError {
    const parts = partsOfKey(key);
    const names = parts.slice(0, PART_COUNT_MAX + 1).map(typeName);
    const got = Array.isArray(key) ? `[${names.join(', ')}]` : names[0];
    const hasType =
      parts.length <= PART_COUNT_MAX &&
      parts.length > (Array.isArray(key) ? 1 : 0) &&
      parts.every((part) => PART_TYPES.includes(typeOfPart(part)));
    const advice = this.adviceFor(hasType ? keyTypeOf(key) : null);
    const problem = `Invalid key: got ${got}, but the map has ${this.option}`;
    return new RingletError('RINGLET_KEY_TYPE', problem, { advice });
  }

  /** @param keyType The type of the rejected key, or `null` if no map accepts it. */
  private adviceFor(keyType: KeyType | null): string {
    if (keyType === null) {
      return this.types === null
        ? 'Pass a string, a `Uint8Array`, or a `[group, key]` pair of these.'
        : 'Convert the key.';
    }
    // A write with another type would contradict the type that the map records.
    if (this.signature !== undefined)
      return "Convert the key. To read or delete a stored key of another type, open the map with `keyType: 'any'`.";
    const option = `\`${showKeyType(keyType)}\``;
    return this.types === null
      ? `Open a new map with ${option}, which sorts such keys in order. If the map already has strings as keys, convert the key to a string.`
      : `Convert the key, or open the map with ${option}.`;
  }

  /**
   * Converts a stored key from its default type to the map's type.
   *
   * @throws {RingletError} RINGLET_KEY_TYPE if that is impossible.
   */
  convert(key: MapKey): MapKey {
    if (this.matches(key)) return key;
    const parts = partsOfKey(key).map((part, at) =>
      isBytesAsText(this.types?.[at], key, at) ? encoder.encode(part as string) : part,
    );
    const typed = (Array.isArray(key) ? parts : parts[0]) as MapKey;
    if (this.matches(typed)) return typed;
    const problem = `The stored key ${showKey(key)} does not match ${this.types ? '' : 'a map with '}${this.option}`;
    throw new RingletError('RINGLET_KEY_TYPE', problem, {
      advice: `If all keys are like this one, open the map with \`${showKeyType(keyTypeOf(key))}\`. Otherwise, a writer has used another \`keyType\`: open the map with \`keyType: 'any'\` to copy or delete its keys.`,
    });
  }

  matches(key: MapKey): boolean {
    const { types } = this;
    if (types === null) return !this.arePlain || isPlainKey(key);
    if (!Array.isArray(key)) return types.length === 1 && typeOfPart(key) === types[0];
    const isTuple = types.length > 1 && key.length === types.length;
    return isTuple && types.every((type, at) => typeOfPart(key[at]) === type);
  }
}

export const PLAIN_KEYS: TypedKeys = new TypedKeys(undefined);

function isNotFinite(part: unknown): boolean {
  return typeof part === 'number' && !Number.isFinite(part);
}
