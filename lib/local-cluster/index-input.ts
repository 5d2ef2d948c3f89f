/** Parses the index values that users type into the REPL and the web UI. */
import { isJson, parseTyped } from '../core/base/json-editing.ts';

type Value = string | number | boolean | null | Date | Uint8Array;

/** The advice for a query without results whose value has another type than the indexed field. */
export const TYPE_ADVICE = 'Write the value as JSON, such as 5, "5" or "2026-01-31T12:00:00Z".';

/** No index has more fields. A longer array is passed on unchanged, and the query rejects it. */
const VALUE_COUNT_MAX = 8;

/**
 * Returns the conditions that together find a typed value, in index order. Input that is not valid
 * JSON is a string. Dates and Buffers are displayed like strings, so such text stands for both types.
 */
export function indexConditionsOf(
  text: string,
): { readonly equals: Value[]; readonly mixedTypes: boolean }[] {
  const parsed = (isJson(text) ? JSON.parse(text) : text) as Value | Value[];
  const values = Array.isArray(parsed) ? parsed : [parsed];
  if (values.length > VALUE_COUNT_MAX) return [{ equals: values, mixedTypes: false }];
  let tuples: Value[][] = [[]];
  for (const value of values)
    tuples = tuples.flatMap((tuple) => meaningsOf(value).map((meaning) => [...tuple, meaning]));
  return tuples.map((equals) => ({ equals, mixedTypes: tuples.length > 1 }));
}

function meaningsOf(value: Value): Value[] {
  const typed = typeof value === 'string' ? parseTyped(value) : null;
  if (typed === null) return [value];
  return 'getTime' in typed ? [typed, value] : [value, typed];
}
