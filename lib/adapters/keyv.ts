/**
 * The entry point `ringlet/keyv`: a storage adapter for Keyv and its fork `@keyvhq/core`. It
 * imports neither package.
 */

import { checkBoolean, invalidOption, noOptions, readOptions, show } from '../core/base/check.ts';
import { requestEach } from '../core/base/lists.ts';
import { withYield } from '../core/base/yielding-calls.ts';
import { TTL_MS_MAX } from '../core/config/durations.ts';
import { indefinite, isRingletError, RingletError, typeName } from '../core/errors.ts';
import type { BucketSource, MapStore } from '../index.ts';
import { startSideEffect } from '../maps/api/internal.ts';
import { checkMoveSource, type MoveSource } from './bucket-move.ts';
import { foreignValuesError, hasForeignValue } from './foreign-values.ts';
import {
  formOf,
  type KeyvValues,
  type StoredValue,
  type ValueForm,
  valuesInBucket,
  valuesInNamedMap,
  valuesInOwnMap,
} from './keyv-values.ts';
import { warnOfFailedWrite } from './unreported-failures.ts';

export type { BucketSource } from '../index.ts';

/** An entry that Keyv passes to {@link RingletStore.setMany}. */
export interface StoreEntry {
  /** The full key, including Keyv's namespace prefix. */
  readonly key: string;
  /** The value, already serialized by Keyv. */
  readonly value: string;
  /** The value's time to live in milliseconds. @default no expiry */
  readonly ttl?: number | null | undefined;
}

/** The options of the {@link RingletStore} constructor. */
export interface RingletStoreOptions {
  /**
   * Stores the values under the plain name, where your application can read them too. `true` selects the
   * map of that name. `false` selects a bucket in which the last writer wins, and whose reads can miss a
   * value during an outage. Each of the three places has its own values, so choose one from the start.
   *
   * @default a map of the adapter's own, which is called `NAME: keyv`
   */
  readonly inMap?: boolean | undefined;
  /**
   * Declares that only Keyv writes to the map or bucket that `inMap` selects. `clear()` and `iterator()`
   * then do not check for the application's data. Pass it if you use a custom serializer, compression or
   * encryption, whose values the store may not recognize.
   *
   * @default false
   */
  readonly exclusive?: boolean | undefined;
}

/**
 * A Keyv storage adapter that keeps its values in a Ringlet map. It works with Keyv 4, 5 and 6 and with
 * `@keyvhq/core` 2. Keyv must serialize the values, as it does by default, and its namespace counts toward
 * the key size limit. `keyv.disconnect()` does not close the cluster.
 *
 * Reads reject with the errors of `map.get()`, and writes with those of `map.set()`. A write in the
 * callback of an update or a transaction takes effect immediately, and an abort does not undo it.
 *
 * With Keyv 4 and 5, create one store for each Keyv instance. Their `iterator()` works only with
 * Keyv's own stores, and their `delete` returns an array for an array of keys. Do not pass
 * `useKeyPrefix: false`, because `clear()` finds a namespace by its prefix. Keyv 6 clears a
 * namespace one key at a time, so a store with another name is much faster to clear.
 *
 * How you receive an error depends on the version of Keyv:
 *
 * - Keyv 6 rejects the call, unless it has an `error` listener. With a listener, a read returns
 *   `undefined`, and a write returns `false`.
 * - Keyv 5 rejects a read, except for a `get` with compression. A write returns `false`, and
 *   Ringlet emits a warning. Pass `throwOnErrors: true` to Keyv to make all calls reject.
 * - Keyv 4 and `@keyvhq/core` reject every failed call.
 *
 * @example const sessions = new Keyv({ store: new RingletStore(cluster, 'sessions') });
 */
export class RingletStore {
  private readonly values: KeyvValues;
  private readonly isExclusive: boolean;
  /** The forms of values that count as this store's own: Keyv's default, and those it has written. */
  private readonly forms = new Set<ValueForm>(['envelope']);
  /** Every value that {@link namespace} has had. */
  private readonly namespaces = new Set<string | undefined>();
  private latestNamespace: string | undefined;
  /** True once Keyv 6 has detected {@link setMany}, which it then calls without checking again. */
  private isSetManyKnown = false;

