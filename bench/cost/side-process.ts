/**
 * One process of a side. It opens the side's store in its temporary directory, prepares the
 * workload, and then responds to each command from the trial. Its argument is a
 * {@link ProcessSetup} as JSON. Any error, including a wrong result, ends the process.
 */
import os from 'node:os';
import path from 'node:path';
import type { MetricName } from '../harness/measurement.ts';
import { importJobs, importPackage } from '../harness/package.ts';
import { readCpuMicros, readSetup, serveCommands } from '../stages/child.ts';
import { generateLoad, type Load } from '../stages/load.ts';
import type { Checkout } from '../stages/sides.ts';
import type { Parameters } from './cases.ts';
import { openFloor } from './floor/floor.ts';
import { totalWakeups } from './wakes.ts';
import { workloads } from './workloads/catalog.ts';
import { openSqliteTable } from './workloads/sqlite-table.ts';
import type { Driver, Workload } from './workloads/workload.ts';

export type Store =
  | { readonly kind: 'sqlite' }
  | { readonly kind: 'floor' }
  | { readonly kind: 'ringlet'; readonly checkout: Checkout; readonly options: object };

export interface ProcessSetup extends Parameters {
  readonly store: Store;
  readonly isFirst: boolean;
}

/** The number of steps of each kind, such as fsyncs, since a process started. */
export type Steps = Partial<Record<MetricName, number>>;

interface OpenStore {
  readonly driver: Driver;
  /** Returns the steps that can be counted for this kind of store. */
  countSteps?(): Promise<Steps>;
  close?(): unknown;
}

/** SQLite's locking is not fair, so one process can wait for a whole turn of the others. */
const BUSY_TIMEOUT_MS = 600_000;

const setup = readSetup<ProcessSetup>();
const workload: Workload = workloads[setup.workload];
const { driver, countSteps, close } = await open(setup.store);

async function open(store: Store): Promise<OpenStore> {
  if (store.kind === 'ringlet') return openRinglet(store.checkout, store.options);
  if (store.kind === 'floor') {
    const floor = await openFloor(setup, setup.isFirst);
    return { driver: await workload.floor(floor, setup), countSteps: countCalls };
  }
  const table = openSqliteTable(setup.durability === 'full' ? 'FULL' : 'NORMAL');
  table.db.pragma(`busy_timeout = ${BUSY_TIMEOUT_MS}`);
  return { driver: await workload.sqlite(table, setup), close: () => table.db.close() };
}

async function openRinglet({ directory, isBuilt }: Checkout, options: object): Promise<OpenStore> {
  const library = await importPackage(isBuilt, directory);
  const jobs = await importJobs(isBuilt, directory);
  const cluster = await library.Cluster.open({
    // The timeouts are long, so that a busy machine makes a trial slow instead of making it fail.
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
    durability: setup.durability,
    ...options,
    dataDir: path.join(os.tmpdir(), 'data'),
    shared: setup.processes > 1,
  });
  const countSteps = async () => {
    // Every process reports the same threads, so only the first one counts their work.
    const threads = setup.isFirst ? await cluster.stats() : [];
    const sumOf = (name: 'turnCount' | 'messageCount') =>
      threads.reduce((sum, thread) => sum + thread[name], 0);
    const calls = await countCalls();
    return { nodeTurns: sumOf('turnCount'), nodeMessages: sumOf('messageCount'), ...calls };
  };
  const driver = await workload.ringlet({ cluster, library, jobs }, setup);
  return { driver, countSteps, close: () => cluster.close() };
}

/** The module that counts calls is imported on demand, because it slows down the counted calls. */
async function countCalls(): Promise<Steps> {
  return (await import('./call-counts.ts')).readCallCounts();
}

const commands = {
  run: (load: Load) => generateLoad(load, driver.perform!),
  port: () => driver.port!,
  cpu: readCpuMicros,
  steps: async (): Promise<Steps> => ({ ...(await countSteps?.()), threadWakes: totalWakeups() }),
  stop: () => driver.stop?.(),
  verify: () => driver.verify?.(),
  close: async () => void (await close?.()),
};
export type CostCommands = typeof commands;

serveCommands(commands);
