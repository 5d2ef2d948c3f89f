/**
 * Counts the point reads of buckets and maps, and the cache hits among them. Reads that are part of
 * a write, such as an update or a transaction, are not counted.
 *
 * Invariant: a read counts at most once, however many requests it takes.
 */
export class ReadCounts {
  reads = 0;
  /** The reads that were served without a message to a node. */
  hits = 0;
  /** The reads that are known to have found no record. */
  absent = 0;

  add(isHit = false, isAbsent = false): void {
    this.reads++;
    if (isHit) this.hits++;
    if (isAbsent) this.absent++;
  }
}
