/**
 * The storage of Redis hashes. A small hash is a single value. A large hash is sharded into parts
 * by the hash code of its field names, so a command on one field reads and writes only one part.
 *
 * | Item | Value |
 * | --- | --- |
 * | The key | The hash's ID and its number of parts |
 * | Each part | The number of parts, and the fields whose hash codes fall into the part's range |
 * | The back reference, by ID | The name of the key |
 *
 * Invariants:
 * 1. The number of parts is a power of two and never decreases. Resharding therefore splits a part
 *    into adjacent parts, which keeps `HSCAN` cursors valid.
 * 2. IDs are never reused. The parts of a deleted hash are orphans, which `hash-sweep.ts` removes.
 */
import { hashString } from '../../core/base/hash.ts';
import type { Items, Snapshot } from './items.ts';
import { backReferenceName, isKeyName, partName } from './key-names.ts';
import { ReplyError } from './reply.ts';
import {
  decodeFields,
  encodeFields,
  type Fields,
  NO_EXPIRY,
  type StoredValue,
} from './stored-value.ts';

/** The fields of a hash. A `Map` satisfies this interface. */
export interface HashFields extends Iterable<[string, Uint8Array]> {
  readonly size: number;
  get(name: string): Uint8Array | undefined;
  has(name: string): boolean;
  set(name: string, value: Uint8Array): unknown;
  delete(name: string): boolean;
}

/**
 * A hash with more fields or bytes than these limits is split into parts, which are separate map
 * items. The parts can be merged again once the hash has at most half as many fields.
 */
const SMALL_COUNT_MAX = 128;
const SMALL_BYTES_MAX = 32 * 1024;

/**
 * A large hash is stored in parts. If one part exceeds these limits, the number of parts doubles.
 */
const PART_FIELD_COUNT_MAX = 256;
const PART_BYTES_MAX = 64 * 1024;

export const PART_COUNT_MAX = 64;

/**
 * Thrown if a large hash changed between the read of its key and the read of one of its parts, so
 * that the two are inconsistent.
 */
export class StaleParts extends Error {}

interface HashLayout {
  readonly id: string;
  readonly count: number;
}

/** Encodes the value that a large hash stores under its key: its number of parts, and its ID. */
function valueOfKey({ id, count }: HashLayout): Uint8Array {
  return Buffer.from(String.fromCharCode(count) + id, 'latin1');
}

/** Returns the ID and the number of parts of a large hash, or `null` for any other value. */
export function layoutOf(value: StoredValue | undefined): HashLayout | null {
  if (!value?.isDivided) return null;
  const text = Buffer.from(value.bytes).toString('latin1');
  return { id: text.slice(1), count: text.charCodeAt(0) };
}

/**
 * Returns the fields of the hash at a key.
 * @throws {ReplyError} if the key holds a different type
 */
export function fieldsOf(items: Items, key: Buffer): HashFields {
  const value = items.getHash(key);
  const layout = layoutOf(value);
  if (layout !== null) return new DividedFields(items.snapshot, layout);
  return value === undefined ? new Map() : decodeFields(value.bytes);
}

/** Writes the fields of a hash and preserves its expiry. A hash without fields is deleted. */
export function saveFields(items: Items, key: Buffer, fields: HashFields): void {
  const old = items.getHash(key);
  const endMs = old?.endMs ?? NO_EXPIRY;
  if (fields instanceof DividedFields) {
    const kept = fields.save();
    if (kept === fields.layout) return;
    const isDivided = 'count' in kept;
    if (!isDivided && kept.size === 0) items.set(key, undefined);
    else if (isDivided) items.set(key, { bytes: valueOfKey(kept), endMs, isHash: true, isDivided });
    else items.set(key, { bytes: encodeFields(kept), endMs, isHash: true });
  } else if (fields.size > 0) {
    const bytes = encodeFields(fields);
    const isSmall = fields.size <= SMALL_COUNT_MAX && bytes.length <= SMALL_BYTES_MAX;
    if (isSmall || fields.size === 1) items.set(key, { bytes, endMs, isHash: true });
    else {
      const layout = divide(items.snapshot, items.snapshot.newId(), fields, 2);
      items.set(key, { bytes: valueOfKey(layout), endMs, isHash: true, isDivided: true });
    }
  } else if (old !== undefined) items.set(key, undefined);
}

/**
 * Returns the names of all items that store a key: its own, and those of its parts if it is a large
 * hash.
 */
