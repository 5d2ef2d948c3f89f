/**
 * Presents the internal maps of `ringlet serve` as the DynamoDB tables and Redis databases that its
 * clients see.
 */
import { bytes } from '../../../core/base/codecs.ts';
import { messageOf } from '../../../core/errors.ts';
import { Catalog } from '../../../emulators/dynamo/tables/catalog.ts';
import { otherMapOf } from '../../../emulators/redis/databases.ts';
import { Keyspace, type MapSource } from '../../../emulators/redis/keyspace.ts';
import { FIRST_BYTE_MAX } from '../../../emulators/redis/stored-value.ts';
import type { ServedStores } from './item-calls.ts';
import type { StoreName } from './item-view.ts';
import { openRedisStore } from './redis-store.ts';
import { invalidInput, type ReadMode, type Store } from './store.ts';
import { openTableStore } from './table-store.ts';

const REDIS = 'redis';
const REDIS_OTHERS = otherMapOf(REDIS);

/** The display name of Redis database 0. Other databases append their number to it. */
const DATABASE = 'Redis';

export function openServedStores(cluster: MapSource): ServedStores {
  const keyspace = new Keyspace(cluster, REDIS);

  /**
   * True if a map holds Redis data. The name is not enough, because an application may use it too.
   */
  async function isRedis(name: string, copy: ReadMode): Promise<boolean> {
    const map = cluster.map<Uint8Array>(name, { codec: bytes, keyType: 'any' });
    // The first byte of a value identifies Redis data, because Ringlet's Redis encoding starts with
    // a lower byte than any text value does.
    for await (const value of map.values({ limit: 1, copy })) return value[0]! <= FIRST_BYTE_MAX;
    return false;
  }

  return {
    async split(maps, copy) {
      const hasTables = maps.includes('dynamodb tables');
      const tables = hasTables ? await Catalog.of(cluster).names(undefined, undefined, copy) : [];
      const ofRedis: string[] = [];
      for (const name of [REDIS, REDIS_OTHERS]) {
        if (maps.includes(name) && (await isRedis(name, copy))) ofRedis.push(name);
      }
      const databases = ofRedis.length === 0 ? [] : await keyspace.databasesInUse(copy);
      const isOwn = (name: string) => name.startsWith('dynamodb ') || ofRedis.includes(name);
      return {
        served: [
          ...tables.map((name): StoreName => ({ kind: 'table', name })),
          ...databases.map(
            (index): StoreName => ({
              kind: 'redis',
              name: index === 0 ? DATABASE : `${DATABASE} ${index}`,
            }),
          ),
        ],
        maps: maps.filter((name) => !isOwn(name)),
      };
    },
    open: ({ kind, name }, copy) =>
      kind === 'table'
        ? explained(openTableStore(Catalog.of(cluster), name, copy))
        : openRedisStore(keyspace, Number(name.slice(DATABASE.length)), copy),
  };
}

/** Wraps a table's adapter so that errors of the DynamoDB service become Ringlet errors. */
function explained({ list, read, save, remove }: Store): Store {
  const explain = (error: unknown) => {
    // `instanceof` would miss a `DynamoError` from the server's bundle, which has its own copy of
    // the class.
    throw /Exception$/.test(Object(error).type) ? invalidInput(messageOf(error)) : error;
  };
  return {
    list: (...given) => list(...given).catch(explain),
    read: (...given) => read(...given).catch(explain),
    save: (...given) => save(...given).catch(explain),
    remove: (...given) => remove(...given).catch(explain),
  };
}
