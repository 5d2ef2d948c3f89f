/** Compares the results that the nodes of a batched get return for one key. */
import type { RecordKey } from '../../core/base/address.ts';
import { copyBytes } from '../../core/base/bytes.ts';
import { isDeferred, matchesDeferred } from '../../core/store/deferred-records.ts';

/** A comparison ends once: with the agreed result, or with `null` at the first missing or different one. */
export class ReplicaComparison {
  readonly deadlineMs: number;
  private readonly key: RecordKey;
  private readonly onEnd: (agreed: Uint8Array | null) => void;
  private leftCount: number;
  /** The record if it has arrived, and otherwise the first result. */
  private agreed: Uint8Array | null = null;

  constructor(
    key: RecordKey,
    count: number,
    deadlineMs: number,
    onEnd: ReplicaComparison['onEnd'],
  ) {
    this.key = key;
    this.leftCount = count;
    this.deadlineMs = deadlineMs;
    this.onEnd = onEnd;
  }

  onResult(result: Uint8Array | null): void {
    const { key, agreed } = this;
    if (this.leftCount === 0) return;
    if (result === null || (agreed !== null && !isSameRecord(key, agreed, result))) {
      this.leftCount = 0;
      return this.onEnd(null);
    }
    if (agreed === null || !isDeferred(result)) this.agreed = copyBytes(result);
    if (--this.leftCount === 0) this.onEnd(this.agreed);
  }
}

/** Compares two results, of which at most one is a complete record. */
function isSameRecord(key: RecordKey, a: Uint8Array, b: Uint8Array): boolean {
  if (a.length === 0 || b.length === 0) return a.length === b.length;
  return isDeferred(a) ? matchesDeferred(key, a, b) : matchesDeferred(key, b, a);
}
