/** The Keys panel's adapter for one Redis database. */

import { hash } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { textOf } from '../../../core/base/json-form.ts';
import type { Key } from '../../../core/base/key.ts';
import { wholeOf } from '../../../testing/serve/redis/hash-fields.ts';
import type { Snapshot } from '../../../testing/serve/redis/items.ts';
import { keyName } from '../../../testing/serve/redis/key-names.ts';
import type { Keyspace } from '../../../testing/serve/redis/keyspace.ts';
import {
  decodeFields,
  encodeFields,
  encodeValue,
  NO_EXPIRY,
  type StoredValue,
} from '../../../testing/serve/redis/stored-value.ts';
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
      const isText = !value.isHash || namesIn(value).every((name) => typeof name === 'string');
      return {
        ...summaryOf([key, value]),
        values: [value.isHash ? textOfHash(value) : valueTextOf(value.bytes)],
        lock: readOnlyReasonOf(value.bytes) ?? (isText ? null : NO_TEXT),
        version: versionOf(value),
      };
    },
    async save(json, { version, value: text, ttlMs }) {
      const value = text.format === 'hash' ? hashOf(text.text) : { bytes: bytesOfValue(text) };
      await change(bytesOfKey(json), version, (old) => ({
        ...value,
        endMs: ttlMs === undefined ? (old?.endMs ?? NO_EXPIRY) : hostTime.wallMs + ttlMs,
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
  return value.isHash ? { ...summary, preview: previewOfHash(value) } : summary;
}

function previewOfHash(value: StoredValue): string {
  return value.isDivided ? '(large hash)' : shortened(JSON.stringify(membersOf(value)));
}

function namesIn({ bytes }: StoredValue): Key[] {
  return [...decodeFields(bytes).keys()].map((name) => keyOf(Buffer.from(name, 'latin1')));
}

/** Returns a hash's fields as a JSON object. Values that are not UTF-8 become `{"base64": "…"}`. */
function membersOf(value: StoredValue): Record<string, unknown> {
  const contents = [...decodeFields(value.bytes).values()].map((bytes) => jsonOfKey(keyOf(bytes)));
  return Object.fromEntries(
    namesIn(value).map((name, index) => [labelOf(name)[0], contents[index]]),
  );
}

function textOfHash(value: StoredValue): ValueText {
  return { format: 'hash', text: JSON.stringify(membersOf(value), null, 2) };
}

/**
 * Parses the JSON form of a hash. This is the inverse of {@link membersOf}.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID
 */
function hashOf(text: string): Pick<StoredValue, 'bytes' | 'isHash'> {
  const members = parseJson(text);
  if (typeof members !== 'object' || members === null || Object.keys(members).length === 0) {
    throw invalidInput(
      'A hash must be a JSON object with at least one field, such as {"name": "Ann"}',
    );
  }
  const fields = Object.entries(members).map(([name, member]) => {
    const content = typeof member === 'number' ? String(member) : member;
    return [Buffer.from(name).toString('latin1'), bytesOfKey(content)] as const;
  });
  return { bytes: encodeFields(new Map(fields)), isHash: true };
}

function versionOf(value: StoredValue): string {
  return `${hash('sha1', encodeValue(value))} ${value.endMs}`;
}
