/** The part of a bucket that workloads use, and the counts of their requests. Tests have a store in memory instead. */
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
  /** The siblings, merged. */
  readonly value: Value | undefined;
  readonly context: string;
}

export class CountedStore<Value> {
  readonly counts = {
    reads: 0,
    writes: 0,
    /** Siblings beyond the first that reads found and merged. */
    siblingsResolved: 0,
    /** Writes that failed and may have been applied all the same. */
    indefinite: 0,
  };
  private readonly store: WorkloadStore<Value>;

  constructor(store: WorkloadStore<Value>) {
    this.store = store;
  }

  async get(key: string): Promise<WorkloadEntry<Value>> {
    const entry = await this.store.get(key);
    this.counts.reads += 1;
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
