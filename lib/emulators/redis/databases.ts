/**
 * Maps the 16 Redis databases onto two cluster maps. Database 0 has its own map, which the server's
 * `map` option names. All other databases share a second map, in which each key is prefixed with
 * its database number. Listing all keys therefore takes two scans, however many databases are in
 * use.
 *
 * A Redis key can have any bytes, including those that encode a number as a map key. The maps therefore have
 * `keyType: 'any'`, and a number in a listing is converted back to its bytes.
 */

import { bytesOfNumberKey } from '../../core/base/item-key.ts';
import {
  bytes,
  type Cluster,
  type ClusterMap,
  type ItemKey,
  type ItemListOptions,
  type ItemOf,
  type Key,
  type MapKey,
  type ReadOptions,
} from '../../index.ts';
import { resuming } from '../../maps/api/internal.ts';
import { BACK_REFERENCE, DATABASE_COUNT, databaseOf, keyIn, keyName } from './key-names.ts';
import { decodeValue, encodeValue, expiresMsOf, type StoredValue } from './stored-value.ts';

/** The subset of a cluster's API that the Redis server uses. */
export type MapSource = Pick<Cluster, 'map' | 'transaction' | 'config' | 'node' | 'nodeIds'>;

export interface KeyBounds extends Pick<ReadOptions, 'copy'> {
  /** An exclusive lower bound for the keys. */
  readonly gt?: Buffer | undefined;
  readonly prefix?: Buffer | undefined;
  readonly limit?: number | undefined;
}

/**
 * The map key for the empty Redis key in database 0, since map keys cannot be empty. It is the only
 * two-part key, so it cannot collide with a client's key.
 */
const EMPTY_KEY: ItemKey = ['\0', '\0'];

const EMPTY_NAME = keyName(0, Buffer.alloc(0));

const ASCII = /^[\0-\x7f]*$/;

/**
 * An exclusive upper bound for the Redis keys in the map that databases 1 to 15 share. The items
 * that store the fields of large hashes sort after it.
 */
const DATABASES_END = String.fromCharCode(DATABASE_COUNT);

/** Returns the name of the map that holds databases 1 to 15, and the parts of all large hashes. */
export function otherMapOf(name: string): string {
  return `${name} databases`;
}

export class Databases {
  private readonly first: ClusterMap<Uint8Array, MapKey>;
  private readonly others: ClusterMap<Uint8Array, MapKey>;

  /** @param name The name of the map that holds database 0. */
  constructor(cluster: MapSource, name: string) {
    this.first = resuming(cluster.map(name, { codec: bytes, keyType: 'any' }));
    this.others = resuming(cluster.map(otherMapOf(name), { codec: bytes, keyType: 'any' }));
  }

  /** Returns the map and the map key for a Redis key, or for a part of a large hash. */
  itemOf(name: string): ItemOf<Uint8Array, MapKey> {
    if (name === EMPTY_NAME) return [this.first, EMPTY_KEY];
    const isFirst = databaseOf(name) === 0;
    const key = isFirst ? name.slice(1) : name;
    // An ASCII key is passed as a string, which saves converting it to bytes.
    return [isFirst ? this.first : this.others, ASCII.test(key) ? key : Buffer.from(key, 'latin1')];
  }

  async get(name: string, options?: ReadOptions): Promise<StoredValue | undefined> {
    const [map, key] = this.itemOf(name);
    const { value, expiresMs } = await map.entry(key, options);
    return value === undefined ? undefined : decodeValue(value, expiresMs);
  }

  /** Reads keys of one database as of one moment. The values may lack their expiry times. */
  async getMany(names: readonly string[]): Promise<(StoredValue | undefined)[]> {
    const items = names.map((name) => this.itemOf(name));
    const values = await items[0]![0].getMany(items.map(([, key]) => key));
    return values.map((value) => value && decodeValue(value, null));
  }

  async versionOf(name: string, options?: ReadOptions): Promise<string> {
    const [map, key] = this.itemOf(name);
    return (await map.entry(key, options)).version;
  }

  async set(name: string, value: StoredValue): Promise<void> {
    const [map, key] = this.itemOf(name);
    await map.set(key, encodeValue(value), { expiresMs: expiresMsOf(value) });
  }

