/**
 * The query planner for PartiQL. It extracts keys from a WHERE clause, and chooses between a single
 * item, queries and a scan.
 */
import { validationError } from '../errors.ts';
import type { Condition, Operand } from '../expressions/condition-nodes.ts';
import { partsOf } from '../expressions/key-condition.ts';
import { type AttributeValue, contentOf, type Item, typeOf } from '../values/attribute-value.ts';
import { compareValues } from '../values/compare.ts';
import { type KeyAttribute, type KeySchema, keyAttributes } from '../values/key-schema.ts';
import type { Select } from './statement.ts';

/** The maximum number of partition keys in one SELECT. */
const QUERY_COUNT_MAX = 50;

export interface FoundItem {
  readonly key: Item;
  /** The rest of the condition without the key equalities, or `null` if nothing remains. */
  readonly rest: Condition | null;
}

/**
 * Extracts a complete primary key from a condition. Returns `null` unless every key attribute has
 * an equality.
 * @throws {DynamoError} ValidationException
 */
export function findItem(where: Condition | null, keys: KeySchema): FoundItem | null {
  const parts = new Set(partsOf(where));
  const key: Record<string, AttributeValue> = {};
  for (const attribute of keyAttributes(keys)) {
    const part = [...parts].find((one) => valueIn(one, attribute) !== null);
    if (part === undefined) return null;
    parts.delete(part);
    key[attribute.name] = valueIn(part, attribute)!;
  }
  return { key, rest: allOf([...parts]) };
}

/** The execution plan of a SELECT. */
export interface Reads {
  /** The key condition of each Query, or `null` for a Scan. */
  readonly keyConditions: readonly Condition[] | null;
  readonly filter: Condition | null;
  readonly isReverse: boolean;
}

/**
 * Plans a SELECT as one Query for each possible partition key, or as a Scan if the condition does
 * not restrict that key.
 * @throws {DynamoError} ValidationException
 */
export function findReads({ where, order }: Select, keys: KeySchema): Reads {
  const parts = partsOf(where);
  const bound = parts.find((part) => valuesIn(part, keys.partition) !== null);
  const partitions = new Map(
    (bound && valuesIn(bound, keys.partition))?.map((value) => [contentOf(value), value]),
  );
  const isReverse = orderPartitions(partitions, { where, order }, keys);
  if (bound === undefined) return { keyConditions: null, filter: where, isReverse };
  if (partitions.size > QUERY_COUNT_MAX) {
    throw validationError('Too many decomposed read operations for a given query.');
  }
  const range = parts.find((part) => part !== bound && isRangeOf(part, keys.sort));
  // The condition that yields the partition keys may be a compound, such as an OR, that also
  // restricts other attributes. Such a condition must remain in the filter.
  const isExact = bound.kind === 'compare' || bound.kind === 'in';
  const rest = parts.filter((part) => part !== range && !(part === bound && isExact));
  const path = [keys.partition.name] as const;
  const keyConditions = [...partitions.values()].map((value): Condition => {
    const operands = [
      { kind: 'path', path },
      { kind: 'value', value },
    ] as const;
    const partition = { kind: 'compare', comparator: '=', operands } as const;
    return allOf(range === undefined ? [partition] : [partition, range])!;
  });
  return { keyConditions, filter: allOf(rest), isReverse };
}

/**
 * Sorts the partition keys as ORDER BY requires. Returns true if sort keys are read in descending
 * order.
 */
function orderPartitions(
  partitions: Map<unknown, AttributeValue>,
  { where, order }: Pick<Select, 'where' | 'order'>,
  keys: KeySchema,
): boolean {
  if (order.length === 0) return false;
  if (where === null) {
    throw validationError('Must have WHERE clause in the statement when using ORDER BY clause.');
  }
  if (partitions.size === 0) {
    throw validationError(
      'Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause.',
    );
  }
  const termOf = (attribute: KeyAttribute | null) =>
    order.find(({ path }) => path.length === 1 && path[0] === attribute?.name);
  const [byPartition, bySort] = [termOf(keys.partition), termOf(keys.sort)];
  const other = order.find((term) => term !== byPartition && term !== bySort);
  if (other !== undefined) {
    throw validationError(
      `Attribute ${other.path.join('.')} in ORDER BY clause must be part of the primary key`,
    );
  }
  if (byPartition !== undefined) {
    const sign = byPartition.isDescending ? -1 : 1;
    const sorted = [...partitions].sort(([, a], [, b]) => sign * compareValues(a, b)!);
    partitions.clear();
    for (const [content, value] of sorted) partitions.set(content, value);
  } else if (partitions.size > 1) {
    throw validationError(
      'Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause.',
    );
  }
  // If ORDER BY omits the sort key, DynamoDB reads each partition in descending order.
  return bySort?.isDescending ?? true;
}

function allOf(conditions: readonly Condition[]): Condition | null {
  return conditions.length > 1 ? { kind: 'and', conditions } : (conditions[0] ?? null);
}

/**
 * Returns the values that a key attribute can have if the condition holds, or `null` if it is
 * unrestricted.
 */
function valuesIn(condition: Condition, key: KeyAttribute): readonly AttributeValue[] | null {
  switch (condition.kind) {
    case 'compare': {
      const value = valueIn(condition, key);
      return value === null ? null : [value];
    }
    case 'in': {
      if (!isPathOf(condition.operand, key)) return null;
      const values = condition.options.map((option) => keyValue(option, key));
      return values.includes(null) ? null : (values as AttributeValue[]);
    }
    case 'and':
      return condition.conditions.map((part) => valuesIn(part, key)).find(Boolean) ?? null;
    case 'or': {
      const values = condition.conditions.map((part) => valuesIn(part, key));
      return values.includes(null) ? null : (values as AttributeValue[][]).flat();
    }
    default:
      return null;
  }
}

/**
 * Returns the value in a condition of the form `key = value`, or `null` for any other condition.
 */
function valueIn(condition: Condition, key: KeyAttribute): AttributeValue | null {
  if (condition.kind !== 'compare' || condition.comparator !== '=') return null;
  const [first, second] = condition.operands;
  if (isPathOf(first, key)) return keyValue(second, key);
  return isPathOf(second, key) ? keyValue(first, key) : null;
}

function isPathOf(operand: Operand, { name }: KeyAttribute): boolean {
  return operand.kind === 'path' && operand.path.length === 1 && operand.path[0] === name;
}

function keyValue(operand: Operand, { name, type }: KeyAttribute): AttributeValue | null {
  if (operand.kind !== 'value') return null;
  if (typeOf(operand.value) === type) return operand.value;
  throw validationError(
    `Key attribute's data type should match its data type in table's schema: Key ${name}`,
  );
}

/** True if this condition can serve as the sort key condition of a Query. */
function isRangeOf(condition: Condition, key: KeyAttribute | null): boolean {
  if (key === null) return false;
  if (condition.kind === 'compare') {
    const [first, second] = condition.operands;
    if (condition.comparator === '<>') return false;
    return (
      (isPathOf(first, key) && second.kind === 'value') ||
      (isPathOf(second, key) && first.kind === 'value')
    );
  }
  const isRange =
    condition.kind === 'between' ||
    (condition.kind === 'predicate' && condition.name === 'begins_with');
  if (!isRange) return false;
  const [first, ...bounds] = condition.operands;
  return isPathOf(first!, key) && bounds.every(({ kind }) => kind === 'value');
}
