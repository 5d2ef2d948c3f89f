/**
 * A crash recovery test. Each round sends SIGKILL to a process (`kills-child.ts`) while it performs
 * all kinds of writes. The round then reads all items, repairs all replicas, and reads all items
 * again.
 *
 * Both reads must agree, because nothing was written between them. The two items of a transaction
 * must be equal, and each global index must match its table.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocumentClient, paginateScan } from '@aws-sdk/lib-dynamodb';
import { Redis } from 'ioredis';
import type { Prng } from '../../../lib/core/base/prng.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { Cluster } from '../../../lib/index.ts';
import { serve } from '../../../lib/serve/serve.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';

/** The number of keys that all rounds share, and also the number of new keys in each round. */
export const KEY_COUNT = 200;
export const TABLE = 'orders';
/** The table attributes that each have a global index. */
export const INDEXED = ['status', 'city'] as const;

/** The cluster options of both the killed process and the checker. */
export const killedOptions = {
  nodes: 3,
  threads: 1,
  requestTimeoutMs: 60_000,
  controlTimeoutMs: 300_000,
} satisfies ClusterOptions;

/** The maximum time between a process's first write and its kill. */
const LIFE_MS_MAX = 400;
/** The time within which the indexes must catch up with their table. */
const INDEX_MS_MAX = 60_000;

const childFile = fileURLToPath(new URL('./workload.ts', import.meta.url));

/** The values that were read, by item name. */
type Answers = ReadonlyMap<string, string | null>;

/** Runs one round and returns the problems that it found. */
export async function killOnce(dataDir: string, round: number, random: Prng): Promise<string[]> {
  const child = spawn(process.execPath, ['--no-warnings', childFile, dataDir, String(round)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exit = once(child, 'exit');
  await Promise.race([once(child.stdout, 'data'), exit]);
  await setTimeout(random.int(LIFE_MS_MAX));
  child.kill('SIGKILL');
  const [, signal] = await exit;
  if (signal !== 'SIGKILL') throw new Error('the process ended by itself');
  await using cluster = await Cluster.open({ dataDir, ...killedOptions });
  const keys = Array.from({ length: KEY_COUNT }, (_, index) => [`k${index}`, `${round}.${index}`]);
  const served = await serve(cluster, { port: 0 });
  const client = new DynamoDBClient(settingsOf(served.url));
  const redis = new Redis(served.redisUrl);
  try {
    const read = () => readAll(cluster, redis, keys.flat());
    const first = await read();
    const tables = await readTables(client);
    await cluster.repair();
    return [
      ...differences(first, await read()),
      ...halfTransactions(first),
      ...differences(tables.items, (await readTables(client)).items),
    ];
  } finally {
    redis.disconnect();
    client.destroy();
    await served.close();
  }
}

async function readAll(cluster: Cluster, redis: Redis, keys: readonly string[]): Promise<Answers> {
  const answers = new Map<string, string | null>();
  const map = cluster.map<string>('items');
  const pairs = cluster.map<string>('pairs');
  // A scan must return the same values as single-key reads.
  const listed = new Map<string, string>();
  for await (const [key, value] of map.entries()) listed.set(String(key), value);
  const readKey = async (key: string) => {
    const value = (await map.get(key)) ?? null;
    answers.set(`items ${key}`, value);
    answers.set(`listed ${key}`, listed.get(key) ?? null);
    if ((listed.get(key) ?? null) !== value) answers.set(`items ${key}`, `${value}, not as listed`);
    for (const side of ['a', 'b']) {
      answers.set(`pairs ${side} ${key}`, (await pairs.get(`${side} ${key}`)) ?? null);
    }
    answers.set(`redis ${key}`, await redis.get(key));
  };
  await Promise.all(keys.map(readKey));
  return answers;
}

function halfTransactions(answers: Answers): string[] {
  return [...answers].flatMap(([name, value]) => {
    const other = answers.get(name.replace('pairs a', 'pairs b'));
    return other === value ? [] : [`half of a transaction: ${name} is ${value}, not ${other}`];
  });
}

function differences(before: Answers, after: Answers): string[] {
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((name) => {
    const [was, is] = [before.get(name) ?? null, after.get(name) ?? null];
    return was === is ? [] : [`${name} was ${was}, and is ${is}`];
  });
}

/**
 * Reads the items of the table.
 * @throws if an index does not converge to the table
 */
async function readTables(client: DynamoDBClient): Promise<{ items: Answers }> {
  const documents = DynamoDBDocumentClient.from(client);
  const list = async (IndexName?: string): Promise<Answers> => {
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
        items.set(items.has(name) ? `${name}, once more` : name, text);
      }
    }
    return items;
  };
  const items = await list();
  const endMs = performance.now() + INDEX_MS_MAX;
  for (const name of INDEXED) {
    for (let found = await list(name); !isDeepStrictEqual(found, items); found = await list(name)) {
      if (performance.now() < endMs) continue;
      throw new Error(`index ${name}: ${differences(items, found).slice(0, 5).join('; ')}`);
    }
  }
  return { items };
}
