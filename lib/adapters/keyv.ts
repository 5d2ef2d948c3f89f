/**
 * The entry `ringlet/keyv`: a store for Keyv and for its sister `@keyvhq/core`. It imports neither
 * of them.
 */
import { checkBoolean, invalidOption, noOptions, readOptions } from '../base/check.ts';
import { string } from '../base/codecs.ts';
import { requestEach } from '../base/lists.ts';
import { TTL_MS_MAX } from '../config.ts';
import { indefinite, RingletError } from '../errors.ts';
import type { MapStore } from '../index.ts';
import { type BucketSource, deleteRange, lastValues } from './last-values.ts';

export type { BucketSource } from './last-values.ts';

/** An entry that Keyv passes to `setMany`. */
export interface StoreEntry {
  /** The key as Keyv has it, namespace included. */
  readonly key: string;
  /** The value as Keyv's serializer wrote it. */
  readonly value: string;
  /** Milliseconds until the value expires. @default until it is deleted */
  readonly ttl?: number | null | undefined;
}

/** Options of {@link RingletStore}. */
export interface RingletStoreOptions {
  /**
   * Keeps the values in a map, which `ringlet move --maps` takes along to a table. It does not see those of the bucket.
   *
   * @default true for a table of `ringlet/dynamodb`, which has no buckets
   */
  readonly inMap?: boolean | undefined;
}

/**
 * A bucket or a map as a store for Keyv. Of two writes at the same time the later one stays.
 * `keyv.disconnect()` leaves the cluster open.
 *
 * Its methods reject with the errors of a bucket: reads as `bucket.get`, writes as `bucket.put`.
 * Keyv catches them and emits `error`.
 *
 * @example const sessions = new Keyv({ store: new RingletStore(cluster, 'sessions') });
 */
export class RingletStore {
  private readonly values: KeyvValues;
  /** Every value that {@link namespace} has had. */
  private readonly namespaces = new Set<string | undefined>();
  private latestNamespace: string | undefined;
  /** A Keyv 6 has seen {@link setMany}, and calls it from then on without looking again. */
  private isSetManyKnown = false;

  /** @throws {RingletError} RINGLET_OPTION_INVALID if `name` cannot be a bucket's name */
  constructor(
    cluster: BucketSource | Pick<MapStore, 'map'>,
    name: string,
    options: RingletStoreOptions = noOptions,
  ) {
    const source = cluster as BucketSource & Pick<MapStore, 'map'>;
    const given = readOptions('store option', options, { inMap: true });
    const isInMap = checkBoolean('inMap', given.inMap ?? source?.bucket === undefined);
    if (typeof (isInMap ? source?.map : source?.bucket) !== 'function') {
      throw invalidOption('cluster', cluster, `a store with ${isInMap ? 'maps' : 'buckets'}`);
    }
    this.values = isInMap ? valuesInMap(source, name) : valuesInBucket(source, name);
  }

  /**
   * The namespace that `clear()` deletes. Keyv 4 and 5 set it, and begin their keys with it; later
   * versions give each key its prefix themselves.
   *
   * If it has had several values, several Keyvs share the store, and `clear()` is refused.
   */
  get namespace(): string | undefined {
    return this.latestNamespace;
  }

  set namespace(namespace: string | undefined) {
    this.namespaces.add(namespace);
    this.latestNamespace = namespace;
    // Keyv 5.3.0 to 5.5.2 call `setMany` with keys that lack the namespace. If there is none, all
    // releases of Keyv 5 call `set` for each entry. Keyv 6 would store nothing and report success.
    if (!this.isSetManyKnown) Object.defineProperty(this, 'setMany', { value: undefined });
  }

  /** Keyv 6 reads this when it is given the store, and no other version does. */
  get capabilities(): undefined {
    this.isSetManyKnown ||= this.namespaces.size === 0;
    return undefined;
  }

  /** @returns the value, or `undefined` if there is none */
  async get(key: string): Promise<string | undefined> {
    return this.values.get(key);
  }

