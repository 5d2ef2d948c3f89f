/**
 * The time that a large write gets before it is hedged or resent. Such a write is slow even on healthy
 * nodes, and each repetition takes several times its size in memory.
 */

const MS_PER_MIB = 250;
/** A repetition must still have time to succeed. */
const TIMEOUT_FRACTION_MAX = 1 / 3;

/** Returns 0 for a value of less than 1 MiB. */
export function transferMs(bytes: number, timeoutMs: number): number {
  return Math.min(Math.floor(bytes / 2 ** 20) * MS_PER_MIB, timeoutMs * TIMEOUT_FRACTION_MAX);
}
