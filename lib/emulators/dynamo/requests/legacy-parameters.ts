/**
 * DynamoDB's legacy conditional parameters, such as `Expected`. They are translated into
 * expressions right after a request is parsed, so operations never see them.
 *
 * | Legacy parameter | Expression |
 * | --- | --- |
 * | `AttributesToGet` | `ProjectionExpression` |
 * | `AttributeUpdates` | `UpdateExpression` |
 * | `Expected` | `ConditionExpression` |
 * | `QueryFilter`, `ScanFilter` | `FilterExpression` |
 * | `KeyConditions` | `KeyConditionExpression` |
 */
import { invalidParameter, validationError } from '../errors.ts';
import type { Condition } from '../expressions/condition-nodes.ts';
import type { PathOperand } from '../expressions/expression-reader.ts';
import { type PlaceholderParameters, Placeholders } from '../expressions/placeholders.ts';
import type { Action } from '../expressions/update.ts';
import {
  type AttributeValue,
  membersOf,
  readAttributeValue,
  typeOf,
  type ValueType,
} from '../values/attribute-value.ts';
import { compareValues } from '../values/compare.ts';
import {
  attributeValue,
  flag,
  list,
  oneOf,
  type RequestOf,
  record,
  required,
  type Shape,
  structure,
  text,
} from './shapes.ts';

const scalars: readonly ValueType[] = ['S', 'N', 'B'];

interface Operator {
  /** The minimum and maximum number of values that the operator takes. */
  readonly counts: readonly [min: number, max: number];
  /** The allowed types of the values, or `null` for any type. */
  readonly types: readonly ValueType[] | null;
  readonly isForKeys: boolean;
  condition(operand: PathOperand, values: readonly AttributeValue[]): Condition;
}

const valueOperand = (value: AttributeValue) => ({ kind: 'value', value }) as const;

function comparing(comparator: '=' | '<>' | '<' | '<=' | '>' | '>='): Operator {
  return {
    counts: [1, 1],
    types: comparator === '=' || comparator === '<>' ? null : scalars,
    isForKeys: comparator !== '<>',
    condition: (operand, [value]) => {
      return { kind: 'compare', comparator, operands: [operand, valueOperand(value!)] };
    },
  };
}

function calling(
  name: 'attribute_exists' | 'attribute_not_exists' | 'begins_with' | 'contains',
  count: number,
  types: readonly ValueType[] | null,
): Operator {
  return {
    counts: [count, count],
    types,
    isForKeys: name === 'begins_with',
    condition: (operand, values) => {
      return { kind: 'predicate', name, operands: [operand, ...values.map(valueOperand)] };
    },
  };
}

const containing = calling('contains', 1, scalars);
const exists = calling('attribute_exists', 0, null);

const operators = {
  IN: {
    counts: [1, Number.POSITIVE_INFINITY],
    types: scalars,
    isForKeys: false,
    condition: (operand, values) => ({ kind: 'in', operand, options: values.map(valueOperand) }),
  },
  NULL: calling('attribute_not_exists', 0, null),
  BETWEEN: {
    counts: [2, 2],
    types: scalars,
    isForKeys: true,
    condition: (operand, [low, high]) => {
      return { kind: 'between', operands: [operand, valueOperand(low!), valueOperand(high!)] };
    },
  },
  LT: comparing('<'),
  NOT_CONTAINS: {
    ...containing,
    // Unlike `NOT contains` and NE, NOT_CONTAINS requires the attribute to exist.
    condition: (...found) => ({
      kind: 'and',
      conditions: [
        exists.condition(found[0], []),
        { kind: 'not', condition: containing.condition(...found) },
      ],
    }),
  },
  EQ: comparing('='),
  GT: comparing('>'),
  NOT_NULL: exists,
  NE: comparing('<>'),
  LE: comparing('<='),
  BEGINS_WITH: calling('begins_with', 1, ['S', 'B']),
  GE: comparing('>='),
  CONTAINS: containing,
} satisfies Record<string, Operator>;
type OperatorName = keyof typeof operators;

const values = list(attributeValue);
const operatorName = oneOf(...(Object.keys(operators) as OperatorName[]));
const conditions = record(
  structure({ AttributeValueList: values, ComparisonOperator: required(operatorName) }),
);

const shapes = {
  AttributesToGet: list(text({ max: 65_535 }), { min: 1, max: 255 }),
  AttributeUpdates: record(
    structure({ Value: attributeValue, Action: oneOf('ADD', 'PUT', 'DELETE') }),
  ),
  Expected: record(
    structure({
      AttributeValueList: values,
      ComparisonOperator: operatorName,
      Exists: flag,
      Value: attributeValue,
    }),
  ),
  QueryFilter: conditions,
  ScanFilter: conditions,
  ConditionalOperator: oneOf('OR', 'AND'),
  KeyConditions: conditions,
};
type LegacyName = keyof typeof shapes;
type LegacyParameters = { readonly [Name in LegacyName]?: RequestOf<(typeof shapes)[Name]> };

