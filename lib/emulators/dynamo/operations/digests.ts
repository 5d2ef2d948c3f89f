/**
 * Canonical JSON and digests of requests, which identify equal requests regardless of the order of
 * attributes and set members.
 */
import { createHash } from 'node:crypto';

const setTypes: ReadonlySet<string> = new Set(['SS', 'NS', 'BS']);

/**
 * Returns an order-independent digest. Go and Rust clients serialize maps and sets in a different
 * order each time.
 */
export function digestOf(content: unknown): Buffer {
  return createHash('sha256').update(canonicalText(content)).digest();
}

/** Returns canonical JSON, in which object keys and set members are sorted. */
export function canonicalText(content: unknown): string {
  return JSON.stringify(content, inOrder);
}

function inOrder(name: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (!Array.isArray(value)) {
    return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
  }
  const isSet = setTypes.has(name) && value.every((member) => typeof member === 'string');
  return isSet ? value.toSorted() : value;
}
