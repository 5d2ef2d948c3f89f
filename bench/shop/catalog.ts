/** The rows of the shop benchmark, and its stages. A stage runs its rows in a new process. */

export const rows = {
  load: 'open an empty store, load the orders and the stock, and close it',
  'cold-get': 'get 2,000 different orders right after opening',
  'cold-customer-page': 'list the 20 newest orders of 400 different customers right after opening',
  'cold-newest-page': 'list the 20 newest orders before 300 random dates right after opening',
  'cold-revenue': "add up the busiest month's orders right after opening",
  get: 'repeat the gets of cold-get',
  'customer-page': 'repeat the queries of cold-customer-page',
  'newest-page': 'repeat the queries of cold-newest-page',
  revenue: 'repeat the query of cold-revenue',
  checkout: 'store an order, reduce the stock and enqueue an email atomically',
  'first-count': "count the largest country's orders right after opening",
  count: 'repeat that count',
  'count-writes': 'repeat that count after 100 writes, which are not measured',
  migration: 'add a field to every order',
  'new-index': 'index that field, and count one of its values',
  backup: 'back up the open store',
  restore: 'open the backup, count its orders and close it',
  contents: 'compare all data in the store and the backup with SQLite (once)',
  'all-invoices': 'check out every invoice in a new store, and compare the data (once)',
} as const;

export type RowName = keyof typeof rows;

export const stages = {
  load: ['load'],
  'cold-get': ['cold-get'],
  'cold-customer-page': ['cold-customer-page'],
  'cold-newest-page': ['cold-newest-page'],
  'cold-revenue': ['cold-revenue'],
  serve: ['get', 'customer-page', 'newest-page', 'revenue', 'checkout'],
  counts: ['first-count', 'count', 'count-writes'],
  evolve: ['migration', 'new-index', 'backup'],
  restore: ['restore'],
  contents: ['contents'],
  'all-invoices': ['all-invoices'],
} as const satisfies Record<string, readonly RowName[]>;

export type Stage = keyof typeof stages;

/** Returns the named rows, the rows of the named stages, and the rows whose data those need. */
export function selectRows(names: readonly string[]): Set<RowName> {
  const wanted = names.length > 0 ? names : Object.keys(stages);
  const selected = new Set(wanted.flatMap((name) => stages[name as Stage] ?? (name as RowName)));
  if (selected.has('new-index')) selected.add('migration');
  if (selected.has('restore')) selected.add('backup');
  if (wanted.some((name) => name !== 'all-invoices')) selected.add('load');
  return selected;
}
