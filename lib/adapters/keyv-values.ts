/** The values of a store for Keyv: in a bucket, or in a map. */
import { string } from '../base/codecs.ts';
import type { MapStore } from '../index.ts';
import { type BucketSource, deleteRange, lastValues } from './last-values.ts';

export interface KeyvValues {
  get(key: string): Promise<string | undefined>;
  getMany(keys: readonly string[]): Promise<(string | undefined)[]>;
  has(key: string): Promise<boolean>;
  set(key: string, value: string, options: { readonly ttlMs: number }): Promise<unknown>;
  /** @returns whether the key existed */
  delete(key: string): Promise<boolean>;
  clear(range: { readonly prefix: string }): Promise<unknown>;
  entries(range: {
    readonly prefix: string;
  }): AsyncIterable<readonly [key: unknown, value: string]>;
}

export function valuesInMap(store: Pick<MapStore, 'map'>, name: string): KeyvValues {
  return store.map(name, { codec: string });
}

export function valuesInBucket(cluster: BucketSource, name: string): KeyvValues {
  const bucket = lastValues(cluster, name, string);
  return {
    get: async (key) => (await bucket.get(key)).value,
    getMany: async (keys) => (await bucket.getMany(keys)).map(({ value }) => value),
    has: (key) => bucket.has(key),
    set: (key, value, options) => bucket.put(key, value, options),
    async delete(key) {
      const { siblings, context } = await bucket.get(key);
      if (siblings.length === 0) return false;
      await bucket.delete(key, { context });
      return true;
    },
    clear: (range) => deleteRange(bucket, range),
    async *entries(range) {
      for await (const [key, { value }] of bucket.entries(range)) yield [key, value as string];
    },
  };
}
