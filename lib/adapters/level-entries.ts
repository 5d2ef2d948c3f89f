/** The storage behind the abstract-level adapter, which is either a map or a bucket. */

import { withCallbackValues } from '../core/base/call-budget.ts';
import { bytes } from '../core/base/codecs.ts';
import type { MapKey } from '../core/base/key.ts';
import { requestEach } from '../core/base/lists.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../core/config/durations.ts';
import { indefinite, RingletError } from '../core/errors.ts';
import type { BucketSource, ClusterMap, ItemOf, ListedKey } from '../index.ts';
import { ITEM_COUNT_MAX, requestTimeoutMsOf, startWrite } from '../maps/api/internal.ts';
import type { MoveSource } from './bucket-move.ts';
import { foreignValuesError, hasForeignValue } from './foreign-values.ts';
import { deleteRange, lastValues, writeAll } from './last-values.ts';
import type { ListedLevelKey } from './level-keys.ts';
import { OwnMap } from './own-map.ts';

/** A range of stored keys. */
export type StoredRange = { [Bound in 'gt' | 'gte' | 'lt' | 'lte']?: Uint8Array } & {
  reverse: boolean;
  limit?: number;
};

/** A write to a stored key. Without a value, it deletes the key. */
export type StoredWrite = readonly [key: Uint8Array, value: Uint8Array | undefined];

export type StoredEntry = readonly [key: ListedLevelKey, value: Uint8Array | undefined];

export interface LevelEntries {
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]>;
  has(key: Uint8Array): Promise<boolean>;
  write(write: StoredWrite): Promise<unknown>;
  /** Each key may appear only once. */
  writeAll(writes: readonly StoredWrite[]): Promise<unknown>;
  clear(range: StoredRange): Promise<unknown>;
  list(range: StoredRange, hasValues: boolean): AsyncGenerator<StoredEntry, void, void>;
}

/** The size of a batch that gets the time of one request. */
const COUNT_PER_TIMEOUT = 1000;
const BYTES_PER_TIMEOUT = 2 * 2 ** 20;

export function entriesInMap(source: MoveSource, name: string): LevelEntries {
  const own = new OwnMap(source, name, {
    suffix: 'level',
    codec: bytes,
    keyType: 'any',
    mayBeOwn: (listed) => !isForeign(listed),
    // Any bytes can be a value, so an application's values look the same as the adapter's.
    isRecognized: () => false,
  });
  /** A write that waits for the map must be checked before, while its callback is still running. */
  const start = (
    call: (map: ClusterMap<Uint8Array, MapKey>) => Promise<unknown>,
  ): Promise<unknown> => startWrite('A write of a RingletLevel', async () => own.use(call));
  const write = ([key, value]: StoredWrite): Promise<unknown> =>
    start((map) => (value === undefined ? map.delete(key) : map.set(key, value)));
  return {
    get: async (key) => own.use((map) => map.get(key)),
    getMany: async (keys) => own.use((map) => map.getMany(keys)),
    has: async (key) => own.use((map) => map.has(key)),
    write,
    writeAll(writes) {
      if (writes.length > ITEM_COUNT_MAX) throw tooManyWrites(writes.length);
      if (writes.length === 1) return write(writes[0]!);
      const byteCount = writes.reduce((sum, [, value]) => sum + (value?.length ?? 0), 0);
      // abstract-level also keeps the original of each encoded value.
      return start((map) =>
        withCallbackValues(2 * byteCount, () =>
          source.transaction(
            writes.map(([key]): ItemOf<Uint8Array, MapKey> => [map, key]),
            () => writes.map(([, value]) => value),
            timeoutOf(map, writes.length, byteCount),
          ),
        ),
      );
    },
    clear: (range) => start((map) => clearRange(map, range)),
    async *list(range, hasValues) {
      const map = await own.use((opened) => opened);
      if (hasValues) yield* map.entries(range) as AsyncIterable<StoredEntry>;
      else for await (const key of map.keys(range)) yield [key as ListedLevelKey, undefined];
    },
  };
}

/** A transaction has one deadline, which the caller of a batch cannot raise. It therefore grows with the batch. */
function timeoutOf(
  map: ClusterMap<Uint8Array, MapKey>,
  writeCount: number,
  byteCount: number,
): { readonly timeoutMs?: number } {
  const factor = Math.ceil(Math.max(writeCount / COUNT_PER_TIMEOUT, byteCount / BYTES_PER_TIMEOUT));
  if (factor === 1) return {};
  return { timeoutMs: Math.min(factor * requestTimeoutMsOf(map), REQUEST_TIMEOUT_MS_MAX) };
}

async function clearRange(
  map: ClusterMap<Uint8Array, MapKey>,
  range: StoredRange,
): Promise<unknown> {
  const { reverse: _, limit, ...bounds } = range;
  if (limit === undefined) return map.clear(bounds);
  const keys: MapKey[] = [];
  for await (const key of map.keys(range)) keys.push(key);
  try {
    return await requestEach('keys', keys, (key) => map.delete(key));
  } catch (error) {
    throw indefinite(error);
  }
}

function tooManyWrites(count: number): RingletError {
  const problem = `RingletLevel.batch(): the batch has ${count} keys, but a transaction can have at most ${ITEM_COUNT_MAX}`;
  const advice = `Split it into batches of up to ${ITEM_COUNT_MAX} operations, each of which is atomic. A new database with \`inMap: false\` accepts larger batches, which are not.`;
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
}

export function entriesInBucket(cluster: BucketSource, name: string): LevelEntries {
  const bucket = lastValues(cluster, name, bytes);
  return {
    get: async (key) => (await bucket.get(key)).value,
    getMany: async (keys) => (await bucket.getMany(keys)).map(({ value }) => value),
    has: (key) => bucket.has(key),
    write: ([key, value]) => (value === undefined ? bucket.delete(key) : bucket.put(key, value)),
    writeAll: (writes) =>
      writeAll(
        bucket,
        writes.map(([key, value]) =>
          value === undefined ? { type: 'delete', key } : { type: 'put', key, value },
        ),
      ),
    async clear(range) {
      if (await hasForeignValue(bucket.items(range), isForeign))
        throw foreignValuesError({ kind: 'bucket', name }, 'RingletLevel.clear()');
      await deleteRange(bucket, range);
    },
    async *list(range, hasValues) {
      if (!hasValues) for await (const key of bucket.keys(range)) yield [key, undefined];
      else for await (const [key, { value }] of bucket.entries(range)) yield [key, value];
    },
  };
}

/** In a bucket, the adapter always writes in last-writer-wins mode, and never sets a TTL. */
function isForeign({ lastWriterWins, siblings }: ListedKey<Uint8Array>): boolean {
  return !lastWriterWins || siblings[0]!.expiresMs !== null;
}
