/** Parses an `UpdateExpression` into a list of SET, REMOVE, ADD and DELETE actions. */
import { typeOf, type ValueType } from '../values/attribute-value.ts';
import { describeCount, describeMisuse, describeNoPath, describeType } from './condition-checks.ts';
import { isPredicateName } from './condition-nodes.ts';
import {
  ErrorRank,
  ExpressionReader,
  type PathOperand,
  type ValueOperand,
} from './expression-reader.ts';
import type { Path } from './paths.ts';
import type { Placeholders } from './placeholders.ts';

export type NewValue =
  | PathOperand
  | ValueOperand
  | { readonly kind: '+' | '-'; readonly operands: readonly [NewValue, NewValue] }
  | { readonly kind: 'if_not_exists'; readonly path: Path; readonly otherwise: NewValue }
  | { readonly kind: 'list_append'; readonly operands: readonly [NewValue, NewValue] };

export type Action = (
  | { readonly kind: 'SET'; readonly path: Path; readonly value: NewValue }
  | { readonly kind: 'REMOVE'; readonly path: Path }
  | { readonly kind: 'ADD' | 'DELETE'; readonly path: Path; readonly value: ValueOperand }
) & {
  /**
   * True if the action comes from the legacy parameter `AttributeUpdates`, which has different
   * error messages.
   */
  readonly isLegacy?: boolean;
};

const sections = ['SET', 'REMOVE', 'ADD', 'DELETE'] as const;

/** DynamoDB's names for types in error messages about ADD and DELETE. */
const typeNames: Partial<Record<ValueType, string>> = {
  S: 'STRING',
  N: 'NUMBER',
  B: 'BINARY',
  NULL: 'NULL',
  BOOL: 'BOOLEAN',
  L: 'LIST',
  M: 'MAP',
};

/**
 * Parses an update expression.
 * @param text The expression, or already parsed actions, which are returned unchanged.
 * @throws {DynamoError} ValidationException
 */
export function readUpdate(
  text: string | readonly Action[],
  placeholders: Placeholders,
): readonly Action[] {
  if (typeof text !== 'string') return text;
  const reader = new ExpressionReader('UpdateExpression', text, placeholders);
  const actions: Action[] = [];
  const seen = new Set<string>();
  do {
    const section = sections.find((keyword) => reader.takeKeyword(keyword));
    if (section === undefined) throw reader.unexpected();
    if (seen.has(section)) {
      const problem = 'section can only be used once in an update expression;';
      reader.deferError(ErrorRank.section, `The "${section}" ${problem}`);
    }
    seen.add(section);
    actions.push(...reader.readList(() => readAction(reader, section)));
  } while (!reader.isAtEnd);
  reader.checkPaths(actions.map(({ path }) => path));
  reader.finish();
  return actions;
}

function readAction(reader: ExpressionReader, kind: Action['kind']): Action {
  reader.countOperator();
  const { path } = reader.readPath();
  if (kind === 'REMOVE') return { kind, path };
  if (kind === 'SET') {
    reader.expectSymbol('=');
    return { kind, path, value: readSum(reader) };
  }
  const value = reader.readValue();
  const type = typeOf(value.value);
  const name = typeNames[type];
  if (name !== undefined && !(kind === 'ADD' && type === 'N')) {
    const problem = 'Incorrect operand type for operator or function';
    reader.deferError(ErrorRank.operand, `${problem}; operator: ${kind}, operand type: ${name}`);
  }
  return { kind, path, value };
}

function readSum(reader: ExpressionReader): NewValue {
  const first = readOperand(reader);
  const kind = (['+', '-'] as const).find((sign) => reader.takeSymbol(sign));
  if (kind === undefined) return first;
  reader.countOperator();
  return checked(reader, { kind, operands: [first, readOperand(reader)] });
}

function readOperand(reader: ExpressionReader): NewValue {
  const enclosed = reader.readEnclosed(() => readSum(reader));
  if (enclosed !== undefined) return enclosed;
  if (reader.token.kind === ':') return reader.readValue();
  return reader.isAtFunction ? readFunction(reader) : reader.readPath();
}

function readFunction(reader: ExpressionReader): NewValue {
  reader.countOperator();
  const name = reader.take('word');
  const operands = reader.readArguments(() => readOperand(reader));
  if (name !== 'if_not_exists' && name !== 'list_append') {
    const isCondition = name === 'size' || isPredicateName(name);
    const problem = isCondition
      ? 'The function is not allowed in an update expression'
      : 'Invalid function name';
    reader.deferError(ErrorRank.functionName, `${problem}; function: ${name}`);
  } else {
    const isNested = name === 'list_append' && operands.some(({ kind }) => kind === name);
    if (isNested && operands.length === 2) {
      reader.deferError(ErrorRank.misusedFunction, describeMisuse(name));
    }
    const value = valueOfFunction(name, operands);
    if (typeof value !== 'string') return value;
    reader.deferError(ErrorRank.operand, value);
  }
  return operands[0]!;
}

/** Returns the node for a function call, or an error message if its operands are invalid. */
export function valueOfFunction(
  name: 'if_not_exists' | 'list_append',
  operands: readonly NewValue[],
): NewValue | string {
  const [first, second] = operands as readonly [NewValue, NewValue];
  if (operands.length !== 2) return describeCount(name, operands.length);
  if (name === 'if_not_exists') {
    if (first.kind !== 'path') return describeNoPath(name);
    return { kind: name, path: first.path, otherwise: second };
  }
  const value: NewValue = { kind: name, operands: [first, second] };
  return problemOfValue(value) ?? value;
}

function checked(reader: ExpressionReader, value: NewValue): NewValue {
  const problem = problemOfValue(value);
  if (problem !== null) reader.deferError(ErrorRank.operand, problem);
  return value;
}

/** Returns the error message for the first constant operand of the wrong type, or `null`. */
export function problemOfValue(value: NewValue): string | null {
  if (!('operands' in value)) return null;
  const expected = value.kind === 'list_append' ? 'L' : 'N';
  for (const operand of value.operands) {
    if (operand.kind !== 'value') continue;
    const type = typeOf(operand.value);
    if (type !== expected) return describeType(value.kind, type);
  }
  return null;
}