export function itemNamesOf(snapshot: Snapshot, name: string): string[] {
  const layout = layoutOf(snapshot.read(name));
  return layout === null ? [name] : [name, ...namesOfParts(layout)];
}

/** Returns the value for a copy of a key. The parts of a large hash are copied under a new ID. */
export function copyOf(snapshot: Snapshot, value: StoredValue): StoredValue {
  const layout = layoutOf(value);
  if (layout === null) return value;
  const id = snapshot.newId();
  const names = namesOfParts(layout);
  const copies = namesOfParts({ ...layout, id });
  snapshot.need([...names, ...copies]);
  for (const [index, name] of names.entries()) snapshot.write(copies[index]!, snapshot.read(name));
  return { ...value, bytes: valueOfKey({ ...layout, id }) };
}

/**
 * Returns a value with the parts of a large hash merged into it. Other values are returned
 * unchanged.
 */
export function wholeOf(snapshot: Snapshot, value: StoredValue): StoredValue {
  const layout = layoutOf(value);
  if (layout === null) return value;
  const { endMs } = value;
  return { bytes: encodeFields(new DividedFields(snapshot, layout)), endMs, isHash: true };
}

function namesOfParts({ id, count }: HashLayout): string[] {
  return Array.from({ length: count }, (_, index) => partName(id, index));
}

/**
 * Returns the index of the part that holds a field, which is given by the high bits of its hash
 * code.
 */
function indexOf(name: string, count: number): number {
  return Math.floor((hashString(name, 0) / 2 ** 32) * count);
}

/**
 * Splits the fields of a hash into at least `countMin` parts, and writes each part as a map item.
 */
function divide(snapshot: Snapshot, id: string, fields: HashFields, countMin: number): HashLayout {
  let count = countMin;
  const { size } = fields;
  while (count < PART_COUNT_MAX && size > count * PART_FIELD_COUNT_MAX) count *= 2;
  let parts = split(fields, count);
  while (count < PART_COUNT_MAX && parts.some(isLarge)) {
    count *= 2;
    parts = split(fields, count);
  }
  const layout = { id, count };
  const names = namesOfParts(layout);
  snapshot.need([...names, backReferenceName(id)]);
  let bytes = 0;
  for (const [index, part] of parts.entries())
    bytes += writePart(snapshot, names[index]!, part, count);
  checkBytes(snapshot, bytes);
  return layout;
}

function split(fields: HashFields, count: number): Fields[] {
  const parts = Array.from({ length: count }, (): Fields => new Map());
  for (const [name, value] of fields) parts[indexOf(name, count)]!.set(name, value);
  return parts;
}

function isLarge(fields: Fields): boolean {
  if (fields.size > PART_FIELD_COUNT_MAX) return true;
  let bytes = 0;
  for (const [name, value] of fields) bytes += name.length + value.length;
  return bytes > PART_BYTES_MAX && fields.size > 1;
}

/** Writes one part, and returns the encoded size of its fields. */
function writePart(snapshot: Snapshot, name: string, fields: Fields, count: number): number {
  const bytes = encodeFields(fields);
  snapshot.write(name, { bytes: Buffer.concat([Buffer.of(count), bytes]), endMs: NO_EXPIRY });
  return bytes.length;
}

/**
 * Checks the total size of a hash, which has the same limit as a string.
 * @throws {ReplyError}
 */
function checkBytes({ settings }: Snapshot, bytes: number): void {
  if (bytes <= settings.valueBytesMax) return;
  throw new ReplyError(
    `ERR value is too large: ${bytes} bytes, but the limit is ${settings.valueBytesMax}`,
  );
}

/**
 * Writes the back references, which map a hash's ID to its key, for the large hashes that a
 * transaction created or moved.
 * @returns the IDs of the hashes that no key refers to anymore
 */
export function updateBackReferences(snapshot: Snapshot): string[] {
  const dropped = new Set<string>();
  const references: (readonly [string, string])[] = [];
  for (const [name, value] of snapshot.changed) {
    if (!isKeyName(name)) continue;
    const before = layoutOf(snapshot.before(name));
    const after = layoutOf(value);
    if (before?.id === after?.id) continue;
    if (before !== null) dropped.add(before.id);
    if (after !== null) references.push([after.id, name]);
  }
  snapshot.need(references.map(([id]) => backReferenceName(id)));
  for (const [id, name] of references) {
    snapshot.write(backReferenceName(id), { bytes: Buffer.from(name, 'latin1'), endMs: NO_EXPIRY });
    dropped.delete(id);
  }
  return [...dropped];
}

