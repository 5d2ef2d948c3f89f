/**
 * Attribute values in DynamoDB's wire format, such as `{ "S": "tea" }`, and their validation. Items
 * are also stored in this format.
 *
 * Invariants of the values that {@link readAttributeValue} returns:
 * 1. A value has exactly one type.
 * 2. Numbers are in canonical form (see `decimal.ts`), so equal numbers are equal strings.
 * 3. Maps have no prototype, so `__proto__` is an ordinary name.
 * 4. The members of a set are sorted. Items stored by earlier releases may have unsorted sets.
 */
import { invalidParameter, serializationError, validationError } from '../errors.ts';
import { compareDecimals, formatDecimal, parseDecimal } from './decimal.ts';

export type AttributeValue =
  | { readonly S: string }
  | { readonly N: string }
  /** A binary value, encoded as Base64. */
  | { readonly B: string }
  | { readonly BOOL: boolean }
  | { readonly NULL: true }
  | { readonly SS: readonly string[] }
  | { readonly NS: readonly string[] }
  | { readonly BS: readonly string[] }
  | { readonly L: readonly AttributeValue[] }
  | { readonly M: Item };

/** Attributes by name, which form an item or a nested map. */
export type Item = { readonly [name: string]: AttributeValue };

export type ValueType = 'S' | 'N' | 'B' | 'BOOL' | 'NULL' | 'SS' | 'NS' | 'BS' | 'L' | 'M';
export type SetType = 'SS' | 'NS' | 'BS';

const valueTypes: readonly ValueType[] = [
  'S',
  'N',
  'B',
  'BOOL',
  'NULL',
  'SS',
  'NS',
  'BS',
  'L',
  'M',
];

const NAME_BYTES_MAX = 65_535;
/** The maximum nesting depth of lists and maps in an attribute. */
const DEPTH_MAX = 32;
/**
 * Upper bounds on the attribute names and the elements that fit into a 400 KB item. The counts are
 * checked first, because validating the millions of values that fit into a request would take
 * seconds.
 */
const NAME_COUNT_MAX = 150_000;
const ELEMENT_COUNT_MAX = 400 * 1024;

export function typeOf(value: AttributeValue): ValueType {
  for (const type in value) return type as ValueType;
  throw new TypeError('an attribute value without a type');
}

/** Returns the content of an attribute value without its type tag. */
export function contentOf(value: AttributeValue): unknown {
  return (value as Record<string, unknown>)[typeOf(value)];
}

/** Returns the members of a set, or `undefined` if the value is not a set. */
export function membersOf(value: AttributeValue): readonly string[] | undefined {
  if ('SS' in value) return value.SS;
  if ('NS' in value) return value.NS;
  return 'BS' in value ? value.BS : undefined;
}

/**
 * Returns an item's own attribute. Items from `JSON.parse` have a prototype, whose properties must
 * be ignored.
 */
export function attributeOf(item: Item, name: string): AttributeValue | undefined {
  return Object.hasOwn(item, name) ? item[name] : undefined;
}

export function emptyItem(): Record<string, AttributeValue> {
  return Object.create(null) as Record<string, AttributeValue>;
}

/** Returns DynamoDB's error message if an attribute name is too long, or `null`. */
export function problemOfName(name: string): string | null {
  // A UTF-16 code unit takes at most three bytes, so short names need no exact byte count.
  if (name.length * 3 <= NAME_BYTES_MAX || Buffer.byteLength(name) <= NAME_BYTES_MAX) return null;
  return 'Attribute name is too large, must be less than 65536 bytes';
}

/**
 * Validates and normalizes the attributes of an item.
 * @throws {DynamoError} ValidationException
 */
export function readItem(given: Readonly<Record<string, unknown>>, depth = 0): Item {
  const item = emptyItem();
  for (const name of Object.keys(given)) {
    const problem = problemOfName(name);
    if (problem !== null) throw invalidParameter(problem);
    item[name] = readAttributeValue(given[name], depth);
  }
  return item;
}

/**
 * Validates and normalizes a value that has passed {@link checkValueTypes}.
 * @throws {DynamoError} ValidationException
 */
export function readAttributeValue(given: unknown, depth = 0): AttributeValue {
  const value = given as Record<string, never>;
  const types = valueTypes.filter((type) => value[type] !== undefined && value[type] !== null);
  const [type] = types;
  if (type === undefined) {
    throw validationError(
      'Supplied AttributeValue is empty, must contain exactly one of the supported datatypes',
    );
  }
  if (types.length > 1) {
    throw validationError(
      'Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported datatypes',
    );
  }
  switch (type) {
    case 'S':
      return { S: value[type]! };
    case 'B':
      return { B: value[type]! };
    case 'BOOL':
      return { BOOL: value[type]! };
    case 'N':
      return { N: readNumber(value[type]!) };
    case 'NULL':
      if (value[type]) return { NULL: true };
      throw invalidParameter('Null attribute value types must have the value of true');
    case 'SS':
    case 'NS':
    case 'BS':
      return readSet(type, value[type]!);
    case 'L':
      checkDepth(depth);
      return { L: (value[type]! as unknown[]).map((part) => readAttributeValue(part, depth + 1)) };
    case 'M':
      checkDepth(depth);
      return { M: readItem(value[type]!, depth + 1) };
  }
}

function checkDepth(depth: number): void {
  if (depth >= DEPTH_MAX) throw tooDeep();
}

export function tooDeep(): Error {
  return validationError(
    'Nesting Levels have exceeded supported limits: Attributes in the item have nested levels beyond supported limit',
  );
}

function readNumber(text: string): string {
  return formatDecimal(parseDecimal(text));
}

