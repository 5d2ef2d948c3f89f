/**
 * The archive of release 0.11.0, whose indexes omit the items in which a path leads through an array, and whose
 * cursors are not encrypted. It has a data directory, a backup, an export, the items of a table, and saved cursors.
 *
 * `npx node test/helpers/store/release-archive.ts DIR` created it, with that release installed in DIR.
 */
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import { type DynamoDBClient, PutItemCommand, ScanCommand } from '@aws-sdk/client-dynamodb';
import type { MapStore } from '../../../lib/index.ts';
import { listOf } from '../runner/list-of.ts';
import { clientOf, startOwnServer, storeOn, type TableServer } from '../table/table-servers.ts';
import { unpackArchive } from './store-archive.ts';

const NAME = 'release-0.11.0';

/** The number of orders in the directory, and in the table. Every tenth one has the SKU `s0`. */
export const ORDER_COUNT = 1500;
export const TABLE_ORDER_COUNT = 20;

export const orderIndexes = { bySku: 'lines.sku', byStatus: 'status' } as const;
const byEmail = { fields: 'emails.address', unique: true } as const;

/** The queries of the saved cursors, each of which follows the second order. */
export const savedQueries = [{}, { reverse: true }, { index: 'byStatus', equals: 'open' }] as const;

export interface ReleaseArchive {
  readonly dataDir: string;
  readonly backup: string;
  readonly exported: string[];
  readonly cursors: string[];
  /** Creates a table with the archived items. */
  createTable(server: TableServer, table: string): Promise<void>;
}

export function unpackRelease(folder: string): ReleaseArchive {
  unpackArchive(NAME, folder);
  const read = (name: string): string => fs.readFileSync(path.join(folder, name), 'utf8');
  const fromText = (name: string, value: unknown): unknown =>
    name === 'B' ? Buffer.from(value as string, 'base64') : value;
  return {
    dataDir: path.join(folder, 'data'),
    backup: path.join(folder, 'backup'),
    exported: read('export.jsonl').split('\n'),
    cursors: JSON.parse(read('cursors.json')),
    async createTable(server, TableName) {
      await (await storeOn(server, TableName)).close();
      const client = clientOf(server.url);
      for (const Item of JSON.parse(read('table.json'), fromText))
        await client.send(new PutItemCommand({ TableName, Item }));
    },
  };
}

async function fill(store: MapStore, orderCount: number): Promise<void> {
  const orders = store.map('orders', { indexes: orderIndexes });
  // The second write of this order leaves a tombstone in place of its entry.
  await orders.set('o0000', { status: 'open', lines: { sku: 's0' } });
  await orders.setMany(
    Array.from({ length: orderCount }, (_, at) => [
      `o${String(at).padStart(4, '0')}`,
      { status: 'open', lines: [{ sku: `s${at % 10}` }, { sku: 'bag' }] },
    ]),
  );
  const withEmail = (address: unknown) => ({ emails: [{ address }] });
  const users = store.map('users', { indexes: { byEmail } });
  await users.set('ann', withEmail('ann@example.com'));
  await users.set('bob', { emails: { address: 'bob@example.com' } });
  const twins = store.map('twins', { indexes: { byEmail } });
  for (const name of ['ann', 'bob']) await twins.set(name, withEmail('same@example.com'));
  await store.map('odd', { indexes: { byEmail: byEmail.fields } }).set('ann', withEmail({}));
  // This unique index has failed in that release already.
  const failed = store.map('failed');
  for (const name of ['ann', 'bob']) await failed.set(name, { emails: { address: 'a' } });
  await failed.set('eve', withEmail('a'));
  await store
    .map('failed', { indexes: { byEmail } })
    .count({ index: 'byEmail' })
    .catch(() => {});
}

async function dumpTable(client: DynamoDBClient, TableName: string): Promise<string> {
  const { Items } = await client.send(new ScanCommand({ TableName, ConsistentRead: true }));
  return JSON.stringify(Items, function (this: Record<string, Uint8Array>, name, value) {
    return name === 'B' ? Buffer.from(this.B!).toString('base64') : value;
  });
}

async function packRelease(installed: string): Promise<void> {
  const load = createRequire(path.resolve(installed, 'any.js'));
  const { Cluster } = load('ringlet') as typeof import('../../../lib/index.ts');
  const { openTable } = load(
    'ringlet/dynamodb',
  ) as typeof import('../../../lib/dynamodb/maps/table-store.ts');
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-archive-'));
  const write = (name: string, text: string) => fs.writeFileSync(path.join(folder, name), text);

  const cluster = await Cluster.open({
    dataDir: path.join(folder, 'data'),
    nodes: 1,
    partitions: 8,
  });
  await fill(cluster, ORDER_COUNT);
  const orders = cluster.map('orders');
  const pages = await Promise.all(savedQueries.map((query) => orders.page({ ...query, limit: 2 })));
  write('cursors.json', JSON.stringify(pages.map(({ cursor }) => cursor)));
  write('export.jsonl', (await listOf(cluster.export())).join('\n'));
  await cluster.backup(path.join(folder, 'backup'));
  // The shutdown saves this range as verified.
  await orders.count({ index: 'bySku' });
  await cluster.close();

  await using server = await startOwnServer();
  const client = clientOf(server.url);
  await using store = await openTable({ client, table: 'old', create: true, indexDelayMs: 100 });
  await fill(store, TABLE_ORDER_COUNT);
  write('table.json', await dumpTable(client, 'old'));

  const files = fs
    .readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((name) => fs.statSync(path.join(folder, name)).isFile())
    .map((name) => [name, fs.readFileSync(path.join(folder, name), 'latin1')]);
  fs.rmSync(folder, { recursive: true });
  const target = path.join(import.meta.dirname, `../../data/${NAME}.json.br`);
  fs.writeFileSync(target, brotliCompressSync(JSON.stringify(Object.fromEntries(files))), {
    flag: 'wx',
  });
}

if (import.meta.main) void packRelease(process.argv[2]!);
