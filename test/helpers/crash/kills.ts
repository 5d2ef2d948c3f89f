/**
 * Rounds of SIGKILL: a process (`kills-child.ts`) is killed while it changes items in all ways there
 * are. Then all items are read, all copies are compared and repaired, and all items are read again.
 *
 * No answer may differ from the first one, since nobody has written. Both items of a transaction are
 * equal, and each global index has what its table has.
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
import { settingsOf } from '../serve/client-settings.ts';

/** Keys that are written in all rounds, and new ones of each round. */
export const KEY_COUNT = 200;
export const TABLE = 'orders';
/** The attributes of the table that have a global index each. */
export const INDEXED = ['status', 'city'] as const;

/** Options of the killed processes, and of those that check what is left. */
export const killedOptions = {
  nodes: 3,
  threads: 1,
  requestTimeoutMs: 60_000,
  controlTimeoutMs: 300_000,
} satisfies ClusterOptions;

/** A process lives so long after its first write. */
const LIFE_MS_MAX = 400;
/** Indexes follow their table within this time. */
const INDEX_MS_MAX = 60_000;

const childFile = fileURLToPath(new URL('./kills-child.ts', import.meta.url));

/** Values by the names of the items. */
type Answers = ReadonlyMap<string, string | null>;

/** @returns what is wrong after this round */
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
  // A listing must find the same as single reads.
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

/** The items of the table. @throws if an index does not get equal to it */
async function readTables(client: DynamoDBClient): Promise<{ items: Answers }> {
  const documents = DynamoDBDocumentClient.from(client);
  const list = async (IndexName?: string): Promise<Answers> => {
    const items = new Map<string, string>();
    // Any copy of the table may lack what the killed process was writing.
    const request = { TableName: TABLE, IndexName, ConsistentRead: IndexName === undefined };
    for await (const page of paginateScan({ client: documents }, request)) {
      for (const item of page.Items ?? []) {
        const name = `table ${item.id}`;
        // An index that has an item twice differs from its table.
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
