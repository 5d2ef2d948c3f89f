/**
 * Interprets a `KeyConditionExpression` as one partition key and an optional range of sort keys.
 * The grammar is that of other conditions, but only a few forms are allowed.
 *
 * A global index can have a multi-attribute key. A query must then specify all partition attributes
 * and a prefix of the sort attributes, and only the last sort attribute may use an operator other
 * than `=`.
 */
import { invalidParameter, validationError } from '../errors.ts';
import { type AttributeValue, typeOf } from '../values/attribute-value.ts';
import {
  type KeyAttribute,
  type KeySchema,
  keyAttributes,
  partitionAttributes,
  sortAttributes,
} from '../values/key-schema.ts';
import type { Condition, Operand } from './condition-nodes.ts';
import type { Comparator } from './token-reader.ts';

export type SortOperator = Exclude<Comparator, '<>'> | 'BETWEEN' | 'begins_with';

export interface KeyCondition {
  /** One value for each partition key attribute. */
  readonly partition: readonly AttributeValue[];
  /** The conditions on a prefix of the sort key attributes, in key order. */
  readonly sort: readonly AttributeCondition[];
}

interface AttributeCondition {
  readonly name: string;
  readonly operator: SortOperator;
  readonly values: readonly AttributeValue[];
  /** The original condition node, which is used to validate `ExclusiveStartKey`. */
  readonly condition: Condition;
}

const PARAMETER = 'KeyConditionExpression';

/** For each comparator, the equivalent comparator when its operands are swapped. */
const mirrored = { '=': '=', '<': '>', '<=': '>=', '>': '<', '>=': '<=' } as const;

/** The parts of a key condition, by attribute name. */
type KeyParts = ReadonlyMap<string, AttributeCondition>;

/**
 * Splits a key condition by attribute, and performs the checks that do not need the table's schema.
 * @throws {DynamoError} ValidationException
 */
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

/**
 * Matches the parts of a key condition to a key schema.
 * @throws {DynamoError} ValidationException
 */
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

/**
 * Matches conditions to a multi-attribute key, which DynamoDB validates in a different order than a
 * simple key.
 */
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

/** Flattens nested `AND` nodes into a list of conditions that must all hold. */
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
