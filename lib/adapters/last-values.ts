/**
 * Helpers that the Keyv and abstract-level adapters share. Both interfaces have one value per key,
 * so their buckets use last-writer-wins. Both also expect a multi-key write to be atomic, which a
 * bucket cannot guarantee.
 *
 * Invariant: an error is never reported as definite if part of the operation may have been applied.
 */
import type { Codec } from '../core/base/codec.ts';
import { indefinite } from '../core/errors.ts';
import type { BatchOperation, Bucket, BucketSource, ScanOptions } from '../index.ts';

/** The maximum number of deletes in one batch. */
const DELETE_COUNT_MAX = 256;

/** Opens a bucket in last-writer-wins mode, so its keys never have siblings. */
export function lastValues<T>(cluster: BucketSource, name: string, codec: Codec<T>): Bucket<T> {
  return cluster.bucket(name, { codec, lastWriterWins: true });
}

/**
 * Runs a batch of operations on distinct keys.
 *
 * @throws {RingletError} the error of the first operation that failed
 */
export async function writeAll<T>(
  bucket: Bucket<T>,
  operations: readonly BatchOperation<T>[],
): Promise<void> {
  for (const outcome of await bucket.batch(operations)) {
    if (outcome.status === 'failed') throw indefinite(outcome.error);
  }
}

/** Deletes the keys in `range` in batches. */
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