const legacyNames = Object.keys(shapes) as LegacyName[];
const expressionNames = [
  'ProjectionExpression',
  'FilterExpression',
  'KeyConditionExpression',
  'UpdateExpression',
  'ConditionExpression',
] as const;
type Expressions = { readonly [Name in (typeof expressionNames)[number]]?: unknown };

/**
 * Returns the schema of a legacy parameter. Its TypeScript type is `never`, because
 * {@link toExpressions} removes the parameter from the request.
 */
export function legacy(name: LegacyName): Shape<never> {
  return shapes[name] as unknown as Shape<never>;
}

/**
 * Replaces the legacy parameters of an item request with expressions.
 * @throws {DynamoError} ValidationException
 */
export function toExpressions<T extends object>(request: T): T {
  if ('RequestItems' in request) {
    const parts = Object.entries(request.RequestItems as Readonly<Record<string, object>>);
    const isLegacy = parts.some(([, part]) => 'AttributesToGet' in part);
    if (!isLegacy) return request;
    const next = parts.map(([name, part]) => [name, toExpressions(part)]);
    return { ...request, RequestItems: Object.fromEntries(next) };
  }
  if (!legacyNames.some((name) => name in request)) return request;
  checkNotMixed(request);
  const others = Object.entries(request).filter(([name]) => !Object.hasOwn(shapes, name));
  return { ...Object.fromEntries(others), ...translate(request) } as T;
}

function checkNotMixed(request: LegacyParameters & Expressions & PlaceholderParameters): void {
  const expressions = expressionNames.filter((name) => name in request);
  // `KeyConditions` may be combined with any expression except `KeyConditionExpression`.
  const legacies = legacyNames.filter(
    (name) => name in request && (name !== 'KeyConditions' || 'KeyConditionExpression' in request),
  );
  if (expressions.length > 0 && legacies.length > 0) {
    throw validationError(
      `Can not use both expression and non-expression parameters in the same request: Non-expression parameters: {${legacies.join(', ')}} Expression parameters: {${expressions.join(', ')}}`,
    );
  }
  // `Placeholders` is constructed only for its validation, which rejects placeholders in a request
  // that has no expressions.
  if (expressions.length === 0) new Placeholders(request, { ConditionExpression: undefined });
}

function translate(request: LegacyParameters & { readonly Select?: string }): Expressions {
  const { AttributesToGet, AttributeUpdates, Expected, KeyConditions } = request;
  const { QueryFilter, ScanFilter, ConditionalOperator } = request;
  const filter = QueryFilter ?? ScanFilter;
  const count = Object.keys(Expected ?? filter ?? {}).length;
  if (ConditionalOperator !== undefined && count < 2) {
    throw validationError(
      count === 0
        ? 'ConditionalOperator cannot be used without Filter or Expected'
        : 'ConditionalOperator can only be used when Filter or Expected has two or more elements',
    );
  }
  const kind = ConditionalOperator === 'OR' ? 'or' : 'and';
  return {
    ...(AttributesToGet && toProjection(AttributesToGet, request.Select)),
    ...(AttributeUpdates && { UpdateExpression: toActions(AttributeUpdates) }),
    ...joined('ConditionExpression', kind, mapEntries(Expected, toExpectation)),
    ...joined('FilterExpression', kind, mapEntries(filter, toCondition)),
    ...(KeyConditions && joined('KeyConditionExpression', 'and', toKeyConditions(KeyConditions))),
  };
}

function mapEntries<T, R>(
  given: Readonly<Record<string, T>> = {},
  map: (name: string, value: T) => R,
): R[] {
  return Object.entries(given).map(([name, value]) => map(name, value));
}

function joined(name: keyof Expressions, kind: 'and' | 'or', all: readonly Condition[]) {
  if (all.length === 0) return {};
  return { [name]: all.length === 1 ? all[0] : { kind, conditions: all } };
}

/**
 * Translates `AttributesToGet`. The result is a string, because BatchGetItem echoes it in
 * `UnprocessedKeys`.
 */
function toProjection(names: readonly string[], select: string | undefined): object {
  if (select !== undefined && select !== 'SPECIFIC_ATTRIBUTES') {
    const choice = select === 'COUNT' ? 'only the Count' : select;
    throw validationError(`Cannot specify the AttributesToGet when choosing to get ${choice}`);
  }
  const repeated = names.find((name, index) => names.indexOf(name) < index);
  if (repeated !== undefined) {
    throw invalidParameter(`Duplicate value in attribute name: ${repeated}`);
  }
  const placeholders = names.map((name, index) => [`#${index}`, name] as const);
  return {
    ProjectionExpression: placeholders.map(([placeholder]) => placeholder).join(),
    ExpressionAttributeNames: Object.fromEntries(placeholders),
  };
}

