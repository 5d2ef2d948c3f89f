/**
 * Opens the data directory of a killed process, reads all items, repairs all replicas, and reads
 * all items again.
 *
 * Both reads must agree, because nothing was written between them. The two items of a transaction
 * must be equal, and each global index must match its table. No document may be older than its last
 * acknowledged version, and the counts of a map's index must match its items.
 */
import { isDeepStrictEqual } from 'node:util';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocumentClient, paginateScan } from '@aws-sdk/lib-dynamodb';
import { Redis } from 'ioredis';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { serve } from '../../../lib/emulators/serve.ts';
import { Cluster, type ClusterMap } from '../../../lib/index.ts';
import { NetClock } from '../../helpers/runner/net-clock.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

/** The number of keys that all rounds share, and also the number of new keys in each round. */
export const KEY_COUNT = 200;
export const TABLE = 'orders';
/** The table attributes that each have a global index. */
export const INDEXED = ['status', 'city'] as const;

export const TAG_COUNT = 4;

export function openTagged(cluster: Cluster): ClusterMap<{ tags: number[] }> {
  return cluster.map<{ tags: number[] }>('tagged', { indexes: { byTag: 'tags' } });
}

export interface VersionedDocument {
  readonly version: number;
  readonly text: string;
}

/** The time within which the indexes must catch up with their table. */
const INDEX_MS_MAX = 60_000;

/** The values that were read, by item name. */
type Values = ReadonlyMap<string, string | null>;

/** Returns the problems found after a round. */
export async function checkRecovery(
  options: ClusterOptions,
  round: number,
  versions: ReadonlyMap<string, number>,
): Promise<string[]> {
  await using cluster = await Cluster.open(options);
  const keys = Array.from({ length: KEY_COUNT }, (_, index) => [`k${index}`, `${round}.${index}`]);
  const served = await serve(cluster, { port: 0 });
  const client = new DynamoDBClient(settingsOf(served.url));
  const redis = new Redis(served.redisUrl);
  try {
    const read = () => readAll(cluster, redis, keys.flat());
    // An early count removes stale entries, so it covers only one tag.
    const wrongCounts = await findWrongCounts(cluster, 1);
    const first = await read();
    const tables = await readTables(client);
    const losses = await findLostWrites(cluster, versions);
    await cluster.repair();
    const changes = [
      ...differences(first, await read()),
      ...differences(tables.items, (await readTables(client)).items),
    ];
    return [
      ...losses,
      ...wrongCounts,
      ...(await findWrongCounts(cluster, TAG_COUNT)),
      ...changes.map((change) => `an item changed without a write: ${change}`),
      ...mismatches(first, 'pairs a', 'pairs b', 'a transaction was applied partially'),
      ...mismatches(first, 'items', 'listed', 'a scan differs from a read'),
    ];
  } finally {
    redis.disconnect();
    client.destroy();
    await served.close();
  }
}

async function findLostWrites(
  cluster: Cluster,
  versions: ReadonlyMap<string, number>,
): Promise<string[]> {
  const documents = await cluster.map<VersionedDocument>('documents').getMany([...versions.keys()]);
  return [...versions].flatMap(([key, version], index) => {
    const found = documents[index]?.version ?? 0;
    if (found >= version) return [];
    return `an acknowledged write is lost: document ${key} has version ${found}, not ${version}`;
  });
}

async function findWrongCounts(cluster: Cluster, tagCount: number): Promise<string[]> {
  const tagged = openTagged(cluster);
  const values: number[][] = [];
  for await (const { tags } of tagged.values()) values.push(tags);
  const problems: string[] = [];
  for (let tag = 0; tag < tagCount; tag++) {
    const count = await tagged.count({ index: 'byTag', equals: tag });
    const { length } = values.filter((tags) => tags.includes(tag));
    if (count !== length)
      problems.push(`the index counts ${count} items with tag ${tag}, not ${length}`);
  }
  return problems;
}

async function readAll(cluster: Cluster, redis: Redis, keys: readonly string[]): Promise<Values> {
  const values = new Map<string, string | null>();
  const map = cluster.map<string>('items');
  const pairs = cluster.map<string>('pairs');
  // A scan must return the same values as single-key reads.
  const listed = new Map<string, string>();
  for await (const [key, value] of map.entries()) listed.set(String(key), value);
  const readKey = async (key: string) => {
    const value = (await map.get(key)) ?? null;
    values.set(`items ${key}`, value);
    values.set(`listed ${key}`, listed.get(key) ?? null);
    for (const side of ['a', 'b']) {
      values.set(`pairs ${side} ${key}`, (await pairs.get(`${side} ${key}`)) ?? null);
    }
    values.set(`redis ${key}`, await redis.get(key));
  };
  await Promise.all(keys.map(readKey));
  return values;
}

/** Compares the values whose names differ only in these two prefixes. */
function mismatches(
  values: Values,
  prefix: string,
  otherPrefix: string,
  problem: string,
): string[] {
  return [...values].flatMap(([name, value]) => {
    const other = values.get(name.replace(prefix, otherPrefix));
    return other === value ? [] : [`${problem}: ${name} is ${value}, not ${other}`];
  });
}

function differences(before: Values, after: Values): string[] {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((name) => {
    const [was, is] = [before.get(name) ?? null, after.get(name) ?? null];
    return was === is ? [] : [`${name} is ${is}, expected ${was}`];
  });
}

/**
 * Reads the items of the table.
 * @throws if an index does not converge to the table
 */
async function readTables(client: DynamoDBClient): Promise<{ items: Values }> {
  const documents = DynamoDBDocumentClient.from(client);
  const list = async (IndexName?: string): Promise<Values> => {
    const items = new Map<string, string>();
    // The table needs a consistent read, because any one replica may have missed the killed
    // process's last writes.
    const request = { TableName: TABLE, IndexName, ConsistentRead: IndexName === undefined };
    for await (const page of paginateScan({ client: documents }, request)) {
      for (const item of page.Items ?? []) {
        const name = `table ${item.id}`;
        // A duplicate gets its own name, so that an index that lists an item twice differs from its
        // table.
        const text = JSON.stringify(Object.entries(item).sort());
        items.set(items.has(name) ? `${name} (duplicate)` : name, text);
      }
    }
    return items;
  };
  const items = await list();
  using clock = new NetClock();
  const isOver = clock.deadline(INDEX_MS_MAX);
  for (const name of INDEXED) {
    for (let found = await list(name); !isDeepStrictEqual(found, items); found = await list(name)) {
      if (!isOver()) continue;
      throw new Error(
        `the index ${name} differs from its table: ${differences(items, found).slice(0, 5).join('; ')}`,
      );
    }
  }
  return { items };
}
