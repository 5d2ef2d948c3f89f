/**
 * The `--maps` variant of the migration benchmark. It migrates ten maps from a data directory to a
 * DynamoDB table, and then to another data directory. This process keeps the source open and writes
 * to it during the first migration.
 */
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { formatItemKey } from '../../lib/core/base/json-form.ts';
import type { ItemKey } from '../../lib/core/base/key.ts';
import { inParallel } from '../../lib/core/base/parallel.ts';
import type { Prng } from '../../lib/core/base/prng.ts';
import { openTable } from '../../lib/embedding/dynamodb-maps/table-store.ts';
import { DIGEST_BYTES } from '../../lib/embedding/move/written-items.ts';
import { Cluster, type MapStore } from '../../lib/index.ts';
import type { KilledMoves, Trip } from './killed-moves.ts';

const MAP_COUNT = 10;
const TABLE = 'maps';
const DAY_MS = 86_400_000;

interface MapsTrip {
  /** The URL of a DynamoDB-compatible server. */
  readonly url: string;
  readonly folder: string;
  readonly itemCount: number;
  /** The writes per second to the source during the first migration. */
  readonly rate: number;
  readonly random: Prng;
  readonly moves: KilledMoves;
}

export async function moveMapsAndBack(trip: MapsTrip): Promise<Trip> {
  const { url, folder, itemCount, moves } = trip;
  const [home, back] = [path.join(folder, 'home'), path.join(folder, 'back')];
  await using source = await Cluster.open({ dataDir: home, shared: true });
  await source.map('map 0', { indexes: { tag: 'tag' } }).indexNames();
  await inParallel(new Array(itemCount).keys(), 256, (index) => write(source, index, 0));
  const writing = new AbortController();
  const written = keepWriting(source, trip, writing.signal);
  const fractionDone = (file: string) => {
    const size = fs.statSync(`${file}.items`, { throwIfNoEntry: false })?.size ?? 0;
    return size / DIGEST_BYTES / itemCount;
  };
  const move = (from: string, to: string) =>
    moves.run(['--maps', '--from', from, '--to', to], fractionDone, () => writing.abort());
  const awaySeconds = await move(home, `${url}/${TABLE}`);
  const writeCount = await written;
  const backSeconds = await move(`${url}/${TABLE}`, back);
  const credentials = { accessKeyId: 'bench', secretAccessKey: 'bench' };
  const client = new DynamoDBClient({ endpoint: url, region: 'local', credentials });
  await using middle = await openTable({ client, table: TABLE });
  await using target = await Cluster.open({ dataDir: back });
  const sides = [await readAll(source), await readAll(middle), await readAll(target)] as const;
  return { sides, writeCount, awaySeconds, backSeconds };
}

/**
 * Returns the map and key of the item with this index. Every map gets string keys, binary keys and
 * grouped keys.
 */
function itemAt(store: MapStore, index: number) {
  const text = `item ${index}`;
  const keys: ItemKey[] = [text, Buffer.from(`\0\xff${text}`, 'latin1'), [`${index % 97}`, text]];
  return { map: store.map(`map ${index % MAP_COUNT}`), key: keys[index % keys.length]! };
}

async function write(store: MapStore, index: number, version: number): Promise<void> {
  const { map, key } = itemAt(store, index);
  const value = { version, tag: index % 7, text: 'x'.repeat(100) };
  await map.set(key, value, index % 11 === 0 ? { ttlMs: DAY_MS } : {});
}

/**
 * Updates, inserts and deletes random items until the signal is aborted, and returns the number of
 * writes.
 */
async function keepWriting(
  store: MapStore,
  { itemCount, rate, random }: MapsTrip,
  signal: AbortSignal,
): Promise<number> {
  let count = 0;
  for (; !signal.aborted; await setTimeout(1000 / rate)) {
    const index = random.int(Math.ceil(itemCount * 1.1));
    const { map, key } = itemAt(store, index);
    count++;
    await (random.int(5) > 0 ? write(store, index, count) : map.delete(key));
  }
  return count;
}

/**
 * Reads all items of all maps, with their expiry times and the number of items in their map's
 * index.
 */
async function readAll(store: MapStore): Promise<Map<string, object>> {
  const found = new Map<string, object>();
  for (const name of await store.maps()) {
    const map = store.map(name);
    const indexedCount = name === 'map 0' ? await map.count({ index: 'tag' }) : 0;
    for await (const { key, value, expiresMs } of map.items()) {
      found.set(`${name} ${formatItemKey(key)}`, { value, expiresMs, indexedCount });
    }
  }
  return found;
}
