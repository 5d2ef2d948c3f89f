/**
 * Reads a `KeyConditionExpression`: one partition key, and perhaps a range of sort keys. It has
 * the grammar of other conditions, but only a few forms of them.
 *
 * A key may have several attributes of either kind. Then all partition attributes are named, and sort
 * attributes from the left, each but the last with `=`.
 */
import { invalidParameter, validationError } from '../errors.ts';
import {
  type KeyAttribute,
  type KeySchema,
  keyAttributes,
  partitionAttributes,
  sortAttributes,
} from '../tables/key-schema.ts';
import { type AttributeValue, typeOf } from '../values/attribute-value.ts';
import type { Condition, Operand } from './condition-nodes.ts';
import type { Comparator } from './token-reader.ts';

export type SortOperator = Exclude<Comparator, '<>'> | 'BETWEEN' | 'begins_with';

export interface KeyCondition {
  /** A value for each partition attribute. */
  readonly partition: readonly AttributeValue[];
  /** For the sort attributes from the left, as many as the expression names. */
  readonly sort: readonly AttributeCondition[];
}

interface AttributeCondition {
  readonly name: string;
  readonly operator: SortOperator;
  readonly values: readonly AttributeValue[];
  /** The same as a condition, to check other keys with it. */
  readonly condition: Condition;
}

const PARAMETER = 'KeyConditionExpression';

/** The comparator that means the same when its operands change places. */
const mirrored = { '=': '=', '<': '>', '<=': '>=', '>': '<', '>=': '<=' } as const;

/** Conditions by the attributes that they are for. */
type KeyParts = ReadonlyMap<string, AttributeCondition>;

/** Finds what can be wrong whatever the table is. @throws {DynamoError} ValidationException */
export function readKeyParts(condition: Condition): KeyParts {
  const found = new Map<string, AttributeCondition>();
  for (const part of partsOf(condition).map(readPart)) {
    if (found.has(part.name)) {
      throw invalid('KeyConditionExpressions must only contain one condition per key');
    }
    found.set(part.name, part);
  }
  return found;
}

/** @throws {DynamoError} ValidationException */
export function toKeyCondition(parts: KeyParts, keys: KeySchema): KeyCondition {
  const found = new Map(parts);
  if (keys.further !== undefined) return toMultiAttributeCondition(found, keys);
  const { partition, sort } = keys;
  const ofPartition = take(found, partition);
  if (ofPartition === undefined) {
    throw validationError(`Query condition missed key schema element: ${partition.name}`);
  }
  const ofSort = sort === null ? undefined : take(found, sort);
  if (sort !== null && ofSort === undefined && found.size > 0) {
    throw validationError(`Query condition missed key schema element: ${sort.name}`);
  }
  if (ofPartition.operator !== '=' || found.size > 0) {
    throw validationError('Query key condition not supported');
  }
  return { partition: [ofPartition.values[0]!], sort: ofSort === undefined ? [] : [ofSort] };
}

/** The same for a key with several attributes of a kind. The service checks it in another order. */
function toMultiAttributeCondition(
  found: Map<string, AttributeCondition>,
  keys: KeySchema,
): KeyCondition {
  const [partitions, sorts] = [partitionAttributes(keys), sortAttributes(keys)];
  const keyCount = partitions.length + sorts.length;
  if (found.size > keyCount) {
    throw validationError(
      `The number of query conditions (${found.size}) exceeds the number of key attributes defined in the schema (${keyCount})`,
    );
  }
  const lacksEquality = ({ name }: KeyAttribute) => found.get(name)?.operator !== '=';
  const unbound = partitions.filter(lacksEquality);
  if (unbound.length > 0) {
    throw validationError(
      `HASH key attributes ${listed(unbound)} must have equality conditions specified in the query`,
    );
  }
  const last = sorts.findLastIndex(({ name }) => found.has(name));
  const skipped = sorts.slice(0, Math.max(last, 0)).filter(lacksEquality);
  if (skipped.length > 0) {
    throw validationError(
      `RANGE key attributes ${listed(skipped)} must have equality conditions specified in the query because a condition is present on key attribute ${sorts[last]!.name}`,
    );
  }
  const parts = keyAttributes(keys).flatMap((attribute) => take(found, attribute) ?? []);
  if (found.size > 0) {
    const missing = sorts[last + 1] ?? partitions[0]!;
    throw validationError(`Query condition missed key schema element: ${missing.name}`);
  }
  return {
    partition: parts.slice(0, partitions.length).map(({ values }) => values[0]!),
    sort: parts.slice(partitions.length),
  };
}

function listed(attributes: readonly KeyAttribute[]): string {
  return attributes.map(({ name }) => name).join(', ');
}

/** The conditions that must all hold. */
export function partsOf(condition: Condition | null): readonly Condition[] {
  if (condition === null) return [];
  return condition.kind === 'and' ? condition.conditions.flatMap(partsOf) : [condition];
}

function take(
  found: Map<string, AttributeCondition>,
  { name, type }: KeyAttribute,
): AttributeCondition | undefined {
  const part = found.get(name);
  found.delete(name);
  if (part === undefined || part.values.every((value) => typeOf(value) === type)) return part;
  throw invalidParameter('Condition parameter type does not match schema type');
}

function readPart(condition: Condition): AttributeCondition {
  if (condition.kind === 'compare' && condition.comparator !== '<>') {
    const { comparator, operands } = condition;
    const [first, second] = operands;
    if (first.kind !== 'value') return attributeCondition(condition, comparator, operands);
    return attributeCondition(condition, mirrored[comparator], [second, first]);
  }
  if (condition.kind === 'between') {
    return attributeCondition(condition, 'BETWEEN', condition.operands);
  }
  if (condition.kind === 'predicate' && condition.name === 'begins_with') {
    return attributeCondition(condition, condition.name, condition.operands);
  }
  throw invalid(`Invalid operator used in KeyConditionExpression: ${operatorOf(condition)}`);
}

function attributeCondition(
  condition: Condition,
  operator: SortOperator,
  [first, ...others]: readonly Operand[],
): AttributeCondition {
  if (first?.kind !== 'path') {
    throw invalid('Invalid condition in KeyConditionExpression: a key attribute must be compared');
  }
  if (first.path.length > 1) {
    throw invalid('KeyConditionExpressions cannot have conditions on nested attributes');
  }
  const values = others.map((operand) => {
    if (operand.kind === 'value') return operand.value;
    throw invalid(
      'Invalid condition in KeyConditionExpression: a key must be compared with a value',
    );
  });
  return { name: first.path[0], operator, values, condition };
}

function operatorOf(condition: Condition): string {
  if (condition.kind === 'compare') return condition.comparator;
  return condition.kind === 'predicate' ? condition.name : condition.kind.toUpperCase();
}

function invalid(problem: string): Error {
  return validationError(`Invalid ${PARAMETER}: ${problem}`);
}
