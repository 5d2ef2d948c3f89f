/**
 * Validates PutItem, DeleteItem and UpdateItem, alone or in a transaction, and turns each into a
 * function from the old item to the new one.
 *
 * The checks run in DynamoDB's order: attribute values first, then expressions, and then everything
 * that needs the table.
 */
import { DynamoError, invalidParameter, validationError } from '../errors.ts';
import { applyUpdate } from '../expressions/apply-update.ts';
import { readCondition } from '../expressions/condition.ts';
import type { Condition } from '../expressions/condition-nodes.ts';
import { matchesCondition } from '../expressions/evaluate.ts';
import { attributesIn, type Path } from '../expressions/paths.ts';
import { Placeholders } from '../expressions/placeholders.ts';
import { type Action, readUpdate } from '../expressions/update.ts';
import type { DeleteItem, PutItem, UpdateItem } from '../requests/item-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import { checkIndexKeys, type SecondaryIndex } from '../tables/secondary-index.ts';
import type { Table } from '../tables/table.ts';
import type { DecideItem } from '../tables/table-items.ts';
import { contentOf, emptyItem, type Item, readItem } from '../values/attribute-value.ts';
import { checkItemSize } from '../values/item-size.ts';
import {
  type KeySchema,
  keyOfItem,
  namesOf,
  type PrimaryKey,
  readKey,
} from '../values/key-schema.ts';

/** A validated write that is ready to be executed. */
export interface PlannedWrite {
  readonly table: Table;
  readonly key: PrimaryKey;
  /**
   * Computes the new item from the old one.
   * @throws {DynamoError} ConditionalCheckFailedException, ValidationException
   */
  readonly decide: DecideItem;
  /** The paths that the write changes, for `ReturnValues`. Empty if it replaces the whole item. */
  readonly paths: readonly Path[];
  readonly hasCondition: boolean;
  /** For a delete or a `ConditionCheck`, the attributes that its condition refers to. */
  readonly checked?: readonly string[];
}

export const NO_ITEM: Item = Object.freeze(emptyItem());

type Conditional = Pick<
  DeleteItem,
  | 'ConditionExpression'
  | 'ExpressionAttributeNames'
  | 'ExpressionAttributeValues'
  | 'ReturnValuesOnConditionCheckFailure'
>;
type Plan<T> = Pick<T, keyof Conditional & keyof T> & { readonly TableName: string };

export async function planPut(
  catalog: Catalog,
  request: Plan<PutItem> & Pick<PutItem, 'Item'>,
): Promise<PlannedWrite> {
  const item = readItem(request.Item);
  checkItemSize(item);
  const { check } = readOwnCondition(request);
  const table = await catalog.table(request.TableName);
  const key = keyOfItem(table.record.keys, item);
  checkIndexKeys(table.record.indexes, item);
  const decide = (old: Item | undefined) => {
    check(old);
    return item;
  };
  return { table, key, decide, paths: [], hasCondition: request.ConditionExpression !== undefined };
}

type KeyRequest = Plan<DeleteItem> & Pick<DeleteItem, 'Key'>;

export async function planDelete(catalog: Catalog, request: KeyRequest): Promise<PlannedWrite> {
  const planned = await planCheck(catalog, request);
  const decide = (old: Item | undefined) => {
    planned.decide(old);
    return undefined;
  };
  return { ...planned, decide };
}

/** Plans a `ConditionCheck`, which evaluates a condition and leaves the item unchanged. */
export async function planCheck(catalog: Catalog, request: KeyRequest): Promise<PlannedWrite> {
  const given = readItem(request.Key);
  const { check, condition } = readOwnCondition(request);
  const { table, key } = await findKey(catalog, request.TableName, given);
  const decide = (old: Item | undefined) => {
    check(old);
    return old;
  };
  const checked = attributesIn(condition);
  return { table, key, decide, paths: [], hasCondition: condition !== null, checked };
}

