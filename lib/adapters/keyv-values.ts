/** The storage behind the Keyv adapter, which is either a map or a bucket. */

import { isUtf8 } from 'node:buffer';
import { clockOfBucket } from '../buckets/internal.ts';
import { show } from '../core/base/check.ts';
import { string } from '../core/base/codecs.ts';
import { suspiciousCall } from '../core/base/suspicious-call.ts';
import { warnOnce } from '../core/base/warn-once.ts';
import type { Clock } from '../core/base/yielding-calls.ts';
import { isRingletError } from '../core/errors.ts';
import type { BucketSource, ClusterMap, MapKey, MapStore } from '../index.ts';
import { environmentOf, resuming } from '../maps/api/internal.ts';
import type { MoveSource } from './bucket-move.ts';
import type { AdapterStorage } from './foreign-values.ts';
import { deleteRange, lastValues } from './last-values.ts';
import { OwnMap } from './own-map.ts';

export interface StoredValue {
  readonly key: unknown;
  readonly value: string;
  /** For a value in a bucket, whether it was written in the mode that the adapter uses. */
  readonly lastWriterWins?: boolean;
}

export interface KeyvValues extends AdapterStorage {
  readonly time: Clock;
  /** Returns true if the values are under the adapter's plain name, which the application may use too. */
  mayBeShared(): boolean | Promise<boolean>;
  get(key: string): Promise<string | undefined>;
  getMany(keys: readonly string[]): Promise<(string | undefined)[]>;
  has(key: string): Promise<boolean>;
  set(key: string, value: string, options: { readonly ttlMs: number }): Promise<unknown>;
  /** Deletes a key, and returns whether it existed. */
  delete(key: string): Promise<boolean>;
  clear(range: { readonly prefix: string }): Promise<unknown>;
  items(range: { readonly prefix: string }): AsyncIterable<StoredValue>;
}

/** The number of items that show whether Keyv has written to a table's map. */
const SAMPLE_COUNT = 100;

const decoder = new TextDecoder();

export function valuesInOwnMap(source: MoveSource, name: string, isExclusive: boolean): KeyvValues {
  const own = new OwnMap(source, name, {
    suffix: 'keyv',
    codec: string,
    // A custom serializer can produce any string.
    mayBeOwn: ({ key, lastWriterWins, siblings }) =>
      typeof key === 'string' && lastWriterWins && isUtf8(siblings[0]!.value),
    isRecognized: ({ siblings }) => formOf(decoder.decode(siblings[0]!.value)) === 'envelope',
    isUsed: (map) => hasKeyvValues(map, isExclusive),
  });
  return valuesInMap(name, environmentOf(own.suffixed).time, (call) => own.use(call));
}

export function valuesInNamedMap(store: Pick<MapStore, 'map'>, name: string): KeyvValues {
  const map = resuming(store.map(name, { codec: string })) as ClusterMap<string, MapKey>;
  return valuesInMap(name, environmentOf(map).time, (call) => call(map));
}

function valuesInMap(name: string, time: Clock, use: OwnMap<string>['use']): KeyvValues {
  return {
    time,
    kind: 'map',
    name,
    mayBeShared: () => use((map) => map.name === name),
    get: async (key) => use((map) => map.get(key)),
    getMany: async (keys) => use((map) => map.getMany(keys)),
    has: async (key) => use((map) => map.has(key)),
    set: async (key, value, options) => use((map) => map.set(key, value, options)),
    delete: async (key) => use((map) => map.delete(key)),
    clear: async (range) => use((map) => (range.prefix === '' ? map.clear() : map.clear(range))),
    async *items(range) {
      yield* await use((map) => map.items(range));
    },
  };
}

/**
 * Returns true if a table's map has the values that the adapter of an earlier release has stored there. Text counts
 * as Keyv's, because compression and encryption produce it. Other JSON than Keyv's default form can be a custom
 * serializer's or the application's, so the user must then decide.
 *
 * A table that was not upgraded has such values only if they were imported. If its map has anything but Keyv's
 * default form or text, it belongs to the application, and the adapter is a cache in front of it.
 *
 * @throws {RingletError} RINGLET_SUSPICIOUS_CALL
 */
async function hasKeyvValues(
  map: ClusterMap<string, MapKey>,
  isExclusive: boolean,
): Promise<boolean> {
  const forms = await sampleForms(map);
  if (forms.size === 0) return false;
  const isForeign = forms.has('json') || forms.has('other');
  if (environmentOf(map).isUpgradedTable === true) {
    if (isExclusive || !isForeign) return true;
  } else if (isForeign && !isExclusive) return false;
  const problem = `The Keyv adapter cannot tell whether the values of the map ${show(map.name)} are its own from an earlier release, or those of the application`;
  const advice =
    'If Keyv has written to that map, pass `inMap: true` to RingletStore. Otherwise, give the adapter another name.';
  // Keyv 5 discards the error of a `get` with compression.
  warnOnce('RINGLET_SUSPICIOUS_CALL', `${problem}. ${advice}`);
  throw suspiciousCall(problem, advice);
}

/** Returns the forms of a map's first values, up to one that Keyv cannot have written. */
async function sampleForms(map: ClusterMap<string, MapKey>): Promise<Set<ValueForm | 'other'>> {
  const forms = new Set<ValueForm | 'other'>();
  try {
    for await (const value of map.values({ limit: SAMPLE_COUNT })) forms.add(formOf(value));
  } catch (error) {
    const codes = ['RINGLET_VALUE_UNREADABLE', 'RINGLET_KEY_TYPE'] as const;
    if (!codes.some((code) => isRingletError(error, code))) throw error;
    forms.add('other');
  }
  return forms;
}

export function valuesInBucket(cluster: BucketSource, name: string): KeyvValues {
  const bucket = lastValues(cluster, name, string);
  return {
    time: clockOfBucket(bucket),
    kind: 'bucket',
    name,
    mayBeShared: () => true,
    get: async (key) => (await bucket.get(key)).value,
    getMany: async (keys) => (await bucket.getMany(keys)).map(({ value }) => value),
    has: (key) => bucket.has(key),
    set: (key, value, options) => bucket.put(key, value, options),
    async delete(key) {
      const { siblings, context } = await bucket.get(key);
      if (siblings.length === 0) return false;
      await bucket.delete(key, { context });
      return true;
    },
    clear: (range) => deleteRange(bucket, range),
    async *items(range) {
      for await (const { key, siblings, lastWriterWins } of bucket.items(range))
        yield { key, value: siblings[0]!.value, lastWriterWins };
    },
  };
}

/** The form of a serialized value. By default, Keyv writes an envelope with `value` and `expires`. */
export type ValueForm = 'envelope' | 'empty' | 'json' | 'text';

export function formOf(value: string): ValueForm {
  // Keyv writes this only for `undefined` without a TTL.
  if (value === '{}') return 'empty';
  // Only a possible envelope is parsed, because the writes of a custom serializer call this too.
  if (!/^(?:[[{"]|(?:[-+.\de]+|true|false|null)$)/.test(value)) return 'text';
  if (!/^\{(?:"value"|"expires")/.test(value)) return 'json';
  try {
    const fields = Object.keys(JSON.parse(value));
    return fields.every((field) => field === 'value' || field === 'expires') ? 'envelope' : 'json';
  } catch {
    return 'text';
  }
}
