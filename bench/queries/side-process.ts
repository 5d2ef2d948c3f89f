/** A process of the query benchmark. It opens one store and runs the commands of its parent. */
import { hash } from 'node:crypto';
import path from 'node:path';
import Database from 'better-sqlite3';
import { bucketStore, mapStore } from '../../lib/benchmarking/targets/store.ts';
import type { Cluster } from '../../lib/index.ts';
import { importPackage } from '../harness/package.ts';
import { readCpuMicros, readSetup, serveCommands } from '../stages/child.ts';
import {
  type BulkRowName,
  isYcsbRow,
  type RowName,
  type SideSetup,
  type YcsbRowName,
} from './catalog.ts';
import { Orders, type OrderTable } from './orders.ts';
import { ringletTable, sqliteTable } from './tables.ts';
import { Ycsb } from './ycsb.ts';

/** The work of one turn: `passes` times the same `calls` queries, whose arguments depend on `seed`. */
export interface Series {
  readonly row: RowName;
  readonly calls: number;
  readonly passes: number;
  readonly seed: number;
}

export interface RunResult {
  readonly cpuMicros: number;
  readonly elapsedMs: number;
  /** The hash of all query results. */
  readonly checksum: string;
}

export interface BulkResult extends Omit<RunResult, 'checksum'> {
  readonly messages: number;
}

interface Store {
  readonly table: OrderTable;
  readonly cluster?: Cluster;
  readonly ycsb?: Readonly<Record<YcsbRowName, Ycsb>>;
  close(): unknown;
}

const { checkout, variant, dataDir, records, options } = readSetup<SideSetup>();
const library = checkout && (await importPackage(checkout.isBuilt, checkout.directory));
const opening = { startMs: performance.now(), startMicros: readCpuMicros() };
const { table, cluster, ycsb, close } =
  library === null ? openSqlite() : await openRinglet(library);
const orders = new Orders(table, records);

function openSqlite(): Store {
  const database = new Database(path.join(dataDir, 'orders.db'));
  return { table: sqliteTable(database), close: () => database.close() };
}

async function openRinglet(library: Awaited<ReturnType<typeof importPackage>>): Promise<Store> {
  const cluster = await library.Cluster.open({
    // The timeouts are long, so that a busy machine makes a run slow instead of making it fail.
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
    // A side is idle between its turns, and must not flush its write buffers then.
    ...(variant === 'buffered' &&
      (await flushesWhenIdle(library)) && { background: { idleMs: 3_600_000 } }),
    ...options,
    dataDir,
    shared: variant === 'remote',
  });
  const map = mapStore(cluster.map<Uint8Array>('ycsb-map', { codec: library.bytes }));
  const bucket = bucketStore(cluster.bucket<Uint8Array>('ycsb-bucket', { lastWriterWins: true }));
  const size = Math.ceil(records / 10);
  const ycsb = {
    'ycsb-b-map': new Ycsb('workloadb', map, size),
    'ycsb-e-map': new Ycsb('workloade', map, size),
    'ycsb-e-bucket': new Ycsb('workloade', bucket, size),
  };
  return { table: ringletTable(cluster), cluster, ycsb, close: () => cluster.close() };
}

/** Older checkouts have no idle cleanup, and reject its option. */
async function flushesWhenIdle(library: { readonly Cluster: typeof Cluster }): Promise<boolean> {
  await using probe = await library.Cluster.open({ durability: 'memory' });
  return 'idleMs' in probe.config.background;
}

async function run({ row, calls, passes, seed }: Series): Promise<RunResult> {
  const results: unknown[] = [];
  const startMs = performance.now();
  const startMicros = readCpuMicros();
  for (let pass = 0; pass < passes; pass++) {
    orders.reseed(seed);
    if (isYcsbRow(row)) await ycsb![row].run(calls);
    else for (let call = 0; call < calls; call++) results.push(await orders.query(row));
  }
  return {
    cpuMicros: readCpuMicros() - startMicros,
    elapsedMs: performance.now() - startMs,
    checksum: hash('sha256', JSON.stringify(results)),
  };
}

async function countMessages(): Promise<number> {
  return ((await cluster?.stats()) ?? []).reduce((sum, thread) => sum + thread.messageCount, 0);
}

/** Runs a bulk row and closes the store. The result includes the cost of opening it. */
async function runBulk(row: BulkRowName): Promise<BulkResult> {
  await (row === 'load' ? orders.load() : orders.updateAll());
  const messages = await countMessages();
  await close();
  const cpuMicros = readCpuMicros() - opening.startMicros;
  return { cpuMicros, elapsedMs: performance.now() - opening.startMs, messages };
}

const commands = {
  run,
  bulk: runBulk,
  async load() {
    await ycsb?.['ycsb-e-map'].load();
    await ycsb?.['ycsb-e-bucket'].load();
    await orders.load();
  },
  churn: () => orders.churn(),
  change: () => orders.change(),
  kill: () => cluster!.node(cluster!.nodeIds.at(-1)!).kill(),
  cpu: readCpuMicros,
  messages: countMessages,
  close: async () => void (await close()),
};
export type QueryCommands = typeof commands;

serveCommands(commands);