  /**
   * Creates an adapter whose values are stored under `name`.
   *
   * @param cluster A cluster, a client or a `ringlet/dynamodb` table.
   * @throws {RingletError} RINGLET_OPTION_INVALID if `name` is not a valid map name.
   */
  constructor(
    cluster: BucketSource | Pick<MapStore, 'map'>,
    name: string,
    options: RingletStoreOptions = noOptions,
  ) {
    const source = cluster as BucketSource & MoveSource;
    const { inMap, exclusive } = readOptions('store option', options, {
      inMap: true,
      exclusive: true,
    });
    this.isExclusive = checkBoolean('exclusive', exclusive ?? false);
    const isInMap = checkBoolean('inMap', inMap ?? true);
    if (inMap == null) checkMoveSource(source);
    if (typeof (isInMap ? source?.map : source?.bucket) !== 'function') {
      throw invalidOption(
        'cluster',
        cluster,
        `a cluster or store with ${isInMap ? 'maps' : 'buckets'}`,
      );
    }
    if (inMap == null) this.values = valuesInOwnMap(source, name, this.isExclusive);
    else this.values = isInMap ? valuesInNamedMap(source, name) : valuesInBucket(source, name);
  }

  /**
   * The namespace that `clear()` deletes by default. Keyv 4 and 5 set this property and prefix
   * their keys with it. Later versions add the prefix without setting it.
   *
   * If it has been set to different values, several Keyv instances share this store, and `clear()`
   * without a namespace is rejected.
   */
  get namespace(): string | undefined {
    return this.latestNamespace;
  }

  set namespace(namespace: string | undefined) {
    this.namespaces.add(namespace);
    this.latestNamespace = namespace;
    // `setMany` is hidden, because Keyv 5.3.0 to 5.5.2 call it with keys that lack the namespace.
    // Keyv 5 then calls `set` for each entry. It stays visible once Keyv 6 has detected it, because
    // Keyv 6 would otherwise store nothing and report success.
    if (!this.isSetManyKnown) Object.defineProperty(this, 'setMany', { value: undefined });
  }

  /**
   * Always `undefined`. The getter exists only so that the adapter can detect Keyv 6, which is the
   * only version of Keyv that reads it.
   */
  get capabilities(): undefined {
    this.isSetManyKnown ||= this.namespaces.size === 0;
    return undefined;
  }

  /**
   * Returns the value of a key, or `undefined` if the key does not exist.
   *
   * Keyv 5 treats a rejection as a missing key. Once {@link namespace} has been set, a failed read
   * therefore returns an object that throws the error when Keyv uses it.
   */
  async get(key: string): Promise<string | undefined> {
    try {
      return await this.values.get(key);
    } catch (error) {
      // A key that is invalid is also missing.
      const isInvalidKey = isRingletError(error) && /^RINGLET_KEY_/.test(error.code);
      if (this.namespaces.size === 0 || isInvalidKey) throw error;
      return throwingOnUse(error) as string;
    }
  }

  /** Returns the values of several keys in the same order, with `undefined` for missing keys. */
  async getMany(keys: readonly string[]): Promise<(string | undefined)[]> {
    return this.values.getMany(keys);
  }

  /** Returns whether a key exists. */
  async has(key: string): Promise<boolean> {
    return this.values.has(key);
  }

  /**
   * Stores a value and returns `true`.
   *
   * @param ttl The time to live in milliseconds. With 0 or less, the value expires immediately. If
   * it is omitted, `null` or more than 20 years, the value never expires.
   */
  async set(key: string, value: string, ttl?: number | null): Promise<boolean> {
    await this.write(() => {
      // The duration objects of date libraries convert to milliseconds, but a Date is not a duration.
      if (typeName(ttl) === 'Date' || (typeof ttl === 'object' && Number.isNaN(Number(ttl))))
        throw invalidOption('ttl', ttl, 'a duration in milliseconds');
      const isLasting = ttl == null || ttl > TTL_MS_MAX;
      const ttlMs = isLasting ? Number.POSITIVE_INFINITY : Math.max(ttl, 1);
      if (typeof value === 'string' && !value.startsWith('{"value":'))
        this.forms.add(formOf(value));
      return this.values.set(key, value, { ttlMs });
    });
    return true;
  }

  /**
   * Stores several values. If a key appears more than once, its last entry wins.
   *
   * Setting {@link namespace} removes this method, because some Keyv 5 releases call it with
   * unprefixed keys. It remains if the store was passed to Keyv 6 first.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if different Keyv versions share the store, and a
   * key is in none of its namespaces.
   */
  async setMany(entries: readonly StoreEntry[]): Promise<boolean[]> {
    this.checkNamespaces(entries);
    const last = [...new Map(entries.map((entry) => [entry.key, entry])).values()];
    try {
      await withYield(
        this.values.time,
        requestEach('entries', last, ({ key, value, ttl }) => this.set(key, value, ttl)),
      );
    } catch (error) {
      throw indefinite(error);
    }
    return entries.map(() => true);
  }

