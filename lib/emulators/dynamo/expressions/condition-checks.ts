/** Validates the operands of conditions, and produces DynamoDB's error messages. */
import {
  type AttributeValue,
  contentOf,
  typeOf,
  type ValueType,
} from '../values/attribute-value.ts';
import { compareValues } from '../values/compare.ts';
import type { Node, Operand, PredicateName } from './condition-nodes.ts';
import { describePath } from './paths.ts';

const IN_COUNT_MAX = 100;
/** The types that can be ordered: strings, numbers and binary values. */
const orderedTypes: readonly ValueType[] = ['S', 'N', 'B'];

/**
 * Returns the error message for an invalid node, or `null`. Child nodes have already been
 * validated.
 */
export function problemOf(node: Node): string | null {
  switch (node.kind) {
    case 'compare': {
      const { comparator, operands } = node;
      const isOrdered = comparator !== '=' && comparator !== '<>';
      return (
        sameOperand(comparator, operands) ??
        (isOrdered ? wrongType(comparator, operands, orderedTypes) : null)
      );
    }
    case 'between': {
      const [, low, high] = node.operands;
      return wrongType('BETWEEN', node.operands, orderedTypes) ?? wrongBounds(low, high);
    }
    case 'in': {
      const count = node.options.length;
      if (count <= IN_COUNT_MAX) return null;
      return `The IN operator is provided with too many operands; number of operands: ${count}`;
    }
    case 'size':
      return wrongType('size', [node.operand], ['S', 'B', 'SS', 'NS', 'BS', 'L', 'M']);
    case 'predicate':
      return problemOfPredicate(node.name, node.operands);
    default:
      return null;
  }
}

function problemOfPredicate(name: PredicateName, operands: readonly Operand[]): string | null {
  const [first, second] = operands;
  if (name === 'attribute_exists' || name === 'attribute_not_exists') {
    if (operands.length !== 1) return describeCount(name, operands.length);
    return first!.kind === 'path' ? null : describeNoPath(name);
  }
  if (operands.length !== 2) return describeCount(name, operands.length);
  const problem = sameOperand(name, operands);
  if (problem !== null || name === 'contains') return problem;
  return name === 'begins_with' ? wrongType(name, operands, ['S', 'B']) : wrongTypeName(second!);
}

export function describeCount(name: string, count: number): string {
  const problem = 'Incorrect number of operands for operator or function';
  return `${problem}; operator or function: ${name}, number of operands: ${count}`;
}

export function describeNoPath(name: string): string {
  return `Operator or function requires a document path; operator or function: ${name}`;
}

export function describeMisuse(name: string): string {
  return `The function is not allowed to be used this way in an expression; function: ${name}`;
}

export function describeType(name: string, type: string): string {
  const problem = 'Incorrect operand type for operator or function';
  return `${problem}; operator or function: ${name}, operand type: ${type}`;
}

function wrongTypeName(operand: Operand): string | null {
  const types = '{B,NULL,SS,BOOL,L,BS,N,NS,S,M}';
  if (operand.kind !== 'value' || !('S' in operand.value)) {
    const type =
      operand.kind === 'value' ? typeOf(operand.value) : '{NS,SS,L,BS,N,M,B,BOOL,NULL,S}';
    return describeType('attribute_type', type);
  }
  if (types.slice(1, -1).split(',').includes(operand.value.S)) return null;
  return `Invalid attribute type name found; type: ${operand.value.S}, valid types: ${types}`;
}

/**
 * Returns the error message for the first constant or `size()` operand of a disallowed type, or
 * `null`.
 */
function wrongType(
  operator: string,
  operands: readonly Operand[],
  types: readonly ValueType[],
): string | null {
  for (const operand of operands) {
    // The type of an attribute is unknown until the item is read.
    if (operand.kind === 'path') continue;
    const type = operand.kind === 'size' ? 'N' : typeOf(operand.value);
    if (!types.includes(type)) return describeType(operator, type);
  }
  return null;
}

function sameOperand(operator: string, [first, second]: readonly Operand[]): string | null {
  if (first?.kind !== 'path' || second?.kind !== 'path') return null;
  const path = describePath(first.path);
  if (path !== describePath(second.path)) return null;
  const rule = 'must be distinct from the remaining operands for this operator or function';
  return `The first operand ${rule}; operator: ${operator}, first operand: ${path}`;
}

function wrongBounds(low: Operand, high: Operand): string | null {
  if (low.kind !== 'value' || high.kind !== 'value') return null;
  const isSameType = typeOf(low.value) === typeOf(high.value);
  if (isSameType && (compareValues(low.value, high.value) ?? 0) <= 0) return null;
  const rule = isSameType
    ? 'requires upper bound to be greater than or equal to lower bound'
    : 'requires same data type for lower and upper bounds';
  const bounds = `lower bound operand: AttributeValue: ${describeValue(low.value)}, upper bound operand: AttributeValue: ${describeValue(high.value)}`;
  return `The BETWEEN operator ${rule}; ${bounds}`;
}

function describeValue(value: AttributeValue): string {
  return `{${typeOf(value)}:${String(contentOf(value))}}`;
}