  /** @returns the value of each key, in their order; `undefined` where there is none */
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.values.getMany(keys);
  }

  async has(key: string): Promise<boolean> {
    return this.values.has(key);
  }

  /**
   * Stores a value.
   *
   * @param ttl Milliseconds until the value expires; if none are left, it expires at once. `null`,
   * nothing or more than twenty years: it stays.
   */
  async set(key: string, value: string, ttl?: number | null): Promise<boolean> {
    const isLasting = ttl == null || ttl > TTL_MS_MAX;
    const ttlMs = isLasting ? Number.POSITIVE_INFINITY : Math.max(ttl, 1);
    await this.values.set(key, value, { ttlMs });
    return true;
  }

  /**
   * Stores several values. If a key occurs more than once, its last entry counts. Once a
   * {@link namespace} is set there is no such method, unless a Keyv 6 had the store before.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if Keyvs of several versions share the store, and a
   * key does not say which of them calls
   */
  async setMany(entries: readonly StoreEntry[]): Promise<boolean[]> {
    this.checkNamespaces(entries);
    const last = [...new Map(entries.map((entry) => [entry.key, entry])).values()];
    try {
      await requestEach('entries', last, ({ key, value, ttl }) => this.set(key, value, ttl));
    } catch (error) {
      throw indefinite(error);
    }
    return entries.map(() => true);
  }

  /** A key without a namespace is whole if it is of a Keyv 6, but not if it is of a Keyv 5. */
  private checkNamespaces(entries: readonly StoreEntry[]): void {
    const prefixes = [...this.namespaces].map(prefixOf);
    if (prefixes.length === 0) return;
    const stray = entries.find(({ key }) => !prefixes.some((prefix) => key.startsWith(prefix)));
    if (stray === undefined) return;
    const names = [...this.namespaces].join(', ');
    const problem = `setMany: the store has the namespaces ${names}, and the key ${JSON.stringify(stray.key)} is in none of them: give each Keyv its own RingletStore`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem);
  }

  /** Deletes a key. @returns whether the key existed */
  async delete(key: string | undefined): Promise<boolean> {
    // `@keyvhq/core` passes on the key that it was called with, even if there was none.
    return key !== undefined && this.values.delete(key);
  }

  /** Deletes several keys. @returns for each key whether it existed, in their order */
  async deleteMany(keys: readonly string[]): Promise<boolean[]> {
    try {
      return await requestEach('keys', keys, (key) => this.delete(key));
    } catch (error) {
      throw indefinite(error);
    }
  }

  /**
   * Deletes all keys, or those of a namespace.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if no namespace is given and several Keyvs of
   * version 4 or 5 share the store, because they do not say which of them calls
   */
  async clear(namespace?: string | null): Promise<void> {
    if (namespace == null && this.namespaces.size > 1) {
      const names = [...this.namespaces].map((name) => name ?? 'none').join(', ');
      const problem = `clear: the store has the namespaces ${names}, and the call names none: give each Keyv its own RingletStore`;
      throw new RingletError('RINGLET_OPTION_INVALID', problem);
    }
    await this.values.clear({ prefix: prefixOf(namespace ?? this.namespace) });
  }

  /** Lists all keys with their values, or those of a namespace, in the order of the keys. */
  async *iterator(
    namespace?: string | null,
  ): AsyncGenerator<[key: string, value: string], void, void> {
    for await (const [key, value] of this.values.entries({ prefix: prefixOf(namespace) })) {
      yield [key as string, value];
    }
  }
}

function prefixOf(namespace: string | null | undefined): string {
  return namespace == null ? '' : `${namespace}:`;
}

// The values of a store for Keyv: in a bucket, or in a map.

interface KeyvValues {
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

function valuesInMap(store: Pick<MapStore, 'map'>, name: string): KeyvValues {
  return store.map(name, { codec: string });
}

function valuesInBucket(cluster: BucketSource, name: string): KeyvValues {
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
