/**
 * The interface of a workload of the cost benchmark. A workload implements the same operation on
 * each store, and verifies every result, so that a store cannot appear cheap by doing less.
 */
import type * as Jobs from '../../../lib/adapters/jobs.ts';
import type * as Library from '../../../lib/index.ts';
import type { Perform } from '../../stages/load.ts';
import type { Floor } from '../floor/floor.ts';
import type { SqliteTable } from './sqlite-table.ts';

/** An open cluster, and the entry points of the checkout that it belongs to. */
export interface Ringlet {
  readonly cluster: Library.Cluster;
  readonly library: typeof Library;
  readonly jobs: typeof Jobs;
}

/** The parameters of a workload in one process. */
export interface Context {
  readonly processes: number;
  readonly inFlight: number;
  readonly size: number;
  /** True in the process that opens the store first. That process loads the data. */
  readonly isFirst: boolean;
}

/** A workload that is ready to run in one process. */
export interface Driver {
  /** Performs one operation. A server has a {@link port} instead. */
  readonly perform?: Perform;
  /** The port of an HTTP server, which receives its load from the trial's process. */
  readonly port?: number;
  /** Ends the workload's background activity after the last operation. */
  stop?(): Promise<void>;
  /** Checks the stored data. It is called in the first process after all processes have stopped. */
  verify?(): Promise<void> | void;
}

/** The functions that load the data and create a driver, for each store. */
export interface Workload {
  sqlite(table: SqliteTable, context: Context): Promise<Driver> | Driver;
  ringlet(ringlet: Ringlet, context: Context): Promise<Driver> | Driver;
  floor(floor: Floor, context: Context): Promise<Driver> | Driver;
}

/** @throws if a result differs from the expected one */
export function expectEqual<T>(what: string, actual: T, expected: T): void {
  if (actual !== expected) throw new Error(`${what} is ${actual} instead of ${expected}.`);
}
