/**
 * The buckets that are known to have had records with a lower replication factor than the cluster's. Each node
 * finds its own (`actors/replica/low-factor-search.ts`), and the host passes them on to all clients, which then
 * check their reads of those buckets (`lib/buckets/replication-check.ts`).
 *
 * An entry is never withdrawn, so it does not prove that such records still exist.
 */

/** A bucket's key prefix, and a replication factor of its records. */
export type LowFactor = readonly [prefix: string, n: number];

/** Bounds the memory of an application that creates a bucket for each customer. The oldest entry is evicted. */
export const BUCKET_COUNT_MAX = 10_000;

export class LowFactors {
  private readonly factors = new Map<string, number>();

  get all(): LowFactor[] {
    return [...this.factors];
  }

  /** Returns the lowest known replication factor of a bucket. */
  of(prefix: string): number | undefined {
    return this.factors.get(prefix);
  }

  /** Returns `true` if no equal or lower factor was known. */
  add([prefix, n]: LowFactor): boolean {
    const { factors } = this;
    if (n >= (factors.get(prefix) ?? Number.POSITIVE_INFINITY)) return false;
    factors.set(prefix, n);
    if (factors.size > BUCKET_COUNT_MAX) factors.delete(factors.keys().next().value!);
    return true;
  }
}
