/** TransactWriteItems and TransactGetItems, which write or read several items atomically. */

import {
  codeOf,
  DynamoError,
  SchemaMismatchError,
  toDynamoError,
  validationError,
} from '../errors.ts';
import { readOwnProjection } from '../expressions/expression-reader.ts';
import type { PreparedRequest } from '../request-faults.ts';
import type {
  TransactAction,
  TransactGetItems,
  TransactWriteItems,
} from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import { commitInParts } from '../tables/partial-commits.ts';
import {
  areNew,
  type Changed,
  changeItems,
  type ItemRef,
  nameOfItem,
  readItems,
} from '../tables/table-items.ts';
import { conflict } from '../tables/transaction-locks.ts';
import { type Item, readItem } from '../values/attribute-value.ts';
import { itemSize } from '../values/item-size.ts';
import { readKey } from '../values/key-schema.ts';
import {
  type CapacityMode,
  capacityOf,
  readUnits,
  returnsCapacity,
  writeUnits,
} from './capacity.ts';
import { digestOf } from './digests.ts';
import {
  NO_ITEM,
  type PlannedWrite,
  planCheck,
  planDelete,
  planPut,
  planUpdate,
} from './planned-writes.ts';

/** The maximum total size of a transaction's items. */
const BYTES_MAX = 4 * 1024 * 1024;

export async function prepareTransactWrite(
  catalog: Catalog,
  request: TransactWriteItems,
): Promise<PreparedRequest> {
  const actions = request.TransactItems.map((action) => planAction(catalog, action));
  return prepareTransaction(catalog, await allOrCancel(actions), request);
}

/**
 * Awaits the validation of all parts of a transaction.
 * @throws {DynamoError} TransactionCanceledException with one reason for each part if any part does
 * not match its table's schema. Other errors are thrown unchanged.
 */
async function allOrCancel<T>(parts: readonly Promise<T>[]): Promise<readonly T[]> {
  const mismatches: (DynamoError | null)[] = parts.map(() => null);
  const found = await Promise.all(
    parts.map(async (part, index) => {
      try {
        return [await part];
      } catch (error) {
        if (!(error instanceof SchemaMismatchError)) throw error;
        mismatches[index] = error;
        return [];
      }
    }),
  );
  checkAll(mismatches);
  return found.flat(1) as T[];
}

/** @throws {DynamoError} ValidationException, ResourceNotFoundException */
async function planAction(catalog: Catalog, action: TransactAction): Promise<PlannedWrite> {
  const { ConditionCheck, Put, Delete, Update } = action;
  if (Object.keys(action).length !== 1) {
    throw validationError('TransactItems can only contain one of Check, Put, Update or Delete');
  }
  if (Put !== undefined) return planPut(catalog, Put);
  if (Update !== undefined) return planUpdate(catalog, Update);
  if (Delete !== undefined) return planDelete(catalog, Delete);
  return planCheck(catalog, ConditionCheck!);
}

interface TransactOptions {
  readonly ClientRequestToken?: string;
  readonly ReturnConsumedCapacity?: CapacityMode;
}

/**
 * Prepares validated writes for execution as one atomic transaction.
 * @throws {DynamoError} ValidationException
 */