  async delete(name: string): Promise<void> {
    const [map, key] = this.itemOf(name);
    await map.delete(key);
  }

  /**
   * Deletes all keys of one database, or of all databases. Keys that are written concurrently may
   * survive.
   */
  async clear(database?: number): Promise<void> {
    if (database === undefined || database === 0) await this.first.clear();
    if (database === 0) return;
    await this.others.clear(
      database === undefined
        ? { lt: DATABASES_END }
        : { prefix: keyName(database, Buffer.alloc(0)) },
    );
  }

  /** Lists the keys of a database in map order. */
  async *keys(database: number, bounds: KeyBounds): AsyncGenerator<Buffer> {
    const map = database === 0 ? this.first : this.others;
    const { limit = Number.POSITIVE_INFINITY } = bounds;
    let count = 0;
    for await (const key of map.keys(listOptionsOf(database, bounds))) {
      if (!isWithin(key, bounds)) continue;
      if (count++ === limit) return;
      yield keyIn(nameOf(key, database));
    }
  }

  /**
   * Lists item names and values in map order.
   * @param database The database, or `undefined` for all databases except 0.
   */
  async *entries(
    database: number | undefined,
    bounds: KeyBounds = {},
  ): AsyncGenerator<[string, StoredValue]> {
    const map = database === 0 ? this.first : this.others;
    const { limit = Number.POSITIVE_INFINITY } = bounds;
    let count = 0;
    for await (const { key, value, expiresMs } of map.items(listOptionsOf(database, bounds))) {
      if (!isWithin(key, bounds)) continue;
      if (count++ === limit) return;
      yield [nameOf(key, database), decodeValue(value, expiresMs)];
    }
  }

  /**
   * Returns the number of keys in a database. Counting in the map is faster than listing the keys.
   */
  count(database: number): Promise<number> {
    if (database === 0) return this.first.count();
    return this.others.count({ prefix: keyName(database, Buffer.alloc(0)) });
  }

  async inUse(copy?: ReadOptions['copy']): Promise<number[]> {
    const found: number[] = [];
    for await (const _ of this.first.keys({ limit: 1, copy })) found.push(0);
    for (let next = 1; next < DATABASE_COUNT; next++) {
      const options = { gte: String.fromCharCode(next), lt: DATABASES_END, limit: 1, copy };
      let database = DATABASE_COUNT;
      for await (const key of this.others.keys(options)) database = databaseOf(nameOf(key, next));
      if (database < DATABASE_COUNT) found.push(database);
      next = database;
    }
    return found;
  }

  async *hashIds(): AsyncGenerator<string> {
    for await (const key of this.others.keys({ prefix: BACK_REFERENCE })) {
      yield nameOf(key, undefined).slice(BACK_REFERENCE.length);
    }
  }
}

function listOptionsOf(database: number | undefined, bounds: KeyBounds): ItemListOptions {
  const { gt, prefix, limit, copy } = bounds;
  // The limit is raised by one, because the listing may include the stand-in for the empty Redis
  // key, which is then filtered out.
  const countMax = limit === undefined ? undefined : limit + 1;
  if (database === undefined) return { lt: DATABASES_END, limit: countMax, copy };
  if (database === 0) {
    const after = gt?.length === 0 ? EMPTY_KEY : gt;
    return { gt: after, prefix: prefix?.length ? prefix : '', limit: countMax, copy };
  }
  const within = (key: Buffer) => Buffer.from(keyName(database, key), 'latin1');
  return {
    gt: gt === undefined ? undefined : within(gt),
    prefix: within(prefix ?? Buffer.alloc(0)),
    limit: countMax,
    copy,
  };
}

/**
 * True unless the map key is the stand-in for the empty Redis key and a prefix is given. The
 * stand-in could match the prefix, although the empty key does not.
 */
function isWithin(key: MapKey, { prefix }: KeyBounds): boolean {
  return !Array.isArray(key) || !prefix?.length;
}

function nameOf(key: MapKey, database: number | undefined): string {
  if (Array.isArray(key)) return EMPTY_NAME;
  const bytesOfKey = Buffer.from(typeof key === 'number' ? bytesOfNumberKey(key) : (key as Key));
  return database === 0 ? keyName(0, bytesOfKey) : bytesOfKey.toString('latin1');
}
