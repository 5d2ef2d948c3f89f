/** The results of bucket reads and writes, and the resolution of siblings. */

import { rejectPromise } from '../client/callback-results.ts';
import type { ActorAddress } from '../core/base/address.ts';
import { show } from '../core/base/check.ts';
import { inspect } from '../core/base/console.ts';
import type { KeyHash } from '../core/base/hash.ts';
import type { Key } from '../core/base/key.ts';
import { encodeContextToken } from '../core/clock/context-token.ts';
import type { VersionVector } from '../core/clock/version-vector.ts';
import { RingletError } from '../core/errors.ts';
import type { BucketOptions } from './options.ts';

/** The result of a successful write to a bucket. */
export interface PutResult {
  /**
   * The key's new context. Pass it to the next write to replace this value without reading it
   * first. It is `undefined` if the key has siblings that this writer has not seen.
   */
  readonly context: string | undefined;
}

/**
 * Returns an entry's context token. This function gives the `context` getter access to the private
 * members of `Entry`, so it is assigned inside that class. All entries share one getter, because
 * objects with their own getters are slow to create.
 */
let contextOfEntry: (entry: Entry<unknown>) => string;

/**
 * The descriptor of an entry's `context` property, which is encoded lazily. Most contexts are never
 * used, and encoding one takes a fifth of the time of a read from the shared-memory cache.
 */
const entryContext = {
  get(this: Entry<unknown>): string {
    return contextOfEntry(this);
  },
  enumerable: true,
} as const;

/**
 * The result of reading a key from a bucket: its value, siblings and context. `JSON.stringify()`,
 * `structuredClone()` and `{ ...entry }` preserve all three.
 */
export class Entry<T> {
  /**
   * The key's value, or `undefined` if the key does not exist. If the key has siblings, this is the
   * result of the bucket's resolver.
   *
   * @throws {RingletError} RINGLET_CONFLICT if the key has siblings and the bucket has no resolver.
   * Clones of such an entry have no `value`. RINGLET_OPTION_INVALID if the resolver returns
   * `undefined` or a Promise.
   */
  declare readonly value: T | undefined;
  /**
   * An opaque token for the versions that this read saw. Pass it to the next `put()` or `delete()`
   * to replace them (Dynamo §4.4).
   */
  declare readonly context: string;
  /**
   * The key's concurrent values, in the same order for every reader. There is usually one, and
   * there are none if the key does not exist.
   */
  declare readonly siblings: readonly T[];
  readonly #encodeContext: () => string;

  /** For internal use. Applications get entries from `bucket.get()`. */
  constructor(
    key: Key,
    siblings: readonly T[],
    resolve: BucketOptions<T>['resolve'],
    encodeContext: () => string,
  ) {
    this.#encodeContext = encodeContext;
    if (siblings.length <= 1) this.value = siblings[0];
    else {
      const get = () => resolveSiblings(siblings, key, resolve);
      Object.defineProperty(this, 'value', { get, enumerable: resolve !== undefined });
    }
    Object.defineProperty(this, 'context', entryContext);
    this.siblings = siblings;
  }

  static {
    contextOfEntry = (entry) => entry.#encodeContext();
  }

  /**
   * Returns what `console.log()` prints for the entry. It does not call the resolver, which could
   * throw.
   */
  [inspect](): object {
    const { siblings, context } = this;
    return siblings.length > 1 ? { siblings, context } : { value: siblings[0], context };
  }
}

function resolveSiblings<T>(
  siblings: readonly T[],
  key: Key,
  resolve: BucketOptions<T>['resolve'],
): T {
  if (resolve === undefined) {
    throw new RingletError(
      'RINGLET_CONFLICT',
      `The key ${show(key)} has ${siblings.length} siblings (concurrent values), and the bucket has no resolver`,
      {
        advice:
          'Open the bucket with `resolve` or `lastWriterWins`, read `entry.siblings` and merge them yourself, or replace them with set().',
      },
    );
  }
  const value: T | undefined = rejectPromise('resolve', resolve(siblings, key));
  if (value !== undefined) return value;
  const problem = "The bucket's `resolve` function returned undefined";
  throw new RingletError('RINGLET_OPTION_INVALID', problem, {
    advice: 'Return the merged value of the siblings.',
  });
}

export function tokenOf(vector: VersionVector, preferred: ActorAddress, keyHash: KeyHash): string {
  return encodeContextToken({ vector, preferred, keyHash });
}
