/**
 * The common parts of the Keyv and the abstract-level adapter. Their interfaces know one value for
 * each key, so their buckets keep the value of the last writer. They also expect that a write of
 * many keys succeeds or fails as a whole, which a bucket cannot offer.
 *
 * Invariant: an error is never called definite if a part of the operation may have been done.
 */
import type { Codec } from '../core/base/codec.ts';
import { indefinite } from '../core/errors.ts';
import type { BatchOperation, Bucket, BucketOptions, ScanOptions } from '../index.ts';

/** An object that can open buckets: a cluster, or a client in another thread. */
export interface BucketSource {
  /**
   * Opens a bucket. It takes the same arguments and throws the same errors as `cluster.bucket()`.
   */
  bucket<T>(name: string, options: BucketOptions<T>): Bucket<T>;
}

/** Deletes that are sent in one batch. */
const DELETE_COUNT_MAX = 256;

/** Opens a bucket that keeps the last value of each key, and no siblings. */
export function lastValues<T>(cluster: BucketSource, name: string, codec: Codec<T>): Bucket<T> {
  return cluster.bucket(name, { codec, lastWriterWins: true });
}

/**
 * Executes all operations, each for a key of its own.
 *
 * @throws {RingletError} the error of the first that failed
 */
export async function writeAll<T>(
  bucket: Bucket<T>,
  operations: readonly BatchOperation<T>[],
): Promise<void> {
  for (const outcome of await bucket.batch(operations)) {
    if (outcome.status === 'failed') throw indefinite(outcome.error);
  }
}

/** Deletes the keys in `range`, one batch after the other. */
export async function deleteRange<T>(bucket: Bucket<T>, range: ScanOptions): Promise<void> {
  const found: BatchOperation<T>[] = [];
  try {
    for await (const [key, { context }] of bucket.entries(range)) {
      found.push({ type: 'delete', key, context });
      if (found.length === DELETE_COUNT_MAX) await writeAll(bucket, found.splice(0));
    }
    await writeAll(bucket, found);
  } catch (error) {
    throw indefinite(error);
  }
}
