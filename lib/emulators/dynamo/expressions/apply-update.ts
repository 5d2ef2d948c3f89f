/**
 * Applies the actions of an `UpdateExpression` to an item.
 *
 * Invariants:
 * 1. All values are computed from the original item, so the order of the actions does not matter.
 * 2. The original item is not modified.
 */
import { validationError } from '../errors.ts';
import {
  type AttributeValue,
  emptyItem,
  type Item,
  membersOf,
  type SetType,
  setOf,
  typeOf,
} from '../values/attribute-value.ts';
import { addDecimals, formatDecimal, negateDecimal, parseDecimal } from '../values/decimal.ts';
import { type Path, valueAt } from './paths.ts';
import type { Action, NewValue } from './update.ts';

/** The value that an action writes to a path. `undefined` removes the attribute. */
interface Change {
  readonly path: Path;
  readonly value: AttributeValue | undefined;
}

const WRONG_OPERAND = 'An operand in the update expression has an incorrect data type';

type Container = { [step: string | number]: AttributeValue } | AttributeValue[];

/**
 * Returns the updated item.
 * @throws {DynamoError} ValidationException if a path is invalid for the item, or an operand has
 * the wrong type
 */
export function applyUpdate(item: Item, actions: readonly Action[]): Item {
  const changes = actions.map((action) => ({
    path: action.path,
    value: action.isLegacy ? legacyValueAfter(action, item) : valueAfter(action, item),
  }));
  const next = Object.assign(emptyItem(), item);
  for (const name of new Set(changes.map(({ path }) => path[0]))) {
    if (next[name] !== undefined) next[name] = copyOf(next[name]);
  }
  // List elements are appended in index order. Removals come last and in reverse order, because
  // each one shifts the elements after it.
  const isRemoval = ({ value }: Change) => value === undefined;
  const byPath = changes.toSorted((a, b) => comparePaths(a.path, b.path));
  for (const change of byPath) if (!isRemoval(change)) apply(next, change);
  for (const change of byPath.reverse()) if (isRemoval(change)) apply(next, change);
  return next;
}

function comparePaths(a: Path, b: Path): number {
  for (let index = 0; index < Math.min(a.length, b.length); index++) {
    const [left, right] = [a[index]!, b[index]!];
    if (left === right) continue;
    if (typeof left === 'number' && typeof right === 'number') return left - right;
    return left < right ? -1 : 1;
  }
  return a.length - b.length;
}

function apply(item: Record<string, AttributeValue>, { path, value }: Change): void {
  let container: Container = item;
  for (const [index, step] of path.slice(0, -1).entries()) {
    container = insideOf(stepInto(container, step), path[index + 1]!);
  }
  const last = path.at(-1)!;
  if (Array.isArray(container)) {
    const index = last as number;
    if (value === undefined) container.splice(index, 1);
    else container[Math.min(index, container.length)] = value;
  } else if (value === undefined) {
    delete container[last];
  } else {
    container[last] = value;
  }
}

function stepInto(container: Container, step: string | number): AttributeValue | undefined {
  return Array.isArray(container) ? container[step as number] : container[step];
}

/**
 * Returns the list or map inside a value, and throws if its type does not match the next path step.
 */
function insideOf(value: AttributeValue | undefined, next: string | number): Container {
  if (value !== undefined) {
    if (typeof next === 'number' && 'L' in value) return value.L as AttributeValue[];
    if (typeof next === 'string' && 'M' in value) return value.M as Record<string, AttributeValue>;
  }
  throw validationError(
    'The document path provided in the update expression is invalid for update',
  );
}

/** Returns a deep copy of a value's lists and maps, which may then be mutated. */
function copyOf(value: AttributeValue): AttributeValue {
  if ('L' in value) return { L: value.L.map(copyOf) };
  if (!('M' in value)) return value;
  const copy = emptyItem();
  for (const name of Object.keys(value.M)) copy[name] = copyOf(value.M[name]!);
  return { M: copy };
}

function legacyValueAfter(action: Action, item: Item): AttributeValue | undefined {
  try {
    return valueAfter(action, item);
  } catch (error) {
    if ((error as Error).message !== WRONG_OPERAND) throw error;
    throw validationError('Type mismatch for attribute to update');
  }
}

function valueAfter(action: Action, item: Item): AttributeValue | undefined {
  if (action.kind === 'REMOVE') return undefined;
  if (action.kind === 'SET') return copyOf(compute(action.value, item));
  const { value } = action.value;
  const old = valueAt(item, action.path);
  if (action.kind === 'ADD') return old === undefined ? value : added(old, value);
  return old && without(old, value);
}

function added(old: AttributeValue, value: AttributeValue): AttributeValue {
  if ('N' in value) return sum(old, value, false);
  return setOf(sameSetType(old, value), [...new Set([...membersOf(old)!, ...membersOf(value)!])]);
}

/**
 * Removes members from a set. DynamoDB has no empty sets, so removing the last member removes the
 * attribute.
 */
function without(old: AttributeValue, value: AttributeValue): AttributeValue | undefined {
  const type = sameSetType(old, value);
  const removed = new Set(membersOf(value));
  const members = membersOf(old)!.filter((member) => !removed.has(member));
  return members.length === 0 ? undefined : setOf(type, members);
}

function sameSetType(a: AttributeValue, b: AttributeValue): SetType {
  const type = typeOf(a);
  if (type !== typeOf(b) || membersOf(a) === undefined) throw wrongOperand();
  return type as SetType;
}

function compute(value: NewValue, item: Item): AttributeValue {
  switch (value.kind) {
    case 'value':
      return value.value;
    case 'path': {
      const found = valueAt(item, value.path);
      if (found !== undefined) return found;
      throw validationError(
        'The provided expression refers to an attribute that does not exist in the item',
      );
    }
    case 'if_not_exists':
      return valueAt(item, value.path) ?? compute(value.otherwise, item);
    case 'list_append': {
      const [first, second] = value.operands.map((operand) => compute(operand, item));
      if (!('L' in first!) || !('L' in second!)) throw wrongOperand();
      return { L: [...first.L, ...second.L] };
    }
    case '+':
    case '-': {
      const [first, second] = value.operands.map((operand) => compute(operand, item));
      return sum(first!, second!, value.kind === '-');
    }
  }
}

function sum(a: AttributeValue, b: AttributeValue, isNegative: boolean): AttributeValue {
  if (!('N' in a) || !('N' in b)) throw wrongOperand();
  const second = parseDecimal(b.N);
  const added = addDecimals(parseDecimal(a.N), isNegative ? negateDecimal(second) : second);
  return { N: formatDecimal(added) };
}

function wrongOperand(): Error {
  return validationError(WRONG_OPERAND);
}
