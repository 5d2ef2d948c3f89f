/** The Keys panel's adapter for one Redis database. */

import { hash } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { textOf } from '../../../core/base/json-form.ts';
import type { Key } from '../../../core/base/key.ts';
import { wholeOf } from '../../../emulators/redis/hash-fields.ts';
import type { Snapshot } from '../../../emulators/redis/items.ts';
import { keyName } from '../../../emulators/redis/key-names.ts';
import type { Keyspace } from '../../../emulators/redis/keyspace.ts';
import {
  decodeFields,
  encodeFields,
  encodeValue,
  NO_EXPIRY,
  type StoredValue,
} from '../../../emulators/redis/stored-value.ts';
import type { ItemKeyJson, ItemSummary, ValueText } from './item-view.ts';
import { invalidInput, PAGE_COUNT, type ReadMode, type Store, stale, takePage } from './store.ts';
import {
  bytesOfValue,
  jsonOfKey,
  keyOfJson,
  labelOf,
  parseJson,
  readOnlyReasonOf,
  shortened,
  summarize,
  valueTextOf,
} from './value-text.ts';

const NO_TEXT = 'This hash is read-only here, because some of its field names are not valid UTF-8.';
const SORTED_SET = 'A sorted set is read-only here. Change it with a Redis client.';

export function openRedisStore(keyspace: Keyspace, database: number, copy?: ReadMode): Store {
  /**
   * Atomically changes a key if it still has the given version, and returns its old value.
   *
   * @param next Returns the new value, or `undefined` to delete the key.
   */
  function change(
    key: Buffer,
    version: string | null,
    next: (old: StoredValue | undefined) => StoredValue | undefined,
  ): Promise<StoredValue | undefined> {
    return keyspace.change([keyName(database, key)], (snapshot) => {
      const items = snapshot.in(database);
      const found = items.get(key);
      const old = found === undefined ? undefined : wholeOf(snapshot, found);
      if (version === null && old !== undefined) throw stale('exists');
      if (version !== null && (old === undefined || versionOf(old) !== version)) {
        throw stale('changed');
      }
      items.set(key, next(old));
      return old;
    });
  }

  return {
    list([prefix], after) {
      const gt = after === null ? undefined : bytesOfKey(after);
      const start = prefix === undefined ? undefined : Buffer.from(prefix);
      const options = { prefix: start, gt, limit: PAGE_COUNT + 1, copy };
      return takePage(keyspace.entries(database, options), summaryOf, ['Key']);
    },
    async read(json) {
      const key = bytesOfKey(json);
      const find = (snapshot: Snapshot) => {
        const found = snapshot.in(database).get(key);
        return found === undefined ? undefined : wholeOf(snapshot, found);
      };
      const choice = { copy, onStale() {} };
      const value = await keyspace.read([keyName(database, key)], find, undefined, choice);
      if (value === undefined) return null;
      return {
        ...summaryOf([key, value]),
        values: [textOfValue(value)],
        lock: lockOf(value),
        version: versionOf(value),
      };
    },
    async save(json, { version, value: text, ttlMs }) {
      await change(bytesOfKey(json), version, (old) => ({
        ...editedValue(text, old),
        endMs:
          ttlMs === undefined ? (old?.endMs ?? NO_EXPIRY) : Math.round(hostTime.wallMs + ttlMs),
      }));
    },
    async remove(json, version) {
      const key = bytesOfKey(json);
      const removed = await change(key, version, () => undefined);
      return async () => {
        await change(key, null, () => removed);
      };
    },
  };
}

function lockOf(value: StoredValue): string | null {
  if (value.isSorted) return SORTED_SET;
  const isText = !value.isHash || namesIn(value).every((name) => typeof name === 'string');
  return readOnlyReasonOf(value.bytes) ?? (isText ? null : NO_TEXT);
}

function textOfValue(value: StoredValue): ValueText {
  if (!value.isHash && !value.isSorted) return valueTextOf(value.bytes);
  return { format: 'hash', text: JSON.stringify(membersOf(value), null, 2) };
}

/** @throws {RingletError} RINGLET_OPTION_INVALID */
function editedValue(edited: ValueText, old: StoredValue | undefined): Omit<StoredValue, 'endMs'> {
  const lock = old === undefined ? null : lockOf(old);
  if (lock !== null) throw invalidInput(lock);
  if (edited.format !== 'hash')
    return { bytes: bytesOfValue(edited, old === undefined || old.isHash ? [] : [old.bytes]) };
  // JSON would change the order of fields whose names are numbers.
  return old?.isHash && textOfValue(old).text === edited.text ? old : hashOf(edited.text);
}

function keyOf(bytes: Uint8Array): Key {
  return textOf(bytes) ?? bytes;
}

/**
 * Converts a key or hash field value from its JSON form to bytes.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function bytesOfKey(json: ItemKeyJson): Buffer {
  const key = keyOfJson(json);
  if (typeof key === 'number') throw invalidInput('Invalid key: got number, expected a string');
  if (Array.isArray(key)) {
    throw invalidInput(
      'A Redis key or hash field value cannot be an array',
      'Use a string instead.',
    );
  }
  return Buffer.from(key as string);
}

function summaryOf([name, value]: readonly [Buffer, StoredValue]): ItemSummary {
  const endMs = value.endMs === NO_EXPIRY ? null : Number(value.endMs);
  const summary = summarize(keyOf(name), value.bytes, endMs);
  return value.isHash || value.isSorted ? { ...summary, preview: previewOfHash(value) } : summary;
}

function previewOfHash(value: StoredValue): string {
  return value.isDivided ? '(large hash)' : shortened(JSON.stringify(membersOf(value)));
}

function namesIn({ bytes }: StoredValue): Key[] {
  return [...decodeFields(bytes).keys()].map((name) => keyOf(Buffer.from(name, 'latin1')));
}

/**
 * Returns the fields of a hash, or the scores of a sorted set, as a JSON object. Values that are not
 * UTF-8 become `{"base64": "…"}`.
 */
function membersOf(value: StoredValue): Record<string, unknown> {
  const contents = [...decodeFields(value.bytes).values()].map((bytes) =>
    value.isSorted ? String(Buffer.from(bytes).readDoubleBE(0)) : jsonOfKey(keyOf(bytes)),
  );
  return Object.fromEntries(
    namesIn(value).map((name, index) => [labelOf(name)[0], contents[index]]),
  );
}

/**
 * Parses the JSON form of a hash. This is the inverse of {@link membersOf}.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function hashOf(text: string): Pick<StoredValue, 'bytes' | 'isHash'> {
  parseJson(text, 'Put a long number in quotes.');
  // Redis stores a number as text, so it keeps the digits that were typed.
  const members: unknown = JSON.parse(text, (_, member: unknown, context?: { source: string }) =>
    typeof member === 'number' ? context!.source : member,
  );
  if (
    typeof members !== 'object' ||
    members === null ||
    Array.isArray(members) ||
    Object.keys(members).length === 0
  ) {
    throw invalidInput(
      'A hash must be a JSON object with at least one field, such as {"name": "Ann"}',
    );
  }
  const fields = Object.entries(members).map(([name, member]) => {
    return [Buffer.from(name).toString('latin1'), bytesOfKey(member)] as const;
  });
  return { bytes: encodeFields(new Map(fields)), isHash: true };
}

function versionOf(value: StoredValue): string {
  return `${hash('sha1', encodeValue(value))} ${value.endMs}`;
}
