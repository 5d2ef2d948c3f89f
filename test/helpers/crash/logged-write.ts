/**
 * Overwrites a key's current siblings with a self-verifying value, and records the write in a log.
 */
import type { Bucket } from '../../../lib/buckets/bucket.ts';
import type { PutOptions } from '../../../lib/buckets/options.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { markedValue, type WriteId, writeOf } from './marked-values.ts';
import type { WriteLog } from './write-log.ts';

/** The methods of `WriteLog` that record writes. */
export type WriteListener = Pick<WriteLog, 'try' | 'end'>;

/**
 * Reads a key and overwrites it. Returns `stored`, or the error code of the failed read or write.
 */
export async function loggedWrite(
  bucket: Bucket<string>,
  listener: WriteListener,
  key: string,
  id: WriteId,
  options: PutOptions & { readonly size?: number } = {},
): Promise<string> {
  const { size = 0, ...putOptions } = options;
  let isTried = false;
  try {
    const { siblings, context } = await bucket.get(key);
    const seen = siblings.map((value) => writeOf(key, value) ?? 'damaged');
    listener.try(id, key, seen);
    isTried = true;
    await bucket.put(key, markedValue(key, id, size), { ...putOptions, context });
    listener.end(id, 'stored');
    return 'stored';
  } catch (error) {
    if (!isRingletError(error)) throw error;
    if (isTried && error.definite) listener.end(id, 'refused');
    return error.code;
  }
}
