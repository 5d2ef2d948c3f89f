/**
 * The Keys panel's adapter for a bucket. It reads values as raw bytes, so it works with any codec
 * that the application uses.
 */
import { bytes } from '../../../core/base/codecs.ts';
import type { Key } from '../../../core/base/key.ts';
import { MAJORITY, quorumSize } from '../../../core/base/quorum-size.ts';
import { SAMPLE_COUNT } from '../../../core/base/value-encoding.ts';
import { isRingletError } from '../../../core/errors.ts';
import type { Bucket, BucketOptions, ListedKey, Replication } from '../../../simulator.ts';
import { checkEncoding } from './encoding-check.ts';
import type { ItemKeyJson, ItemSummary } from './item-view.ts';
import {
  first,
  invalidInput,
  PAGE_COUNT,
  type ReadMode,
  type Store,
  stale,
  takePage,
  unlessChanged,
} from './store.ts';
import { bytesOfValue, keyOfJson, readOnlyReasonOf, summarize, valueTextOf } from './value-text.ts';

/** The cluster's settings and clock, as far as the bucket adapter needs them. */
interface StoreEnvironment {
  readonly replication: Replication;
  /** Returns the cluster's current Unix time in milliseconds. */
  wallMs(): number;
  /** The timeout of best-effort reads from all replica nodes, which fail while any node is down. */
  readonly allOwnersTimeoutMs: number;
}

type OpenBucket = (options: BucketOptions<Uint8Array>) => Bucket<Uint8Array>;

export function openBucketStore(
  open: OpenBucket,
  { replication, wallMs, allOwnersTimeoutMs }: StoreEnvironment,
  copy?: ReadMode,
): Store {
  const r = copy === undefined ? undefined : 1;
  const findOne = async (key: Key) =>
    readCompletely(await openOwn(), (own, options) =>
      first(own.items({ gte: key, lte: key, ...options })),
    );

  /** Repeats a read on all replicas if it was rejected, because some keys have fewer replicas than the others. */
  function readCompletely<T>(
    bucket: Bucket<Uint8Array>,
    read: (bucket: Bucket<Uint8Array>, options: { r: number | undefined }) => Promise<T>,
  ): Promise<T> {
    return read(bucket, { r }).catch((error: unknown) => {
      if (!isRingletError(error, 'RINGLET_SUSPICIOUS_CALL')) throw error;
      return read(open({ codec: bytes, replication: { local: false } }), { r: replication.n });
    });
  }

  /**
   * Opens the bucket with the same replication factor and conflict mode that the application uses.
   * Both are inferred from the bucket's first record. The cluster's defaults would not do: if the
   * bucket has fewer replicas, most reads would go to nodes without its data.
   */
  async function openOwn(): Promise<Bucket<Uint8Array>> {
    const usual = open({ codec: bytes });
    const fromAll = { limit: 1, r: replication.n, local: false, timeoutMs: allOwnersTimeoutMs };
    const found =
      (await readCompletely(usual, (own, quorum) => first(own.items({ limit: 1, ...quorum })))) ??
      // Reading from all replica nodes fails while a node is down, so errors are ignored.
      (await first(usual.items(fromAll)).catch(() => null));
    return found === null ? usual : openAs(found);
  }

  function openAs({ lastWriterWins, n }: ListedKey<Uint8Array>): Bucket<Uint8Array> {
    const quorum = quorumSize(MAJORITY, n);
    const own =
      n === replication.n ? {} : { replication: { n, r: quorum, w: quorum, local: false } };
    return open({ codec: bytes, lastWriterWins, ...own });
  }

  return {
    async list([prefix], after) {
      const gt = after === null ? undefined : bucketKey(after);
      const options = { prefix: prefix ?? '', gt, limit: PAGE_COUNT + 1 };
      return readCompletely(await openOwn(), (own, quorum) =>
        takePage(own.items({ ...options, ...quorum }), summaryOf, ['Key']),
      );
    },
    async read(json) {
      const found = await findOne(bucketKey(json));
      if (found === null) return null;
      const { context, siblings } = found;
      return {
        ...summaryOf(found),
        values: siblings.map(({ value }) => valueTextOf(value)),
        lock: siblings.map(({ value }) => readOnlyReasonOf(value)).find(Boolean) ?? null,
        version: context,
      };
    },
    async save(json, { version, value: text, ttlMs, isConfirmed }) {
      const key = bucketKey(json);
      if (version === null) {
        const value = bytesOfValue(text);
        const own = await openOwn();
        const { siblings, context } = await own.get(key);
        if (siblings.length > 0) throw stale('exists');
        if (!isConfirmed) await checkEncoding(value, [], () => sampleOf(own));
        await unlessChanged(own.put(key, value, { ifContext: context, ttlMs }));
        return;
      }
      const found = await findOne(key);
      if (found === null) throw stale('deleted');
      const replaced = found.siblings.map((sibling) => sibling.value);
      const value = bytesOfValue(text, replaced);
      if (!isConfirmed) await checkEncoding(value, replaced, () => sampleOf(openAs(found)));
      const options = { ifContext: version, ttlMs: ttlMs ?? ttlOf(expiryOf(found), wallMs()) };
      await unlessChanged(openAs(found).put(key, value, options));
    },
    async remove(json, version) {
      const key = bucketKey(json);
      const found = await findOne(key);
      if (found === null) throw stale('deleted');
      const own = openAs(found);
      await unlessChanged(own.delete(key, { ifContext: version }));
      return async () => {
        const { siblings, context } = await own.get(key);
        if (siblings.length > 0) throw stale('exists');
        for (const { value, expiresMs } of found.siblings) {
          if (expiresMs !== null && expiresMs <= wallMs()) continue;
          await own.put(key, value, { context, ttlMs: ttlOf(expiresMs, wallMs()) });
        }
      };
    },
  };
}

async function* sampleOf(bucket: Bucket<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const { siblings } of bucket.items({ limit: SAMPLE_COUNT })) yield siblings[0]!.value;
}

/**
 * Parses a bucket key.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if the key is malformed or has a group.
 */
function bucketKey(json: ItemKeyJson): Key {
  const key = keyOfJson(json);
  if (typeof key === 'number') throw invalidInput('Invalid key: got number, expected a string');
  if (Array.isArray(key)) {
    throw invalidInput(
      'Buckets do not support key groups',
      'Use a single key, not a [group, key] pair.',
    );
  }
  return key as Key;
}

function summaryOf(found: ListedKey<Uint8Array>): ItemSummary {
  const { key, siblings } = found;
  const summary = summarize(key, siblings[0]!.value, expiryOf(found));
  return { ...summary, siblingCount: siblings.length };
}

/** Returns the time at which the key's last sibling expires, or `null` if one never does. */
function expiryOf({ siblings }: ListedKey<Uint8Array>): number | null {
  const endMs = Math.max(...siblings.map(({ expiresMs }) => expiresMs ?? Number.POSITIVE_INFINITY));
  return endMs === Number.POSITIVE_INFINITY ? null : endMs;
}

/** Returns the TTL that preserves a value's expiry time when the value is rewritten. */
function ttlOf(expiresMs: number | null, nowMs: number): number {
  return expiresMs === null ? Number.POSITIVE_INFINITY : Math.max(1, expiresMs - nowMs);
}
