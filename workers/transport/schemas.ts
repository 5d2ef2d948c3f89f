/**
 * Schema combinators that validate the structure of values received from another process.
 */
import { isInteger, isNumber } from '../../lib/core/base/check.ts';

/** A predicate that is true for values that match the schema. */
export type Schema = (value: unknown) => boolean;

export const text: Schema = (value) => typeof value === 'string';
export const flag: Schema = (value) => typeof value === 'boolean';

/** Matches a number that is 0 or greater, including infinity. */
export const nonNegative: Schema = (value) => isNumber(value, 0, Number.POSITIVE_INFINITY);

export function integer(min = 0, max = Number.MAX_SAFE_INTEGER): Schema {
  return (value) => isInteger(value, min, max);
}

export function oneOf(...values: readonly unknown[]): Schema {
  return (value) => values.includes(value);
}

export function either(...schemas: readonly Schema[]): Schema {
  return (value) => schemas.some((schema) => schema(value));
}

export function listOf(schema: Schema, countMin = 0): Schema {
  return (value) => {
    if (!Array.isArray(value) || value.length < countMin) return false;
    // An indexed loop is needed because array methods such as `every` skip the holes of a sparse
    // array.
    for (let index = 0; index < value.length; index++) if (!schema(value[index])) return false;
    return true;
  };
}

/** Matches an array with exactly these elements. */
export function tuple(...schemas: readonly Schema[]): Schema {
  return (value) =>
    Array.isArray(value) &&
    value.length === schemas.length &&
    schemas.every((schema, index) => schema(value[index]));
}

/** Matches an object with these properties. Additional properties are allowed. */
export function struct(members: Readonly<Record<string, Schema>>): Schema {
  const schemas = Object.entries(members);
  return (value) =>
    typeof value === 'object' &&
    value !== null &&
    schemas.every(([name, schema]) => schema((value as Readonly<Record<string, unknown>>)[name]));
}
