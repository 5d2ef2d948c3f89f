/** How much memory requests may need, and which are refused without it: see `MemoryBudget`. */
import { DynamoError } from './errors.ts';
import type {
  BatchExecuteStatement,
  ExecuteStatement,
  ExecuteTransaction,
} from './requests/item-requests.ts';
import { ITEM_BYTES_MAX } from './values/item-size.ts';

const MB = 1024 * 1024;

/** The most that the service returns of a batch. */
const BATCH_BYTES_MAX = 16 * MB;
/** A page, and the item that fills it. */
const PAGE_BYTES_MAX = MB + ITEM_BYTES_MAX;
const ITEM_COUNT_MAX = 100;

export function tooMany(): DynamoError {
  return new DynamoError('ServiceUnavailable', 'Too many bytes of requests at the same time');
}

/** The most that a request may read. @param given Nothing of it was checked. */
export function readBytesMaxOf(operation: string, given: unknown): number {
  const request = Object(given) as Readonly<Record<string, unknown>>;
  switch (operation) {
    case 'Query':
    case 'Scan':
    case 'ExecuteStatement':
      return PAGE_BYTES_MAX;
    case 'BatchGetItem':
      return Math.min(itemsSize(countIn(request.RequestItems)), BATCH_BYTES_MAX);
    case 'BatchWriteItem':
      return itemsSize(countIn(request.RequestItems));
    case 'BatchExecuteStatement':
      return itemsSize(lengthOf(request.Statements));
    case 'ExecuteTransaction':
      return itemsSize(lengthOf(request.TransactStatements));
    case 'TransactGetItems':
    case 'TransactWriteItems':
      return itemsSize(lengthOf(request.TransactItems));
    default:
      return ITEM_BYTES_MAX;
  }
}

/** Tells whether a request has only read. @param given It was carried out, so it is valid. */
export function isRead(operation: string, given: unknown): boolean {
  switch (operation) {
    case 'GetItem':
    case 'BatchGetItem':
    case 'TransactGetItems':
    case 'Query':
    case 'Scan':
    case 'GetRecords':
      return true;
    case 'ExecuteStatement':
      return isSelect(given as ExecuteStatement);
    case 'BatchExecuteStatement':
      return (given as BatchExecuteStatement).Statements.every(isSelect);
    case 'ExecuteTransaction':
      return (given as ExecuteTransaction).TransactStatements.every(isSelect);
    default:
      return false;
  }
}

function isSelect({ Statement: text }: { readonly Statement: string }): boolean {
  return /^\s*select\b/i.test(text);
}

function itemsSize(count: number): number {
  return Math.min(count, ITEM_COUNT_MAX) * ITEM_BYTES_MAX;
}

/** The requests of a batch: for each table a list of writes, or `Keys`. */
function countIn(tables: unknown): number {
  const parts = Object.values(Object(tables)) as unknown[];
  return parts.reduce<number>(
    (sum, part) => sum + lengthOf(part) + lengthOf((Object(part) as { Keys?: unknown }).Keys),
    0,
  );
}

function lengthOf(list: unknown): number {
  return Array.isArray(list) ? list.length : 0;
}