type Given = Readonly<Record<string, unknown>>;

function toCondition(
  name: string,
  condition: {
    readonly ComparisonOperator: OperatorName;
    readonly AttributeValueList?: readonly Given[];
  },
): Condition {
  const { ComparisonOperator: operatorName, AttributeValueList: given = [] } = condition;
  const operator: Operator = operators[operatorName];
  const values = given.map((value) => readAttributeValue(value));
  const [min, max] = operator.counts;
  if (values.length < min || values.length > max) {
    throw invalidParameter(
      `Invalid number of argument(s) for the ${operatorName} ComparisonOperator`,
    );
  }
  const types = new Set(values.map(typeOf));
  if (types.size > 1) {
    throw invalidParameter('AttributeValues inside AttributeValueList must be of same type');
  }
  for (const type of types) {
    if (operator.types === null || operator.types.includes(type)) continue;
    throw invalidParameter(
      `ComparisonOperator ${operatorName} is not valid for ${type} AttributeValue type`,
    );
  }
  if (operatorName === 'BETWEEN' && compareValues(values[0]!, values[1]!)! > 0) {
    throw validationError(
      'The BETWEEN condition was provided a range where the lower bound is greater than the upper bound',
    );
  }
  return operator.condition({ kind: 'path', path: [name] }, values);
}

function toKeyConditions(
  given: NonNullable<LegacyParameters['KeyConditions']>,
): readonly Condition[] {
  const conditions = mapEntries(given, toCondition);
  if (conditions.length < 1 || conditions.length > 2) {
    throw validationError('Conditions can be of length 1 or 2 only');
  }
  const names = Object.values(given).map(({ ComparisonOperator: name }) => name);
  if (names.every((name) => operators[name].isForKeys)) return conditions;
  throw validationError('Attempted conditional constraint is not an indexable operation');
}

/**
 * Translates an entry of `Expected`, which uses either `ComparisonOperator` or the older `Exists`
 * and `Value`.
 */
function toExpectation(
  name: string,
  given: NonNullable<LegacyParameters['Expected']>[string],
): Condition {
  const { AttributeValueList: list, ComparisonOperator: operator, Exists: exists, Value } = given;
  const fail = (problem: string) => invalidParameter(`${problem} for Attribute: ${name}`);
  if (list !== undefined && Value !== undefined) {
    throw fail('Value and AttributeValueList cannot be used together');
  }
  if (operator !== undefined) {
    if (exists !== undefined) throw fail('Exists and ComparisonOperator cannot be used together');
    const values = list ?? (Value && [Value]);
    if (values === undefined && operator !== 'NULL' && operator !== 'NOT_NULL') {
      throw fail(`Value or AttributeValueList must be used with ComparisonOperator: ${operator}`);
    }
    return toCondition(name, { ComparisonOperator: operator, AttributeValueList: values ?? [] });
  }
  if (list !== undefined)
    throw fail('AttributeValueList can only be used with a ComparisonOperator');
  if (exists === false) {
    if (Value === undefined) return toCondition(name, { ComparisonOperator: 'NULL' });
    throw fail('Value cannot be used when Exists is false');
  }
  if (Value === undefined) throw fail(`Value must be provided when Exists is ${exists ?? null}`);
  return toCondition(name, { ComparisonOperator: 'EQ', AttributeValueList: [Value] });
}

function toActions(updates: NonNullable<LegacyParameters['AttributeUpdates']>): readonly Action[] {
  return mapEntries(updates, (name, { Action: kind = 'PUT', Value: given }): Action => {
    const path = [name] as const;
    if (given === undefined) {
      if (kind === 'DELETE') return { kind: 'REMOVE', path };
      throw invalidParameter('Only DELETE action is allowed when no attribute value is specified');
    }
    const value = valueOperand(readAttributeValue(given));
    if (kind === 'PUT') return { kind: 'SET', path, value };
    const type = typeOf(value.value);
    if (membersOf(value.value) !== undefined) return { kind, path, value, isLegacy: true };
    if (kind === 'DELETE') {
      throw invalidParameter(`DELETE action with value is not supported for the type ${type}`);
    }
    if (type === 'N') return { kind, path, value, isLegacy: true };
    if (type !== 'L') throw invalidParameter(`ADD action is not supported for the type ${type}`);
    // The legacy ADD action also appends to lists, which an expression does with `list_append`.
    const list = { kind: 'if_not_exists', path, otherwise: valueOperand({ L: [] }) } as const;
    const longer = { kind: 'list_append', operands: [list, value] } as const;
    return { kind: 'SET', path, value: longer, isLegacy: true };
  });
}
