/**
 * Describes a thrown value as JSON, up to a maximum length.
 *
 * Invariant: serialization stops at that length. `JSON.stringify` would first serialize the whole
 * value, and would turn each Buffer into an array that takes many times its size.
 */
import { typeName } from '../core/errors.ts';

/** Deeper values are elided, so that the call stack cannot overflow. */
const DEPTH_MAX = 32;

/**
 * Serializes a value as JSON, truncated at `lengthMax`. Binary data and circular references become
 * placeholders.
 * @throws whatever a getter or `toJSON` throws
 */
export function boundedJson(value: unknown, lengthMax: number): string {
  let text = '';
  for (const token of tokensOf(value, [], lengthMax)) {
    text += token;
    if (text.length >= lengthMax) break;
  }
  return text.slice(0, lengthMax);
}

function* tokensOf(given: unknown, parents: unknown[], lengthMax: number): Generator<string> {
  const value = simplified(given, parents);
  if (typeof value === 'string') yield JSON.stringify(value.slice(0, lengthMax));
  else if (typeof value === 'bigint') yield String(value);
  else if (typeof value !== 'object' || value === null) yield JSON.stringify(value) ?? 'null';
  else {
    const isArray = Array.isArray(value);
    let separator = '';
    yield isArray ? '[' : '{';
    for (const name of isArray ? value.keys() : Object.keys(value)) {
      const member: unknown = Reflect.get(value, name);
      if (!isArray && (member === undefined || typeof member === 'function')) continue;
      yield isArray
        ? separator
        : `${separator}${JSON.stringify(String(name).slice(0, lengthMax))}:`;
      yield* tokensOf(member, [...parents, given], lengthMax);
      separator = ',';
    }
    yield isArray ? ']' : '}';
  }
}

function simplified(value: unknown, parents: readonly unknown[]): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (ArrayBuffer.isView(value)) return `[${value.byteLength} bytes]`;
  if (parents.includes(value)) return '[Circular]';
  if (parents.length >= DEPTH_MAX) return '[…]';
  if (typeName(value) === 'String') return String(value);
  // A nested error has no enumerable message, and its other properties may contain credentials.
  if (typeName(value) === 'Error') return String(value);
  return 'toJSON' in value && typeof value.toJSON === 'function' ? value.toJSON() : value;
}
