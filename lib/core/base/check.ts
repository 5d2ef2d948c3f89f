/**
 * Validation of the options and arguments that an application passes. Each error names the option,
 * shows the value that was passed and says what was expected.
 */
import { type ErrorCode, messageOf, RingletError, typeName } from '../errors.ts';
import { equivalentName, suggestion } from './suggestion.ts';

/**
 * The default for an omitted options argument. {@link readOptions} skips validation for this
 * object.
 */
export const noOptions = Object.freeze({});

/**
 * Validates the names of options and returns a copy, so that the caller cannot change a value after
 * it was validated. Inherited properties are ignored, so that prototype pollution cannot set
 * options.
 *
 * @param what The kind of option for error messages, such as `node option`.
 * @param elsewhere The paths of related options at other levels, such as `limits.keyBytesMax`. They
 * are suggested if the user has put one of them at this level.
 * @throws {RingletError} RINGLET_OPTION_UNKNOWN if a name is not in `known`, RINGLET_OPTION_INVALID
 * if `options` is not a plain object or cannot be read
 */
export function readOptions<T extends object>(
  what: string,
  options: T,
  known: Readonly<Record<keyof T, true>>,
  elsewhere?: readonly string[],
): T {
  if (options === noOptions) return options;
  const own = copyProperties(what, options);
  for (const name of Object.keys(own)) {
    if (Object.hasOwn(known, name)) continue;
    const advice = adviseOnUnknown(name, Object.keys(known), elsewhere ?? []);
    throw new RingletError('RINGLET_OPTION_UNKNOWN', `Unknown ${what} ${show(name)}`, { advice });
  }
  return own;
}

/**
 * Returns the advice for an unknown option name. An equivalent name at any level is preferred to a
 * similar spelling at this level.
 */
function adviseOnUnknown(
  name: string,
  names: readonly string[],
  elsewhere: readonly string[],
): string {
  const otherNames = elsewhere.map((path) => path.slice(path.lastIndexOf('.') + 1));
  const other = equivalentName(name, names) === null ? equivalentName(name, otherNames) : null;
  if (other === null) return suggestion(name, names) || listValidNames(names);
  const path = elsewhere[otherNames.indexOf(other)]!;
  return `Did you mean ${path === other ? 'the top-level option ' : ''}\`${path}\`?`;
}

/** The maximum number of valid names that an error lists. A longer list would be hard to read. */
const NAMES_LISTED_MAX = 28;

function listValidNames(names: readonly string[]): string {
  return names.length > NAMES_LISTED_MAX
    ? 'See node_modules/ringlet/docs/configuration.md for the valid names.'
    : `Valid names are: ${names.join(', ')}.`;
}

function copyProperties<T extends object>(what: string, options: T): T {
  if (typeName(options) !== 'Object') throw invalidOption(`${what}s`, options, 'a plain object');
  try {
    return { ...options };
  } catch (cause) {
    throw new RingletError(
      'RINGLET_OPTION_INVALID',
      `The ${what}s could not be read because a getter threw: ${messageOf(cause)}`,
      { cause, advice: 'Pass a plain object with data properties.' },
    );
  }
}

/** @throws {RingletError} RINGLET_OPTION_INVALID unless `value` is `true` or `false` */
export function checkBoolean(name: string, value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw invalidOption(name, value, 'true or false');
}

/** @throws {RingletError} RINGLET_OPTION_INVALID unless `value` is a function */
export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== 'function') throw invalidOption(name, value, 'a function');
}

/**
 * Validates a `signal` option, and returns `null` if it was omitted.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID unless `signal` is an AbortSignal
 */
export function checkSignal(signal: unknown): AbortSignal | null {
  if (signal === undefined) return null;
  // The type name is checked too, because jsdom (which Jest uses) has its own AbortSignal class.
  if (signal instanceof AbortSignal || typeName(signal) === 'AbortSignal') {
    return signal as AbortSignal;
  }
  throw invalidOption('signal', signal, 'an AbortSignal');
}

/** @throws {RingletError} RINGLET_OPTION_INVALID unless `value` is one of `allowed` */
export function checkOneOf<T extends string>(
  name: string,
  value: unknown,
  allowed: readonly T[],
): T {
  const found = allowed.find((candidate) => candidate === value);
  if (found === undefined) throw invalidOption(name, value, `one of ${allowed.join(', ')}`);
  return found;
}

export function isInteger(value: unknown, min: number, max: number): value is number {
  return typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max;
}

/** @throws {RingletError} `code` unless `value` is an integer from `min` to `max` */
export function checkInteger(
  name: string,
  value: unknown,
  min: number,
  max: number,
  code: ErrorCode = 'RINGLET_OPTION_INVALID',
): number {
  if (isInteger(value, min, max)) return value;
  throw invalidOption(name, value, `an integer from ${min} to ${max}`, code);
}

/** @throws {RingletError} `code` unless `value` is a number from `min` to `max` */
export function checkNumber(
  name: string,
  value: unknown,
  min: number,
  max: number,
  code: ErrorCode = 'RINGLET_OPTION_INVALID',
): number {
  if (isNumber(value, min, max)) return value;
  throw invalidOption(name, value, `a number from ${min} to ${max}`, code);
}

/** Returns true if `value` is a number from `min` to `max`, which excludes NaN. */
export function isNumber(value: unknown, min: number, max: number): value is number {
  return typeof value === 'number' && value >= min && value <= max;
}

/** Creates the error for an option or argument with an invalid value. */
export function invalidOption(
  name: string,
  value: unknown,
  expected: string,
  code: ErrorCode = 'RINGLET_OPTION_INVALID',
): RingletError {
  return new RingletError(code, `Invalid ${name}: got ${show(value)}, expected ${expected}`);
}

/** Creates the error for two mutually exclusive options. */
export function conflictingOptions(first: string, second: string): RingletError {
  const problem = `The options \`${first}\` and \`${second}\` cannot be used together`;
  return new RingletError('RINGLET_OPTION_INVALID', problem, { advice: 'Pass only one of them.' });
}

/**
 * The names that error messages use for internal operations that do not correspond to one public
 * method.
 */
const operationNames: ReadonlyMap<string, string> = new Map([
  ['scan', 'Scan'],
  ['change', 'Ring change'],
  ['map', 'Map request'],
  ['maps', 'Map request'],
]);

/**
 * Formats an operation's name for the start of an error message. For example, `set` becomes
 * `set()`.
 */
export function callName(operation: string): string {
  return operationNames.get(operation) ?? operation.replace(/^\w+/, '$&()');
}

/** Describes a value for an error message, in one short line. Never throws. */
export function show(value: unknown): string {
  switch (typeof value) {
    case 'string':
      if (value.length > QUOTED_LENGTH_MAX) return `a string of ${value.length} characters`;
      return JSON.stringify(shorten(value));
    case 'bigint':
      return shorten(`${value}n`);
    case 'symbol':
    case 'function':
      return `a ${typeof value}`;
    case 'object':
      return value === null ? 'null' : showObject(typeName(value));
    default:
      return shorten(String(value));
  }
}

/** Longer strings are not quoted, because V8 copies all of a concatenated string to slice it. */
const QUOTED_LENGTH_MAX = 2 ** 24;

function showObject(name: string): string {
  if (name === 'Array') return 'an array';
  return name === 'Object' ? 'an object' : `an object (${show(name)})`;
}

/** Truncates `text` to `lengthMax` characters and an ellipsis. */
export function shorten(text: string, lengthMax = 60): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}
