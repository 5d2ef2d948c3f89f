/**
 * Determines whether a callback has modified the value that it received. The encoded bytes cannot
 * tell, because a codec may drop or add fields, or encrypt each write with a new nonce. The value is
 * therefore compared with its original structure.
 *
 * Invariant: a value whose state is not entirely visible, such as a class instance with private
 * fields, is unchanged only if its encoding confirms that. A wrong answer would lose a write.
 */
import { copyBytes, equalBytes } from '../../../core/base/bytes.ts';
import { type Codec, decodeShared, hasCustomDecode } from '../../../core/base/codec.ts';
import { json } from '../../../core/base/json.ts';
import { isBuffer } from '../../../core/base/json-marks.ts';
import { typeName } from '../../../core/errors.ts';

const decodeJson = json().decode;

/** Deeper fields are left to the full comparison, which does not recurse. */
const SHORTCUT_DEPTH_MAX = 32;

type Verdict = 'equal' | 'different' | 'unknown';

export class ReceivedValue<T> {
  private readonly codec: Codec<T>;
  private readonly stored: Uint8Array;
  private readonly value: T;
  /** An application's decoder may generate defaults, so decoding again cannot replace a snapshot. */
  private readonly snapshot: Map<object, Contents> | null;

  /** Call it before the callback runs. */
  constructor(codec: Codec<T>, stored: Uint8Array, value: T) {
    this.codec = codec;
    this.stored = stored;
    this.value = value;
    this.snapshot = isObject(value) && hasCustomDecode(codec) ? snapshotOf(value) : null;
  }

  /** True if `result` is the received value itself, and certainly has not been modified. */
  isReturnedUnchanged(result: T): boolean {
    if (!Object.is(result, this.value)) return false;
    const verdict = this.compare();
    return verdict === 'unknown' ? this.encodesAsBefore() : verdict === 'equal';
  }

  /**
   * True if other bytes of the `structured` codec hold the stored value. V8's output depends on how it
   * represents an array or a number in memory. With an application's decoder, a copy remains a write,
   * because it may be meant to store the decoder's defaults.
   */
  isEquivalent(encoded: Uint8Array): boolean {
    const { codec, stored } = this;
    if (codec.name !== 'structured' || hasCustomDecode(codec)) return false;
    const [before, after] = [codec.decode(stored), codec.decode(encoded)];
    const verdict = compare([before], [after], contentsOf);
    if (verdict !== 'unknown') return verdict === 'equal';
    return equalBytes(copyBytes(codec.encode(before)), codec.encode(after));
  }

  /** True if the value has certainly been modified. */
  isModified(): boolean {
    // For JSON, encoding takes less than a third of the time of a comparison.
    if (this.codec.decode === decodeJson && this.encodesAsBefore()) return false;
    return this.compare() === 'different';
  }

  private compare(): Verdict {
    const { codec, stored, value, snapshot } = this;
    if (!isObject(value)) return 'equal';
    if (snapshot !== null) return compare(value, value, (original) => snapshot.get(original)!);
    const original = codec.decode(stored) as object;
    // JSON has no cycles, and a callback that modifies a JSON value is common enough for a shortcut.
    if (codec.decode === decodeJson && hasOtherField(original, value)) return 'different';
    return compare(original, value, contentsOf);
  }

  private encodesAsBefore(): boolean {
    const { codec, stored, value } = this;
    try {
      // The bytes are copied, because a codec may reuse its buffer.
      const encoded = copyBytes(codec.encode(value));
      return (
        equalBytes(encoded, stored) ||
        equalBytes(encoded, codec.encode(decodeShared(codec, stored)))
      );
    } catch {
      // The write encodes the value again, and reports the error.
      return false;
    }
  }
}

/** The state of one object: a list of its type, keys and values, or `null` if it may hide some. */
type Contents = { readonly parts: readonly unknown[]; readonly bytes: Uint8Array | null } | null;

function isObject(value: unknown): value is object {
  return (typeof value === 'object' && value !== null) || typeof value === 'function';
}