export async function planUpdate(
  catalog: Catalog,
  request: Plan<UpdateItem> & Pick<UpdateItem, 'Key' | 'UpdateExpression'>,
): Promise<PlannedWrite> {
  const { UpdateExpression, ConditionExpression } = request;
  const given = readItem(request.Key);
  const placeholders = new Placeholders(request, { UpdateExpression, ConditionExpression });
  const actions = UpdateExpression === undefined ? [] : readUpdate(UpdateExpression, placeholders);
  const { check } = readOwnCondition(request, placeholders);
  const { table, key } = await findKey(catalog, request.TableName, given);
  const { keys, indexes } = table.record;
  checkKeyStays(keys, actions);
  checkIndexValues(indexes, actions);
  // An update that only removes attributes or set members does not create a missing item.
  const isRemoval =
    actions.length > 0 && actions.every(({ kind }) => kind === 'REMOVE' || kind === 'DELETE');
  const decide = (old: Item | undefined) => {
    check(old);
    if (old === undefined && isRemoval) return undefined;
    const next = applyUpdate(old ?? given, actions);
    checkIndexKeys(indexes, next);
    checkItemSize(next, true);
    return next;
  };
  const paths = actions.map(({ path }) => path);
  return { table, key, decide, paths, hasCondition: ConditionExpression !== undefined };
}

async function findKey(
  catalog: Catalog,
  name: string,
  given: Item,
): Promise<{ readonly table: Table; readonly key: PrimaryKey }> {
  const table = await catalog.table(name);
  return { table, key: readKey(table.record.keys, given) };
}

/**
 * Parses the `ConditionExpression`. It must be parsed last, because this also rejects unused
 * placeholders.
 * @returns the condition, and a function that throws ConditionalCheckFailedException if it is false
 */
function readOwnCondition(
  request: Conditional,
  shared?: Placeholders,
): { readonly condition: Condition | null; readonly check: (old: Item | undefined) => void } {
  const { ConditionExpression: text, ReturnValuesOnConditionCheckFailure: returned } = request;
  const { ExpressionAttributeNames: names, ExpressionAttributeValues: values } = request;
  const isWithout = text === undefined && names === undefined && values === undefined;
  if (isWithout && shared === undefined) return { condition: null, check: () => {} };
  const placeholders = shared ?? new Placeholders(request, { ConditionExpression: text });
  const condition: Condition | null =
    text === undefined ? null : readCondition('ConditionExpression', text, placeholders);
  placeholders.checkUnused();
  const check = (old: Item | undefined) => {
    if (condition === null || matchesCondition(condition, old ?? NO_ITEM)) return;
    const members = returned === 'ALL_OLD' && old !== undefined ? { Item: old } : {};
    const type = 'ConditionalCheckFailedException';
    throw new DynamoError(type, 'The conditional request failed', members);
  };
  return { condition, check };
}

/**
 * Rejects empty constants that are assigned to index key attributes. Computed values are checked
 * when the item is written.
 */
function checkIndexValues(indexes: readonly SecondaryIndex[], actions: readonly Action[]): void {
  if (indexes.length === 0) return;
  for (const action of actions) {
    const { path } = action;
    if (action.kind !== 'SET' || action.value.kind !== 'value' || path.length > 1) continue;
    const { value } = action.value;
    if (contentOf(value) !== '') continue;
    if (!indexes.some(({ keys }) => namesOf(keys).includes(path[0]))) continue;
    const kind = 'B' in value ? 'binary' : 'string';
    throw validationError(
      `One or more parameter values are not valid. The update expression attempted to update a secondary index key to a value that is not supported. The AttributeValue for a key attribute cannot contain an empty ${kind} value.`,
    );
  }
}

function checkKeyStays(keys: KeySchema, actions: readonly Action[]): void {
  const names = namesOf(keys);
  const changed = actions.find(({ path }) => names.includes(path[0]));
  if (changed === undefined) return;
  const problem = `Cannot update attribute ${changed.path[0]}. This attribute is part of the key`;
  throw invalidParameter(problem);
}