export function prepareTransaction(
  catalog: Catalog,
  planned: readonly PlannedWrite[],
  request: TransactOptions,
): PreparedRequest {
  const refs = planned.map(({ table: { items }, key }) => ({ items, key }));
  checkDistinct(refs);
  const { ClientRequestToken: token, ReturnConsumedCapacity: mode } = request;
  // A retry must have the same digest as the first attempt. Simulated throttling may add
  // `ReturnConsumedCapacity` to only one of the two, so the digest excludes that parameter.
  const content = { ...request, ReturnConsumedCapacity: undefined };
  const digest = token === undefined ? '' : digestOf(content).toString('base64');
  const tables = [...new Set(planned.map(({ table }) => table.record))];
  return async (faults) => {
    // No other client knows the keys of new items, so `ringlet try` injects no conflict there. A
    // condition shows that the application does expect other writers, as for a unique name.
    const isPrivate =
      faults.isTried && !planned.some(({ hasCondition }) => hasCondition) && (await areNew(refs));
    if (!isPrivate && faults.draw('conflicts')) {
      throw conflictOf(refs.map((_, index) => index === 0));
    }
    // Every item is evaluated, because the response has a cancellation reason for each one.
    const errors: (DynamoError | null)[] = [];
    /** For each item, the larger of its sizes before and after the write. */
    const sizes: number[] = [];
    const changed: Changed[] = [];
    const changes = refs.map((ref, index) => ({
      ...ref,
      sender: faults.sender,
      decide: (old: Item | undefined) => {
        errors[index] = null;
        try {
          const next = planned[index]!.decide(old);
          sizes[index] = Math.max(itemSize(old ?? NO_ITEM), itemSize(next ?? NO_ITEM));
          changed[index] = { before: old, after: next };
          return next;
        } catch (error) {
          errors[index] = toDynamoError(error);
          return old;
        }
      },
    }));
    const check = () => {
      checkAll(errors);
      if (sizes.reduce((sum, size) => sum + size, 0) <= BYTES_MAX) return;
      throw validationError('Collection size cannot exceed 4 MB in a transaction');
    };
    const isPartial = faults.draw('partialTransactions');
    await catalog.tokens.run({ token, digest, tables }, (others) => {
      const commit = () => changeItems(changes, { others, check });
      const work = isPartial ? () => commitInParts(changes, check, faults, commit) : commit;
      return catalog.transactionLocks.run(refs, conflictOf, work);
    });
    // The list is empty if the client token identified the request as a retry.
    for (const [index, versions] of changed.entries()) {
      const { table, decide, paths, checked } = planned[index]!;
      faults.reportWrite?.({ table: table.record.name, decide, paths, checked, ...versions });
    }
    // A retry is idempotent only if the request has a client token.
    faults.reportRetryEffect?.(token === undefined);
    return consumedBy(planned, mode, (index) => 2 * writeUnits(sizes[index] ?? 0));
  };
}

/**
 * Cancels a transaction if any of its items has an error.
 * @param errors The error of each item, or `null`.
 * @throws {DynamoError} TransactionCanceledException
 */
export function checkAll(errors: readonly (DynamoError | null)[]): void {
  if (errors.some((error) => error !== null)) throw canceled(errors);
}

function conflictOf(isLocked: readonly boolean[]): DynamoError {
  return canceled(isLocked.map((isConflict) => (isConflict ? conflict() : null)));
}

function canceled(errors: readonly (DynamoError | null)[]): DynamoError {
  const reasons = errors.map((error) =>
    error === null
      ? { Code: 'None' }
      : { Code: codeOf(error), Message: error.message, ...error.members },
  );
  const codes = reasons.map(({ Code }) => Code).join(', ');
  return new DynamoError(
    'TransactionCanceledException',
    `Transaction cancelled, please refer cancellation reasons for specific reasons [${codes}]`,
    { CancellationReasons: reasons },
  );
}

export async function prepareTransactGet(
  catalog: Catalog,
  request: TransactGetItems,
): Promise<PreparedRequest> {
  const planned = await allOrCancel(
    request.TransactItems.map(async ({ Get: get }) => {
      const show = readOwnProjection(get);
      const given = readItem(get.Key);
      const table = await catalog.table(get.TableName);
      return { table, show, items: table.items, key: readKey(table.record.keys, given) };
    }),
  );
  checkDistinct(planned);
  return async (faults) => {
    const { transactionLocks } = catalog;
    const isWritten = planned.some(({ items }) => transactionLocks.hasWritten(items));
    if (isWritten && !faults.isTried && faults.draw('conflicts')) {
      throw conflictOf(planned.map((_, at) => at === 0));
    }
    transactionLocks.checkAllUnlocked(planned, conflictOf);
    const found = await readItems(planned);
    const responses = planned.map(({ show }, index) => {
      const item = found[index];
      return item === undefined ? {} : { Item: show(item) };
    });
    const unitsOf = (index: number) => 2 * readUnits(itemSize(found[index] ?? NO_ITEM), true);
    const consumed = consumedBy(planned, request.ReturnConsumedCapacity, unitsOf);
    return { Responses: responses, ...consumed };
  };
}

function checkDistinct(refs: readonly ItemRef[]): void {
  const names = new Set(refs.map(({ items, key }) => nameOfItem(items, key)));
  if (names.size === refs.length) return;
  throw validationError('Transaction request cannot include multiple operations on one item');
}

function consumedBy(
  planned: readonly Pick<PlannedWrite, 'table'>[],
  mode: CapacityMode | undefined,
  unitsOf: (index: number) => number,
): object {
  if (!returnsCapacity(mode)) return {};
  const units = new Map<string, number>();
  for (const [index, { table }] of planned.entries()) {
    const { name } = table.record;
    units.set(name, (units.get(name) ?? 0) + unitsOf(index));
  }
  return { ConsumedCapacity: [...units].map(([name, sum]) => capacityOf(mode, name, sum)) };
}
