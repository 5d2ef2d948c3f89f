/**
 * The changes of `count-workload.ts`, and what `ringlet bench --counts` must report for each. Every change
 * concerns another operation, so one run can check several of them.
 */

type Expectation = readonly [operation: string | null, counter: string, verdict: string];

export const regressions = {
  'single-gets': ['cart', 'calls', 'more work'],
  scan: ['history', 'rowsExamined', 'more work'],
  'extra-index': ['order', 'replicaWrites', 'more work'],
  'larger-values': ['review', 'bytesWritten', 'more work'],
  'page-twice': ['list', 'rowsReturned', 'more work'],
  'larger-limit': ['newest', 'rowsReturned', 'more work'],
  offset: ['browse', 'rowsExamined', 'more work'],
  'extra-write': ['visit', 'rowsWritten', 'more work'],
  'rare-operation': ['audit', 'rowsExamined', 'more work'],
  'scan-for-gets': ['compare', 'rowsExamined', 'more work'],
  setup: [null, 'calls', 'more work'],
  errors: ['pay', 'errors', 'fails more often'],
  'not-found': ['product', 'notFound', 'finds nothing more often'],
  'no-write': ['like', 'rowsWritten', 'writes nothing'],
  'no-call': ['banner', 'calls', 'does nothing'],
} as const satisfies Record<string, Expectation>;

export const improvements = {
  'get-many': ['wishlist', 'calls', 'less work'],
  'index-query': ['invoice', 'calls', 'less work'],
  'keys-for-scan': ['search', 'calls', 'offset by savings'],
  'blind-write': ['login', 'rowsExamined', 'less work'],
} as const satisfies Record<string, Expectation>;

export type CountChangeName = keyof typeof regressions | keyof typeof improvements;

/** The environment variable that lists the changes, separated by commas. */
export const CHANGES_VARIABLE = 'RINGLET_COUNT_CHANGES';
