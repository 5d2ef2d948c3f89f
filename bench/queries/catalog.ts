/** The rows and variants of the query benchmark. */
import type { Checkout } from '../stages/sides.ts';

/** The rows that write all orders. They run first, on directories of their own. */
export const bulkRows = {
  load: { text: 'insert all orders in batches of 1,000' },
  'update-all': { text: 'change a field that is not indexed in all orders' },
} as const;
export type BulkRowName = keyof typeof bulkRows;

/** The other rows in the order in which they run, with the calls of one turn. Rows that write come last. */
export const rows = {
  get: { calls: 1500, text: 'one order by its key' },
  'get-20': { calls: 150, text: '20 orders by their keys' },
  'key-page': { calls: 150, text: '20 orders, starting at a key' },
  'index-equals': { calls: 150, text: 'the 20 orders of a customer' },
  'index-page': { calls: 150, text: 'the 20 newest open orders before a time' },
  'index-range': { calls: 150, text: 'the 20 newest orders before a time' },
  'index-count': { calls: 1, text: 'the number of orders with one of five statuses' },
  'full-scan': { calls: 1, text: 'all orders' },
  count: { calls: 1, text: 'the number of orders, after 100 writes that are not measured' },
  'ycsb-b-map': { calls: 20_000, text: 'YCSB B (95% reads, 5% updates) on a map' },
  'ycsb-e-map': { calls: 150, text: 'YCSB E (95% scans, 5% inserts) on a map' },
  'ycsb-e-bucket': { calls: 150, text: 'YCSB E on a bucket' },
} as const;
export type RowName = keyof typeof rows;
export type YcsbRowName = Extract<RowName, `ycsb-${string}`>;
export type OrderRowName = Exclude<RowName, YcsbRowName>;

export const variants = {
  healthy: 'the cluster was reopened after the load',
  buffered: 'for every ten orders, an update and a tombstone were written just now',
  down: 'one node is down',
  remote: 'a second process runs the queries, and both processes are measured',
  large: 'there are ten times as many records',
} as const;
export type Variant = keyof typeof variants;

export interface SideSetup {
  /** The checkout to measure, or `null` for plain SQLite. */
  readonly checkout: Checkout | null;
  readonly variant: Variant;
  readonly dataDir: string;
  readonly records: number;
  /** Further options for `Cluster.open`. */
  readonly options: object;
}

export function isYcsbRow(row: RowName): row is YcsbRowName {
  return row.startsWith('ycsb-');
}
