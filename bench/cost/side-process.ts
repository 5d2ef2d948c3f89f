/**
 * One process of a side. It opens the side's store in its temporary directory, prepares the
 * workload, and then responds to each command from the trial. Its argument is a
 * {@link ProcessSetup} as JSON. Any error, including a wrong result, ends the process.
 */
import os from 'node:os';
import path from 'node:path';
import type { MetricName } from '../harness/measurement.ts';
import { importJobs, importPackage } from '../harness/package.ts';
import { generateLoad, type Load } from '../stages/load.ts';
import type { Parameters } from './cases.ts';
import { openFloor } from './floor/floor.ts';
import { totalWakeups } from './wakes.ts';
import { workloads } from './workloads/catalog.ts';
import { openSqliteTable } from './workloads/sqlite-table.ts';
import type { Driver, Workload } from './workloads/workload.ts';

interface Checkout {
  readonly kind: 'ringlet';
  /** The root directory of the checkout. */
  readonly directory: string;
  /** True to measure the built package, false for the sources. */
  readonly isBuilt: boolean;
}

export type Store = { readonly kind: 'sqlite' } | { readonly kind: 'floor' } | Checkout;

export interface ProcessSetup extends Parameters {
  readonly store: Store;
  readonly isFirst: boolean;
}

export type Command =
  | { readonly kind: 'run'; readonly load: Load }
  | { readonly kind: 'port' | 'cpu' | 'steps' | 'stop' | 'verify' | 'close' };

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

const setup: ProcessSetup = JSON.parse(process.argv[2]!);
const workload: Workload = workloads[setup.workload];
const { driver, countSteps, close } = await open(setup.store);

async function open(store: Store): Promise<OpenStore> {
  if (store.kind === 'ringlet') return openRinglet(store);
  if (store.kind === 'floor') {
    const floor = await openFloor(setup, setup.isFirst);
    return { driver: await workload.floor!(floor, setup), countSteps: countCalls };
  }
  const table = openSqliteTable(setup.durability === 'full' ? 'FULL' : 'NORMAL');
  table.db.pragma(`busy_timeout = ${BUSY_TIMEOUT_MS}`);
  return { driver: await workload.sqlite(table, setup), close: () => table.db.close() };
}

async function openRinglet({ directory, isBuilt }: Checkout): Promise<OpenStore> {
  const library = await importPackage(isBuilt, directory);
  const jobs = await importJobs(isBuilt, directory);
  const cluster = await library.Cluster.open({
    dataDir: path.join(os.tmpdir(), 'data'),
    durability: setup.durability,
    shared: setup.processes > 1,
    // The timeouts are long, so that a busy machine makes a trial slow instead of making it fail.
    requestTimeoutMs: 60_000,
    controlTimeoutMs: 120_000,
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

async function execute(command: Command): Promise<unknown> {
  switch (command.kind) {
    case 'run':
      return generateLoad(command.load, driver.perform!);
    case 'port':
      return driver.port;
    case 'cpu': {
      const { user, system } = process.cpuUsage();
      return user + system;
    }
    case 'steps':
      return { ...(await countSteps?.()), threadWakes: totalWakeups() } satisfies Steps;
    case 'stop':
      return driver.stop?.();
    case 'verify':
      return driver.verify?.();
    case 'close':
      await close?.();
      return null;
  }
}

process.on('message', async (command: Command) => process.send!((await execute(command)) ?? null));
process.on('disconnect', () => process.exit());
process.send!('ready');
