/**
 * The part of the bucket API that workloads use, and a wrapper that counts their requests. Tests
 * substitute an in-memory store.
 */
import { isRingletError } from '../../core/errors.ts';

export interface WorkloadStore<Value> {
  get(key: string): Promise<WorkloadEntry<Value>>;
  put(
    key: string,
    value: Value,
    options?: { readonly context: string },
  ): Promise<{ readonly context: string | undefined }>;
}

/** The result of a read. */
interface WorkloadEntry<Value> {
  readonly siblings: readonly Value[];
  /** The result of merging the siblings, or `undefined` if the key has no value. */
  readonly value: Value | undefined;
  readonly context: string;
}

export class CountedStore<Value> {
  readonly counts = {
    writes: 0,
    /** The number of extra siblings, beyond the first of each read, that were merged. */
    siblingsResolved: 0,
    /** The number of writes that failed with an unknown outcome, and so may have been applied. */
    indefinite: 0,
  };
  private readonly store: WorkloadStore<Value>;

  constructor(store: WorkloadStore<Value>) {
    this.store = store;
  }

  async get(key: string): Promise<WorkloadEntry<Value>> {
    const entry = await this.store.get(key);
    this.counts.siblingsResolved += Math.max(0, entry.siblings.length - 1);
    return entry;
  }

  readonly put: WorkloadStore<Value>['put'] = async (key, value, options) => {
    try {
      const result = await this.store.put(key, value, options);
      this.counts.writes += 1;
      return result;
    } catch (error) {
      if (isRingletError(error) && !error.definite) this.counts.indefinite += 1;
      throw error;
    }
  };
}
