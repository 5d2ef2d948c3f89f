/**
 * The keys and ranges at which a client's retried transactions keep failing. The transactions of a hot key run one at a
 * time, so without this, a burst would need a timeout for each of them to learn of an outage.
 */
import { splitRecordKey } from '../../../core/base/address.ts';
import { isInRange, type KeyRange } from '../../contract/format/key-ranges.ts';
import type { UsedItems } from '../../contract/order/call.ts';

/** A series of failures without a success in between. */
interface Failures {
  readonly range: KeyRange;
  readonly firstMs: number;
  lastMs: number;
}

/** A series ends this many timeouts after its last failure. */
const KEPT_TIMEOUT_COUNT = 3;
const RANGE_COUNT_MAX = 1024;

const byClient = new WeakMap<object, StuckRanges>();

export class StuckRanges {
  private readonly failures = new Map<string, Failures>();

  static of(client: object): StuckRanges {
    if (!byClient.has(client)) byClient.set(client, new StuckRanges());
    return byClient.get(client)!;
  }

  get isEmpty(): boolean {
    return this.failures.size === 0;
  }

  /** Records that a retry with a reservation has failed with a transient error. */
  onFailure(reserved: readonly KeyRange[], nowMs: number, timeoutMs: number): void {
    const { failures } = this;
    this.forgetOld(nowMs, timeoutMs);
    for (const range of reserved) {
      const known = failures.get(range.from);
      if (known !== undefined) known.lastMs = nowMs;
      else if (failures.size < RANGE_COUNT_MAX)
        failures.set(range.from, { range, firstMs: nowMs, lastMs: nowMs });
    }
  }

  /** Records that an attempt has ended in another way. */
  onProgress(wanted: Wanted, nowMs: number, timeoutMs: number): void {
    this.forgetOld(nowMs, timeoutMs);
    for (const [from, { range }] of this.failures)
      if (overlaps(wanted, range)) this.failures.delete(from);
  }

  /** True if a transaction that has been waiting since a time must fail. */
  isStuck(wanted: Wanted, sinceMs: number, nowMs: number, timeoutMs: number): boolean {
    if (this.isEmpty || nowMs < sinceMs + timeoutMs) return false;
    this.forgetOld(nowMs, timeoutMs);
    return [...this.failures.values()].some(
      ({ range, firstMs }) => nowMs >= firstMs + timeoutMs && overlaps(wanted, range),
    );
  }

  private forgetOld(nowMs: number, timeoutMs: number): void {
    for (const [from, { lastMs }] of this.failures)
      if (nowMs > lastMs + KEPT_TIMEOUT_COUNT * timeoutMs) this.failures.delete(from);
  }
}

/** The reservation of a retry, or what an attempt has used. */
type Wanted = readonly KeyRange[] | UsedItems;

function overlaps(wanted: Wanted, range: KeyRange): boolean {
  if (!('read' in wanted)) return wanted.some(({ from }) => from === range.from);
  return (
    wanted.listedMaps?.has(splitRecordKey(range.from).name) === true ||
    wanted.read.some(({ recordKey }) => isInRange(range, recordKey))
  );
}
