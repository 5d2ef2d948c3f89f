/**
 * The request handler of the benchmark's web shop, on either Ringlet maps or SQLite. Each request
 * performs two reads and three writes as separate operations.
 */
import os from 'node:os';
import path from 'node:path';
import { importPackage } from '../macro/package.ts';
import { openSqliteTable } from '../macro/sqlite-table.ts';

export interface ShopSetup {
  readonly store: 'cluster' | 'SQLite';
  readonly durability: 'full' | 'normal';
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
  readonly isShared: boolean;
}

interface Session {
  readonly visits: number;
  readonly seenMs: number;
}

/** A key-value collection, backed by a Ringlet map or by a key prefix in the SQLite table. */
interface Values<T> {
  get(key: string): T | undefined | Promise<T | undefined>;
  set(key: string, value: T): unknown;
  update(key: string, change: (value: T | undefined) => T): T | Promise<T>;
}

interface Store {
  values<T>(name: string, ttlMs?: number): Values<T>;
  close(): unknown;
}

export interface Shop {
  /** Adds a product to a visitor's cart and returns the response body. */
  visit(visitor: string, product: string): Promise<string>;
  close(): unknown;
}

const HOUR_MS = 3_600_000;
const LINE_COUNT_MAX = 5;

export async function openShop(setup: ShopSetup): Promise<Shop> {
  const store = setup.store === 'SQLite' ? openSqlite(setup) : await openCluster(setup);
  const sessions = store.values<Session>('sessions', HOUR_MS);
  const limits = store.values<number>('limits', HOUR_MS);
  const prices = store.values<number>('prices');
  const carts = store.values<string[]>('carts');
  for (let product = 0; product < 10; product++) await prices.set(String(product), 100 + product);
  const visit = async (visitor: string, product: string) => {
    const count = await limits.update(visitor, (before = 0) => before + 1);
    const session = await sessions.get(visitor);
    const price = await prices.get(product);
    const cart = await carts.update(visitor, (lines = []) =>
      [...lines, `${product} for ${price}`].slice(-LINE_COUNT_MAX),
    );
    await sessions.set(visitor, { visits: (session?.visits ?? 0) + 1, seenMs: Date.now() });
    return JSON.stringify({ count, cart });
  };
  return { visit, close: () => store.close() };
}

async function openCluster({ durability, isBuilt, isShared }: ShopSetup): Promise<Store> {
  const { Cluster } = await importPackage(isBuilt);
  const dataDir = path.join(os.tmpdir(), 'shop');
  const cluster = await Cluster.open({ dataDir, durability, shared: isShared });
  return { values: (name, ttlMs) => cluster.map(name, { ttlMs }), close: () => cluster.close() };
}

/** Opens the SQLite store. It ignores TTLs, so it does slightly less work than the cluster. */
function openSqlite({ durability }: ShopSetup): Store {
  const { db, select, upsert } = openSqliteTable(durability === 'full' ? 'FULL' : 'NORMAL');
  const values = <T>(name: string): Values<T> => {
    const get = (key: string): T | undefined => {
      const text = select.get(`${name} ${key}`) as string | undefined;
      return text === undefined ? undefined : JSON.parse(text);
    };
    const set = (key: string, value: T) => upsert.run(`${name} ${key}`, JSON.stringify(value));
    const update = db.transaction((key: string, change: (value: T | undefined) => T) => {
      const value = change(get(key));
      set(key, value);
      return value;
    });
    return { get, set, update: update.immediate };
  };
  return { values, close: () => db.close() };
}
