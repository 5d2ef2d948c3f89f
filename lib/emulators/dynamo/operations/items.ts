/** The single-item operations GetItem, PutItem, DeleteItem and UpdateItem. */

import { isDeepStrictEqual } from 'node:util';
import { validationError } from '../errors.ts';
import { readOwnProjection, wholeItem } from '../expressions/expression-reader.ts';
import { type Path, project } from '../expressions/paths.ts';
import { JsonText } from '../json-text.ts';
import { chooseConsistency, type PreparedRequest } from '../request-faults.ts';
import type { DeleteItem, GetItem, PutItem, UpdateItem } from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { Changed } from '../tables/table-items.ts';
import { type Item, readItem } from '../values/attribute-value.ts';
import { itemSize } from '../values/item-size.ts';
import { readKey } from '../values/key-schema.ts';
import { consumed, consumedByWrite, readUnits, returnsCapacity } from './capacity.ts';
import { NO_ITEM, type PlannedWrite, planDelete, planPut, planUpdate } from './planned-writes.ts';

type Conditional = DeleteItem | PutItem | UpdateItem;

export async function prepareGet(catalog: Catalog, request: GetItem): Promise<PreparedRequest> {
  const { TableName: name, ReturnConsumedCapacity: mode } = request;
  const key = readItem(request.Key);
  const show = readOwnProjection(request);
  const { record, items } = await catalog.table(name);
  const primaryKey = readKey(record.keys, key);
  return async (faults) => {
    const consistency = chooseConsistency(faults, request.ConsistentRead);
    const isAsStored = consistency.lag === null && items.uncommitted.size === 0;
    if (show === wholeItem && !returnsCapacity(mode) && isAsStored) {
      const text = await items.getText(primaryKey, consistency.copy);
      return text === undefined ? {} : new JsonText(`{"Item":${text}}`);
    }
    const item = await items.get(primaryKey, consistency);
    const units = returnsCapacity(mode)
      ? readUnits(itemSize(item ?? NO_ITEM), request.ConsistentRead)
      : 0;
    const found = item === undefined ? {} : { Item: show(item) };
    return { ...found, ...consumed(mode, name, units) };
  };
}

export async function preparePut(catalog: Catalog, request: PutItem): Promise<PreparedRequest> {
  checkReturnValues(request);
  return prepareWrite(catalog, request, await planPut(catalog, request), needsOldItem(request));
}

export async function prepareDelete(
  catalog: Catalog,
  request: DeleteItem,
): Promise<PreparedRequest> {
  checkReturnValues(request);
  const planned = await planDelete(catalog, request);
  return prepareWrite(catalog, request, planned, needsOldItem(request));
}

export async function prepareUpdate(
  catalog: Catalog,
  request: UpdateItem,
): Promise<PreparedRequest> {
  return prepareWrite(catalog, request, await planUpdate(catalog, request), true);
}

/** @param needsOld True if the new item or the response depends on the old item. */
function prepareWrite(
  catalog: Catalog,
  request: Conditional,
  planned: PlannedWrite,
  needsOld: boolean,
): PreparedRequest {
  const { table, key, decide, paths, checked } = planned;
  return async ({ sender, reportRetryEffect, reportWrite }) => {
    const { items, record } = table;
    catalog.transactionLocks.checkUnlocked(items, key);
    if (!needsOld && reportWrite === undefined) {
      await items.put(key, decide(undefined), sender);
      return {};
    }
    const changed = await items.change(key, decide, sender);
    reportWrite?.({ table: record.name, decide, paths, checked, ...changed });
    reportRetryEffect?.(isRetryObservable(request, planned, changed));
    const attributes = returnedAttributes(request, changed, paths);
    return {
      ...(attributes && { Attributes: attributes }),
      ...consumedByWrite(request.ReturnConsumedCapacity, record, changed),
    };
  };
}

/**
 * True if retrying this write would change the item or the response, that is, if the write is not
 * idempotent.
 */
function isRetryObservable(
  request: Conditional,
  { decide, paths }: PlannedWrite,
  first: Changed,
): boolean {
  const outcomeOf = (one: Changed) => [one.after, returnedAttributes(request, one, paths)];
  try {
    const second = { before: first.after, after: decide(first.after) };
    return !isDeepStrictEqual(outcomeOf(first), outcomeOf(second));
  } catch {
    // The retry would fail, usually because its condition no longer holds, and the application
    // would see that error.
    return true;
  }
}

/**
 * True if a write needs the old item, either for its condition or for its response. If false, a
 * PutItem can skip reading the item, unless the table has a change log. A DeleteItem always reads
 * the item.
 */
function needsOldItem(request: Conditional): boolean {
  const { ConditionExpression, ReturnValues = 'NONE', ReturnConsumedCapacity } = request;
  return (
    ConditionExpression !== undefined ||
    ReturnValues !== 'NONE' ||
    returnsCapacity(ReturnConsumedCapacity)
  );
}

function checkReturnValues({ ReturnValues: returned = 'NONE' }: PutItem | DeleteItem): void {
  if (returned === 'NONE' || returned === 'ALL_OLD') return;
  throw validationError('Return values set to invalid value');
}

function returnedAttributes(
  { ReturnValues: returned = 'NONE' }: Conditional,
  { before, after }: Changed,
  paths: readonly Path[],
): Item | undefined {
  if (returned === 'NONE') return undefined;
  const item = returned.endsWith('OLD') ? before : after;
  if (item === undefined || returned.startsWith('ALL')) return item;
  const updated = project(item, paths);
  return Object.keys(updated).length > 0 ? updated : undefined;
}
