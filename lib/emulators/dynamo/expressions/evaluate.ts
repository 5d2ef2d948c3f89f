/**
 * Evaluates a condition against an item. A missing item is treated as an item without attributes.
 */
import { type AttributeValue, type Item, membersOf, typeOf } from '../values/attribute-value.ts';
import { compareValues, equalValues } from '../values/compare.ts';
import { lengthOf } from '../values/item-size.ts';
import type { Condition, Operand, PredicateName } from './condition-nodes.ts';
import { valueAt } from './paths.ts';
import type { Comparator } from './token-reader.ts';

type Value = AttributeValue | undefined;

export function matchesCondition(condition: Condition, item: Item): boolean {
  switch (condition.kind) {
    case 'and':
      return condition.conditions.every((part) => matchesCondition(part, item));
    case 'or':
      return condition.conditions.some((part) => matchesCondition(part, item));
    case 'not':
      return !matchesCondition(condition.condition, item);
    case 'compare': {
      const [left, right] = condition.operands.map((operand) => operandValue(operand, item));
      return compare(condition.comparator, left, right);
    }
    case 'between': {
      const [value, low, high] = condition.operands.map((operand) => operandValue(operand, item));
      return compare('>=', value, low) && compare('<=', value, high);
    }
    case 'in': {
      const value = operandValue(condition.operand, item);
      return condition.options.some((option) => compare('=', value, operandValue(option, item)));
    }
    case 'predicate': {
      const [first, second] = condition.operands.map((operand) => operandValue(operand, item));
      return predicates[condition.name](first, second);
    }
  }
}

function operandValue(operand: Operand, item: Item): Value {
  if (operand.kind === 'value') return operand.value;
  if (operand.kind === 'path') return valueAt(item, operand.path);
  const value = operandValue(operand.operand, item);
  const length = value && lengthOf(value);
  return length === undefined ? undefined : { N: String(length) };
}

/**
 * Compares two values. A missing attribute is unequal to everything, and fails all ordering
 * comparisons.
 */
function compare(comparator: Comparator, left: Value, right: Value): boolean {
  if (left === undefined || right === undefined) return comparator === '<>';
  if (comparator === '=') return equalValues(left, right);
  if (comparator === '<>') return !equalValues(left, right);
  const order = compareValues(left, right);
  if (order === undefined) return false;
  if (comparator === '<') return order < 0;
  if (comparator === '<=') return order <= 0;
  return comparator === '>' ? order > 0 : order >= 0;
}

const predicates: Readonly<Record<PredicateName, (first: Value, second: Value) => boolean>> = {
  attribute_exists: (value) => value !== undefined,
  attribute_not_exists: (value) => value === undefined,
  attribute_type: (value, type) =>
    value !== undefined && type !== undefined && 'S' in type && typeOf(value) === type.S,
  begins_with: (value, start) => {
    if (value === undefined || start === undefined) return false;
    if ('S' in value && 'S' in start) return value.S.startsWith(start.S);
    return 'B' in value && 'B' in start && binaryOf(value.B).startsWith(binaryOf(start.B));
  },
  contains: (value, part) => {
    if (value === undefined || part === undefined) return false;
    if ('S' in value) return 'S' in part && value.S.includes(part.S);
    if ('B' in value) return 'B' in part && binaryOf(value.B).includes(binaryOf(part.B));
    if ('L' in value) return value.L.some((member) => equalValues(member, part));
    const type = typeOf(part);
    if (typeOf(value) !== `${type}S`) return false;
    return membersOf(value)!.includes((part as Record<string, string>)[type]!);
  },
};

/** Decodes Base64 into a string with one character per byte. */
function binaryOf(base64: string): string {
  return Buffer.from(base64, 'base64').toString('latin1');
}
