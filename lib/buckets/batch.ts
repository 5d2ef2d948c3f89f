/** The operations that `bucket.batch` accepts, their validation, and their results. */

import { checkOneOf, readOptions } from '../core/base/check.ts';
import type { Key } from '../core/base/key.ts';
import { isRingletError, RingletError } from '../core/errors.ts';
import type { PutResult } from './entry.ts';
import type { Lifetime, WriteBasis } from './options.ts';

/**
 * One write in `bucket.batch()`. Its fields mean the same as the arguments and options of
 * `bucket.set()`, `bucket.put()` or `bucket.delete()`, depending on its `type`.
 */
export type BatchOperation<T> =
  | ({ readonly type: 'set' } & BatchKey & BatchValue<T> & Lifetime)
  | ({ readonly type: 'put' } & BatchKey & BatchValue<T> & WriteBasis & Lifetime)
  | ({ readonly type: 'delete' } & BatchKey & WriteBasis);

/** The key of a batch operation. */
interface BatchKey {
  /** The key to write or delete. Each key may appear only once in a batch. */
  readonly key: Key;
}

/** The value of a `set` or `put` operation in a batch. */
interface BatchValue<T> {
  /**
   * The value to write. It is encoded when `batch()` is called, so later changes have no effect.
   */
  readonly value: T;
}

/** The result of one operation in `bucket.batch()`, with the status `stored` or `failed`. */
export type BatchOutcome =
  | ({ readonly status: 'stored' } & PutResult)
  | {
      readonly status: 'failed';
      /** The error that a single `set()`, `put()` or `delete()` would have thrown. */
      readonly error: RingletError;
    };

const deleteNames = { type: true, key: true, context: true, ifContext: true } as const;
const setNames = { type: true, key: true, value: true, ttlMs: true } as const;
const putNames = { ...deleteNames, value: true, ttlMs: true } as const;

/** A snapshot of a batch operation's fields, which later changes by the caller do not affect. */
interface ReadOperation<T> {
  readonly type: BatchOperation<T>['type'];
  readonly key: Key;
  /** The value to write, or `null` for a delete. */
  readonly value: { readonly value: T } | null;
  readonly context: string | undefined;
  readonly ifContext: string | undefined;
  readonly ttlMs: number | undefined;
}

/**
 * Validates and copies one batch operation.
 *
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_INVALID
 */
export function readOperation<T>(operation: BatchOperation<T>): ReadOperation<T> {
  const given = readOptions('batch operation field', operation as PutOperation<T>, putNames);
  const type = checkOneOf('type', given.type as string, ['set', 'put', 'delete']);
  if (type === 'delete') readOptions<object>('delete operation field', given, deleteNames);
  if (type === 'set') readOptions<object>('set operation field', given, setNames);
  const { key, value, context, ifContext, ttlMs } = given;
  return { type, key, value: type === 'delete' ? null : { value }, context, ifContext, ttlMs };
}

type PutOperation<T> = Extract<BatchOperation<T>, { type: 'put' }>;

/** @throws {RingletError} RINGLET_OPTION_INVALID if a key occurs twice */
export function checkDistinct(keys: readonly unknown[]): void {
  const indexes = new Map<unknown, number>();
  for (const [index, key] of keys.entries()) {
    const earlier = indexes.get(key);
    if (earlier !== undefined) {
      const problem = `batch(): operations[${index}] has the same key as operations[${earlier}]`;
      throw new RingletError('RINGLET_OPTION_INVALID', problem, {
        advice: 'Use each key only once in a batch, because its operations run in no fixed order.',
      });
    }
    indexes.set(key, index);
  }
}

/**
 * Runs a write, and converts a RingletError into a `failed` outcome. Any other error is a bug, and
 * is rethrown.
 */
export async function batchOutcome(write: () => Promise<PutResult>): Promise<BatchOutcome> {
  try {
    const { context } = await write();
    return { status: 'stored', context };
  } catch (error) {
    if (isRingletError(error)) return { status: 'failed', error };
    throw error;
  }
}