/** The fields of a large hash, whose parts are loaded on demand. */
export class DividedFields implements HashFields {
  readonly layout: HashLayout;
  private readonly snapshot: Snapshot;
  private readonly parts = new Map<number, Fields>();
  private readonly changed = new Set<number>();

  constructor(snapshot: Snapshot, layout: HashLayout) {
    this.snapshot = snapshot;
    this.layout = layout;
  }

  /**
   * Loads every part of the hash that holds one of these fields. Loading a missing part restarts
   * the transaction, so requesting all parts together needs only one restart.
   */
  prefetch(names: readonly string[]): void {
    const { id, count } = this.layout;
    this.snapshot.need(names.map((name) => partName(id, indexOf(name, count))));
  }

  get size(): number {
    return this.all().reduce((sum, { size }) => sum + size, 0);
  }

  get(name: string): Uint8Array | undefined {
    return this.partOf(name).get(name);
  }

  has(name: string): boolean {
    return this.partOf(name).has(name);
  }

  set(name: string, value: Uint8Array): void {
    this.partOf(name).set(name, value);
    this.changed.add(indexOf(name, this.layout.count));
  }

  delete(name: string): boolean {
    const isDeleted = this.partOf(name).delete(name);
    if (isDeleted) this.changed.add(indexOf(name, this.layout.count));
    return isDeleted;
  }

  *[Symbol.iterator](): Iterator<[string, Uint8Array]> {
    for (const part of this.all()) yield* part;
  }

  /**
   * Returns the fields in consecutive parts of the hash, and the position at which `HSCAN`
   * continues. Positions range from 0 to {@link PART_COUNT_MAX}, and keep their meaning when the
   * number of parts grows.
   * @param position The position at which to start.
   * @param partCount The number of parts to read.
   */
  from(position: number, partCount: number): { fields: Fields; next: number } {
    const { id, count } = this.layout;
    const width = PART_COUNT_MAX / count;
    const first = Math.floor(position / width);
    const indexes = Array.from({ length: partCount }, (_, index) => first + index);
    const found = indexes.filter((index) => index < count);
    this.snapshot.need(found.map((index) => partName(id, index)));
    const fields: Fields = new Map(found.flatMap((index) => [...this.part(index)]));
    return { fields, next: (first + partCount) * width };
  }

  /**
   * Writes the modified parts, and reshards the hash if necessary.
   * @returns the hash's layout, or its fields if it has become small enough for a single value
   */
  save(): HashLayout | Fields {
    const { snapshot, layout } = this;
    const { id, count } = layout;
    const changed = [...this.changed].map((index) => [index, this.part(index)] as const);
    if (changed.some(([, part]) => part.size === 0) && this.size <= SMALL_COUNT_MAX / 2) {
      const fields: Fields = new Map(this);
      if (encodeFields(fields).length <= SMALL_BYTES_MAX) return this.dissolve(fields);
    }
    if (count < PART_COUNT_MAX && changed.some(([, part]) => isLarge(part))) {
      return divide(snapshot, id, this, 2 * count);
    }
    for (const [index, part] of changed) {
      const bytes = writePart(snapshot, partName(id, index), part, count);
      // Measuring the whole hash requires reading all of its parts. That is needed only if this
      // part is larger than the size limit divided by the maximum number of parts. If no part is
      // that large, the hash cannot exceed the limit.
      if (bytes > snapshot.settings.valueBytesMax / PART_COUNT_MAX) {
        checkBytes(snapshot, encodeFields(this).length);
      }
    }
    return layout;
  }

  private dissolve(fields: Fields): Fields {
    const names = [...namesOfParts(this.layout), backReferenceName(this.layout.id)];
    this.snapshot.need(names);
    for (const name of names) this.snapshot.write(name, undefined);
    return fields;
  }

  private all(): Fields[] {
    const names = namesOfParts(this.layout);
    this.snapshot.need(names);
    return names.map((_, index) => this.part(index));
  }

  private partOf(name: string): Fields {
    return this.part(indexOf(name, this.layout.count));
  }

  private part(index: number): Fields {
    const present = this.parts.get(index);
    if (present !== undefined) return present;
    const { id, count } = this.layout;
    const bytes = this.snapshot.read(partName(id, index))?.bytes;
    if (bytes?.[0] !== count) throw new StaleParts('a part of a hash is missing');
    const fields = decodeFields(bytes.subarray(1));
    this.parts.set(index, fields);
    return fields;
  }
}
