/**
 * A benchmark client that uses a bucket as an application would. Each put passes the context from
 * the key's previous write or read, so that it replaces the old value instead of adding a sibling.
 */
import type { Bucket } from '../../lib/index.ts';
import { type Dataset, indexAt, keyAt, valueAt } from '../harness/dataset.ts';

export class BucketClient {
  private readonly bucket: Bucket<Uint8Array>;
  private readonly dataset: Dataset;
  private readonly contexts: (string | undefined)[];

  constructor(bucket: Bucket<Uint8Array>, dataset: Dataset) {
    this.bucket = bucket;
    this.dataset = dataset;
    this.contexts = new Array(dataset.keys.length);
  }

  async load(index: number): Promise<void> {
    const result = await this.bucket.put(this.dataset.keys[index]!, valueAt(this.dataset, index));
    this.contexts[index] = result.context;
  }

  async put(operation: number): Promise<void> {
    const index = indexAt(this.dataset, operation);
    const key = this.dataset.keys[index]!;
    const context = this.contexts[index] ?? (await this.bucket.get(key)).context;
    const result = await this.bucket.put(key, valueAt(this.dataset, operation), { context });
    this.contexts[index] = result.context;
  }

  async get(operation: number): Promise<void> {
    const entry = await this.bucket.get(keyAt(this.dataset, operation));
    if (entry.siblings.length === 0)
      throw new Error('A get did not find a key that the benchmark had loaded');
  }
}