  /**
   * Rejects a key outside the known namespaces. It is ambiguous, since Keyv 6 passes complete keys
   * but some Keyv 5 releases omit the prefix.
   */
  private checkNamespaces(entries: readonly StoreEntry[]): void {
    const prefixes = [...this.namespaces].map(prefixOf);
    if (prefixes.length === 0) return;
    const stray = entries.find(({ key }) => !prefixes.some((prefix) => key.startsWith(prefix)));
    if (stray === undefined) return;
    const names = [...this.namespaces].join(', ');
    const problem = `setMany(): the key ${JSON.stringify(stray.key)} is in none of this store's namespaces (${names})`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice: ONE_STORE_EACH });
  }

  /** Deletes a key and returns whether it existed. */
  async delete(key: string | undefined): Promise<boolean> {
    // `@keyvhq/core` forwards its argument unchecked, so the key can be `undefined`.
    return key !== undefined && this.write(() => this.values.delete(key));
  }

  /** Deletes several keys and returns whether each one existed, in the same order. */
  async deleteMany(keys: readonly string[]): Promise<boolean[]> {
    // A string is iterable too, so each of its characters would be deleted as a key.
    if (typeof keys === 'string') throw invalidOption('keys', keys, 'an array');
    try {
      return await withYield(
        this.values.time,
        requestEach('keys', keys, (key) => this.delete(key)),
      );
    } catch (error) {
      throw indefinite(error);
    }
  }

  /**
   * Deletes all keys, or all keys in a namespace.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID if no namespace is given and several Keyv 4 or 5
   * instances share the store, because the store cannot tell which one is calling. With `inMap`,
   * RINGLET_SUSPICIOUS_CALL if the keys include data of the application.
   */
  async clear(namespace?: string | null): Promise<void> {
    await this.write(async () => {
      if (namespace == null && this.namespaces.size > 1) {
        const names = [...this.namespaces].map((name) => name ?? 'none').join(', ');
        const problem = `clear(): several Keyv namespaces share this store (${names}), and the call does not say which one to clear`;
        throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice: ONE_STORE_EACH });
      }
      const { values } = this;
      const prefix = prefixOf(namespace ?? this.namespace);
      const isForeign = (stored: StoredValue): boolean => this.isForeign(stored, prefix);
      const isChecked = !this.isExclusive && (await values.mayBeShared());
      if (isChecked && (await hasForeignValue(values.items({ prefix }), isForeign)))
        throw foreignValuesError(values, 'RingletStore.clear()', DECLARE_EXCLUSIVE);
      await values.clear({ prefix });
    });
  }

  /** Iterates over all `[key, value]` pairs, or those in a namespace, in key order. */
  async *iterator(
    namespace?: string | null,
  ): AsyncGenerator<[key: string, value: string], void, void> {
    const prefix = prefixOf(namespace);
    // Keyv 6 clears a namespace by listing all of its keys, and then deleting them.
    const isChecked = !this.isExclusive && (await this.values.mayBeShared());
    for await (const stored of this.values.items({ prefix })) {
      if (isChecked && this.isForeign(stored, prefix))
        throw foreignValuesError(this.values, 'RingletStore.iterator()', DECLARE_EXCLUSIVE);
      yield [stored.key as string, stored.value];
    }
  }

  /** Keyv 5 discards the error of a write unless it has a listener, which the store cannot detect. */
  private async write<Result>(start: () => Promise<Result>): Promise<Result> {
    try {
      return await startSideEffect(start);
    } catch (error) {
      const subject = `the RingletStore ${show(this.values.name)}`;
      if (this.namespaces.size > 0) warnOfFailedWrite(subject, error, RECEIVE_ERRORS);
      throw error;
    }
  }

  private isForeign({ key, value, lastWriterWins }: StoredValue, prefix: string): boolean {
    if (typeof key !== 'string' || lastWriterWins === false) return true;
    const form = formOf(value);
    // In a namespace or a bucket, text is most likely a compressed or encrypted value, and `{}` is `undefined`.
    return !this.forms.has(form) && (form === 'json' || (prefix === '' && !lastWriterWins));
  }
}

function throwingOnUse(error: unknown): unknown {
  const get = (_target: object, name: string | symbol): undefined => {
    // Resolving a promise with the object reads `then`.
    if (name !== 'then') throw error;
  };
  return new Proxy({}, { get });
}

const RECEIVE_ERRORS = 'Keyv 5 throws such errors only if you pass it `throwOnErrors: true`.';
const DECLARE_EXCLUSIVE = 'pass `exclusive: true` to the RingletStore';
const ONE_STORE_EACH = 'Create a separate RingletStore for each Keyv instance.';

function prefixOf(namespace: string | null | undefined): string {
  if (namespace == null) return '';
  if (typeof namespace === 'object' && `${namespace}` === '[object Object]')
    throw invalidOption('namespace', namespace, 'a string');
  return `${namespace}:`;
}
