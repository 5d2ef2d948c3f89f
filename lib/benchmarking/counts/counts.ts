/** The counts of a serial run, which `ringlet bench --counts` saves and compares. */
import { logicalCounters } from '../../core/base/work-counts.ts';

/** `errors` and `notFound` count the executions that failed, and those that read but found nothing. */
export const countNames = [...logicalCounters, 'errors', 'notFound'] as const;

export type CountName = (typeof countNames)[number];

/** The totals of all executions of one operation, or of the setup. */
export type Totals = Readonly<Record<CountName, number>>;

/** The settings that change the counts of an unchanged workload. Nodes, threads, R, W and caches do not. */
export type CountSettings = {
  readonly records: number;
  /** The number of times that each operation runs. */
  readonly executions: number;
  readonly seed: number;
  /** The replication factor N. */
  readonly replicas: number;
};

/** `direct` counts only the calls in an operation's async context, and `all` adds its indirect work. */
export type CountScope = 'direct' | 'all';

export interface Counts {
  readonly scope: CountScope;
  readonly settings: CountSettings;
  /** The work of a module's `setup`, or of loading the YCSB records. */
  readonly setup: Totals;
  readonly operations: ReadonlyMap<string, Totals>;
}

export interface CountedRun extends Counts {
  /** The reason why the counts are invalid, such as a failed `verify`, or `null`. */
  readonly failure: string | null;
}

/** Returns the totals of the setup, whose name is `null`, and those of each operation. */
export function rowsOf({ setup, operations }: Counts): Map<string | null, Totals> {
  return new Map<string | null, Totals>([[null, setup], ...operations]);
}

export function totalsOf(given: Partial<Totals>): Record<CountName, number> {
  const entries = countNames.map((name) => [name, given[name] ?? 0]);
  return Object.fromEntries(entries) as Record<CountName, number>;
}