function readSet(type: SetType, given: readonly string[]): AttributeValue {
  if (given.length === 0) {
    const problems = {
      SS: 'An string set  may not be empty',
      NS: 'An number set  may not be empty',
      BS: 'Binary sets should not be empty',
    };
    throw invalidParameter(problems[type]);
  }
  if (type === 'NS') {
    const numbers = given.map(readNumber);
    if (!hasDuplicates(numbers)) return setOf(type, numbers);
    throw validationError('Input collection contains duplicates');
  }
  if (hasDuplicates(given)) {
    const suffix = type === 'BS' ? 'of type BS ' : ' ';
    throw invalidParameter(`Input collection [${given.join(', ')}]${suffix}contains duplicates.`);
  }
  return setOf(type, given);
}

/**
 * Builds a sorted set. DynamoDB guarantees no order, but tests written for DynamoDB Local rely on
 * its sorting.
 */
export function setOf(type: SetType, members: readonly string[]): AttributeValue {
  if (type === 'SS') return { SS: members.toSorted() };
  if (type === 'BS') return { BS: sortedBy(members, bytesOf, Buffer.compare) };
  return { NS: sortedBy(members, Number, (a, b) => a - b, compareExactly) };
}

function bytesOf(base64: string): Buffer {
  return Buffer.from(base64, 'base64');
}

/** Compares numbers exactly. It breaks ties between numbers that round to the same double. */
function compareExactly(a: string, b: string): number {
  return compareDecimals(parseDecimal(a), parseDecimal(b));
}

/** Sorts set members, and converts each member only once instead of for every comparison. */
function sortedBy<T>(
  members: readonly string[],
  convert: (member: string) => T,
  compare: (a: T, b: T) => number,
  compareEqual: (a: string, b: string) => number = () => 0,
): string[] {
  return members
    .map((member) => ({ member, value: convert(member) }))
    .sort((a, b) => compare(a.value, b.value) || compareEqual(a.member, b.member))
    .map(({ member }) => member);
}

function hasDuplicates(texts: readonly string[]): boolean {
  return new Set(texts).size < texts.length;
}

/**
 * Checks that all parts of an attribute value have the right JSON types.
 * @throws {DynamoError} SerializationException, or ValidationException if the value is nested too
 * deeply
 */
export function checkValueTypes(given: unknown, depth = 0): void {
  // This loose limit only bounds the recursion. `readAttributeValue` checks the exact limit later.
  if (depth > DEPTH_MAX + 1) checkDepth(depth);
  const value = expectObject(given);
  for (const type of valueTypes) {
    const content = value[type];
    if (content === undefined || content === null) continue;
    if (type === 'BOOL' || type === 'NULL') {
      if (typeof content !== 'boolean') throw wrongType(content, 'Boolean');
    } else if (type === 'S' || type === 'N') {
      expectText(content);
    } else if (type === 'B') {
      expectBase64(content);
    } else if (type === 'M') {
      const map = expectObject(content);
      for (const name of namesOf(map)) checkValueTypes(map[name], depth + 1);
    } else {
      const check = { SS: expectText, NS: expectText, BS: expectBase64, L: null }[type];
      for (const part of expectList(content)) {
        if (check === null) checkValueTypes(part, depth + 1);
        else check(part);
      }
    }
  }
}

/** @throws {DynamoError} SerializationException */
export function expectObject(given: unknown): Record<string, unknown> {
  if (Array.isArray(given)) throw wrongType(given, 'Object');
  if (typeof given !== 'object' || given === null)
    throw serializationError('Unexpected field type');
  return given as Record<string, unknown>;
}

/**
 * Returns the keys of an object.
 * @throws {DynamoError} ValidationException if there are more than an item can hold
 */
export function namesOf(content: object): readonly string[] {
  const names = Object.keys(content);
  checkCount(names.length, NAME_COUNT_MAX);
  return names;
}

function checkCount(count: number, countMax: number): void {
  if (count > countMax) throw validationError('Item size has exceeded the maximum allowed size');
}

/** @throws {DynamoError} SerializationException */
export function expectList(given: unknown): unknown[] {
  if (Array.isArray(given)) {
    checkCount(given.length, ELEMENT_COUNT_MAX);
    return given;
  }
  if (typeof given !== 'object') throw serializationError('Unexpected field type');
  throw serializationError('Start of structure or map found where not expected');
}

/** @throws {DynamoError} SerializationException */
export function expectText(given: unknown): string {
  if (typeof given === 'string') return given;
  throw wrongType(given, 'String');
}

function expectBase64(given: unknown): void {
  if (typeof given !== 'string') {
    throw serializationError('only base64-encoded strings are convertible to bytes');
  }
  if (given.length % 4 !== 0) {
    throw serializationError(
      `Base64 encoded length is expected a multiple of 4 bytes but found: ${given.length}`,
    );
  }
  // Node.js ignores invalid Base64 characters, so a round trip is needed to detect them.
  if (Buffer.from(given, 'base64').toString('base64') !== given) {
    throw serializationError('Invalid Base64 text');
  }
}

/** Returns DynamoDB's error for a JSON value of the wrong type. */
export function wrongType(given: unknown, expected: string): Error {
  if (Array.isArray(given)) {
    return serializationError('Unrecognized collection type class java.util.ArrayList');
  }
  if (typeof given === 'object') {
    return serializationError('Start of structure or map found where not expected');
  }
  const number = Number.isInteger(given) ? 'NUMBER' : 'DECIMAL';
  const names = { string: 'STRING', number, boolean: given ? 'TRUE' : 'FALSE' };
  const name = names[typeof given as keyof typeof names];
  return serializationError(`${name}_VALUE cannot be converted to ${expected}`);
}
