/** Translates PartiQL's INSERT, UPDATE and DELETE into the equivalent item requests. */
import { validationError } from '../errors.ts';
import type { Condition, PredicateName } from '../expressions/condition-nodes.ts';
import type { Action } from '../expressions/update.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { attributeOf, type Item, typeOf } from '../values/attribute-value.ts';
import { keyAttributes, keyOf } from '../values/key-schema.ts';
import { findItem } from './find-keys.ts';
import type { Delete, Insert, Update } from './statement.ts';

interface Put {
  readonly TableName: string;
  readonly Item: Item;
  readonly ConditionExpression: Condition;
}

interface Change {
  readonly TableName: string;
  readonly Key: Item;
  readonly ConditionExpression?: Condition;
}

/** A write's key, and its request in the format of `TransactWriteItems`. */
export interface Write {
  readonly key: Item;
  readonly request:
    | { readonly Put: Put }
    | { readonly Update: Change & { readonly UpdateExpression: readonly Action[] } }
    | { readonly Delete: Change };
}

/** @throws {DynamoError} ValidationException if the statement does not identify exactly one item */
export function toWrite(statement: Insert | Update | Delete, record: TableRecord): Write {
  const { name: TableName, keys } = record;
  const exists = (name: PredicateName): Condition => {
    const path = [keys.partition.name] as const;
    return { kind: 'predicate', name, operands: [{ kind: 'path', path }] };
  };
  if (statement.kind === 'INSERT') {
    checkKey(statement.item, record);
    const ConditionExpression = exists('attribute_not_exists');
    const key = keyOf(keys, statement.item);
    return { key, request: { Put: { TableName, Item: statement.item, ConditionExpression } } };
  }
  const found = findItem(statement.where, keys);
  if (found === null) {
    throw validationError(
      'Where clause does not contain a mandatory equality on all key attributes',
    );
  }
  const { key, rest } = found;
  const change = { TableName, Key: key };
  const others = rest === null ? [] : [rest];
  if (statement.kind === 'UPDATE') {
    // Unlike UpdateItem, an UPDATE statement never creates an item.
    const conditions = [exists('attribute_exists'), ...others];
    const ConditionExpression = { kind: 'and', conditions } as const;
    const UpdateExpression = statement.actions;
    return { key, request: { Update: { ...change, UpdateExpression, ConditionExpression } } };
  }
  if (rest === null) return { key, request: { Delete: change } };
  // Deleting a missing item succeeds, regardless of the rest of the WHERE clause.
  const conditions = [exists('attribute_not_exists'), rest];
  const ConditionExpression = { kind: 'or', conditions } as const;
  return { key, request: { Delete: { ...change, ConditionExpression } } };
}

function checkKey(item: Item, { keys }: TableRecord): void {
  for (const { name, type } of keyAttributes(keys)) {
    const value = attributeOf(item, name);
    if (value === undefined) {
      throw validationError(`Key attribute should be present in the item: Key ${name}`);
    }
    if (typeOf(value) === type) continue;
    throw validationError(
      `Key attribute's data type should match its data type in table's schema: Key ${name}`,
    );
  }
}
