/** Rules out fields of a JSON value without parsing it, which makes sparse indexes cheap. */

const QUOTE = 0x22;
const DOT = 0x2e;
const OPENING_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const OPENING_BRACE = 0x7b;
const ASCII_MAX = 0x7e;
/** Longer values are not searched, because a search that finds the field is wasted. */
const BYTES_MAX = 4096;

/**
 * Returns true if a JSON value certainly has no field at a dotted path. That is the case for an object
 * in which no string starts with the first name of the path, and which has no escape sequences.
 */
export function lacksField(json: Uint8Array, path: string): boolean {
  if (json[0] !== OPENING_BRACE || json.length > BYTES_MAX) return false;
  for (let at = 1; at < json.length; at++) {
    const byte = json[at];
    if (byte === BACKSLASH || (byte === QUOTE && mayStartWith(json, at + 1, path))) return false;
  }
  return true;
}

function mayStartWith(json: Uint8Array, start: number, path: string): boolean {
  for (let index = 0; index < path.length; index++) {
    const code = path.charCodeAt(index);
    if (code === DOT || code === OPENING_BRACKET || code > ASCII_MAX) return true;
    if (json[start + index] !== code) return false;
  }
  return true;
}