/** True if a field of a decoded JSON value has changed. `false` does not prove that it is unchanged. */
function hasOtherField(original: unknown, current: unknown, depth = 0): boolean {
  if (!isObject(original) || !isObject(current)) return original !== current;
  if (depth === SHORTCUT_DEPTH_MAX || ArrayBuffer.isView(original)) return false;
  const fields = current as Record<string, unknown>;
  if (Array.isArray(original))
    return (
      original.length !== (current as unknown[]).length ||
      original.some((element, at) => hasOtherField(element, fields[at], depth + 1))
    );
  for (const name in original)
    if (hasOtherField((original as typeof fields)[name], fields[name], depth + 1)) return true;
  return false;
}

function contentsOf(value: object): Contents {
  if (ArrayBuffer.isView(value)) {
    // A subclass may have fields of its own.
    if (value.constructor.name !== typeName(value) && !isBuffer(value)) return null;
    const { buffer, byteOffset, byteLength } = value;
    const bytes =
      byteLength === 0 ? new Uint8Array() : new Uint8Array(buffer, byteOffset, byteLength);
    return { parts: [value.constructor.name], bytes };
  }
  const parts = builtInPartsOf(value);
  if (parts === null) return null;
  if (Object.getOwnPropertySymbols(value).length > 0) return null;
  if (Array.isArray(value)) {
    // An array with holes or named properties is not compared.
    if (Object.values(value).length !== value.length) return null;
    return { parts: parts.concat(value), bytes: null };
  }
  for (const key of Object.getOwnPropertyNames(value)) {
    const property = Object.getOwnPropertyDescriptor(value, key)!;
    if (property.get !== undefined) return null;
    parts.push(key, property.value);
  }
  return { parts, bytes: null };
}

/** Returns the state of a built-in object apart from its properties, or `null` for any other class. */
function builtInPartsOf(value: object): unknown[] | null {
  if (Object.getPrototypeOf(value) === Object.prototype) return ['Object'];
  // Other prototypes are counted instead of compared, because Jest runs an application in another realm.
  let depth = 0;
  for (let at = Object.getPrototypeOf(value); at !== null; at = Object.getPrototypeOf(at)) depth++;
  if (depth <= 1) return ['Object'];
  if (depth > 2) return null;
  if (Array.isArray(value)) return ['Array'];
  const type = typeName(value);
  // A class can imitate a built-in one with `Symbol.toStringTag`.
  if (value.constructor?.name !== type) return null;
  if (type === 'Date') return [type, (value as Date).getTime()];
  if (type !== 'Map' && type !== 'Set') return null;
  const collection = value as Map<unknown, unknown>;
  return [type, collection.size, ...collection.keys(), ...collection.values()];
}

/** Records the contents of all objects that a value refers to. */
function snapshotOf(value: object): Map<object, Contents> {
  const snapshot = new Map<object, Contents>([[value, null]]);
  for (const object of snapshot.keys()) {
    const contents = contentsOf(object);
    if (contents === null) continue;
    const { parts, bytes } = contents;
    snapshot.set(object, bytes === null ? contents : { parts, bytes: copyBytes(bytes) });
    for (const part of parts) if (isObject(part) && !snapshot.has(part)) snapshot.set(part, null);
  }
  return snapshot;
}

/** Compares two object graphs breadth first, including their cycles and shared references. */
function compare(
  original: object,
  current: object,
  originalContentsOf: (original: object) => Contents,
): Verdict {
  const pairs = new Map<object, object>([[original, current]]);
  let isKnown = true;
  for (const [one, other] of pairs) {
    const before = originalContentsOf(one);
    const after = contentsOf(other);
    if (before === null || after === null) {
      isKnown = false;
      continue;
    }
    if (before.parts.length !== after.parts.length) return 'different';
    for (let at = 0; at < before.parts.length; at++) {
      const was = before.parts[at];
      const is = after.parts[at];
      if (!isObject(was) || !isObject(is)) {
        if (!Object.is(was, is)) return 'different';
      } else if (!pairs.has(was)) pairs.set(was, is);
      else if (pairs.get(was) !== is) return 'different';
    }
    if (before.bytes !== null && !equalBytes(before.bytes, after.bytes!)) return 'different';
  }
  return isKnown && new Set(pairs.values()).size === pairs.size ? 'equal' : 'unknown';
}
