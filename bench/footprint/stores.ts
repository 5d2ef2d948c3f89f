/** The stores of the footprint benchmark: a map of a cluster, and a table of plain SQLite. */
import path from 'node:path';
import type Sqlite from 'better-sqlite3';
import { runInWindow } from '../../lib/core/base/sliding-window.ts';
import { importPackage } from '../harness/package.ts';
import { IN_FLIGHT } from '../stages/load.ts';
import type { StepSetup } from './rows.ts';

export type Entry = readonly [key: string, value: Uint8Array];

export interface Store {
  /** SQLite and older checkouts have no memory budget. */
  readonly budgetBytes?: number | undefined;
  set(key: string, value: Uint8Array): unknown;
  /** Writes a stream of entries. Only a map has this method. */
  setMany?(entries: AsyncIterable<Entry>): Promise<void>;
  get(key: string): Promise<Uint8Array | undefined>;
  /** Commits the writes that are waiting for their batch to fill. */
  commit?(): void;
  close(): unknown;
}

export function openStore(setup: StepSetup): Promise<Store> {
  return setup.checkout === null ? openTable(setup) : openMap(setup);
}

async function openMap({ checkout, dataDir, options }: StepSetup): Promise<Store> {
  const { Cluster, bytes } = await importPackage(checkout!.isBuilt, checkout!.directory);
  const cluster = await Cluster.open({ requestTimeoutMs: 60_000, ...options, dataDir });
  const map = cluster.map('items', { codec: bytes });
  return {
    budgetBytes: cluster.config.limits.memoryBytesMax,
    set: (key, value) => map.set(key, value),
    // Checkouts without `updateMany` do not accept a stream either.
    setMany: (entries) =>
      typeof map.updateMany === 'function'
        ? map.setMany(entries)
        : runInWindow(entries, { countMax: IN_FLIGHT }, (entry) => map.set(...entry)),
    get: (key) => map.get(key),
    close: () => cluster.close(),
  };
}

async function openTable({ sqliteUrl, dataDir }: StepSetup): Promise<Store> {
  const Database: typeof Sqlite = (await import(sqliteUrl)).default;
  const database = new Database(path.join(dataDir, 'items.db'));
  database.pragma('journal_mode = WAL');
  database.pragma('synchronous = FULL');
  database.exec('CREATE TABLE IF NOT EXISTS item (key TEXT PRIMARY KEY, value BLOB)');
  const set = database.prepare(
    'INSERT INTO item VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value',
  );
  const get = database.prepare<string, Uint8Array>('SELECT value FROM item WHERE key = ?').pluck();
  const commit = (): void => {
    if (database.inTransaction) database.exec('COMMIT');
  };
  let writeCount = 0;
  return {
    set(key, value) {
      if (!database.inTransaction) database.exec('BEGIN');
      set.run(key, value);
      // As many writes share a commit as a cluster has in flight.
      if (++writeCount % IN_FLIGHT === 0) commit();
    },
    get: async (key) => get.get(key),
    commit,
    close: () => database.close(),
  };
}
