/**
 * The change log of a table (change data capture), from which its streams are read. Each change is
 * written in the same transaction as its item, and has a sequence number that orders the changes of
 * that item.
 *
 * Invariant: a reader never skips a change. Readers therefore stop before the first change that is
 * still in flight or in doubt.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { type ClusterMap, type ItemKey, isRingletError } from '../../../index.ts';
import type { Item } from '../values/attribute-value.ts';
import { equalValues } from '../values/compare.ts';
import type { Sequence } from './sequence.ts';

/** An item before and after a change. An image is `null` if the item did not exist. */
export interface Change {
  readonly before: Item | null;
  readonly after: Item | null;
  readonly timeMs: number;
  /** True if the item was deleted because its TTL expired. */
  readonly isExpiry?: true;
}

export interface NumberedChange extends Change {
  readonly number: number;
}

/** The retention period of changes, which is 24 hours as in DynamoDB Streams. */
export const CHANGE_TTL_MS = 24 * 3_600_000;

/**
 * The first part of the map key (the group) of every change in a table's log. A map stores a
 * group's items together in key order, so the changes are ordered by sequence number.
 */
const GROUP = 'changes';

/** A change log entry whose write is in flight. */
export interface PendingChange {
  readonly map: ClusterMap<Change>;
  readonly key: ItemKey;
  readonly number: number;
  readonly item: ChangingItem;
}

/** An item that has changes in flight. */
interface ChangingItem {
  readonly name: string;
  changeCount: number;
  /** The highest sequence number of a change that has been applied to the item. */
  lastNumber: number;
}

/**
 * Records that a change is being applied to its locked item. Returns false if a change with a higher
 * sequence number came first, in which case this one must start again with a new entry.
 */
export function claimOrder({ item, number }: PendingChange): boolean {
  item.lastNumber = Math.max(item.lastNumber, number);
  return item.lastNumber === number;
}

export class ChangeLog {
  private readonly map: ClusterMap<Change>;
  private readonly sequence: Sequence;
  private readonly items = new Map<string, ChangingItem>();
  private readonly pending = new Set<number>();
  /**
   * The sequence numbers of pending changes whose write failed, but may have been applied anyway.
   */
  private readonly inDoubt = new Set<number>();

  /** @param map The map that stores the changes. Its TTL must be {@link CHANGE_TTL_MS}. */
  constructor(map: ClusterMap<Change>, sequence: Sequence) {
    this.map = map;
    this.sequence = sequence;
  }

  /**
   * Allocates the log entry for a change of the named item. The caller must call {@link claimOrder}
   * in its transaction, and {@link end} afterwards.
   */
  async begin(name: string): Promise<PendingChange> {
    await this.sequence.ready();
    const number = this.sequence.next();
    this.pending.add(number);
    const item = this.items.get(name) ?? { name, changeCount: 0, lastNumber: 0 };
    item.changeCount++;
    this.items.set(name, item);
    return { map: this.map, key: keyOf(number), number, item };
  }

  /**
   * Records the outcome of a change.
   * @param error The error of the write, or `null` if it succeeded.
   */
  end({ number, item }: PendingChange, error: unknown): void {
    if (--item.changeCount === 0) this.items.delete(item.name);
    if (isRingletError(error) && !error.definite) this.inDoubt.add(number);
    else this.pending.delete(number);
  }

  /** Returns the highest sequence number up to which no change is in flight or in doubt. */
  async settled(): Promise<number> {
    for (const number of this.inDoubt) {
      // Reading the log entry makes the cluster decide whether its in-doubt write was applied.
      await this.map.get(keyOf(number));
      this.inDoubt.delete(number);
      this.pending.delete(number);
    }
    await this.sequence.ready();
    return Math.min(this.sequence.limit, ...this.pending) - 1;
  }

  /** Returns the sequence number of the last change that has started. */
  async last(): Promise<number> {
    await this.sequence.ready();
    return this.sequence.limit - 1;
  }

  /**
   * Yields the changes after a sequence number, in order. Stops before the first change that is
   * still in flight.
   * @param upTo The highest sequence number to return.
   */
  async *read(
    after: number,
    limit: number,
    upTo = Number.POSITIVE_INFINITY,
  ): AsyncGenerator<NumberedChange, void, void> {
    const last = Math.min(await this.settled(), upTo);
    if (after >= last) return;
    const range = { group: GROUP, gt: keyOf(after)[1], lte: keyOf(last)[1], limit };
    for await (const [key, change] of this.map.entries(range)) {
      yield { ...change, number: numberOf(key[1]) };
    }
  }
}

/**
 * Returns the change between two versions of an item, or `null` if they are equal. Attribute order
 * is ignored.
 */
export function changeOf(
  before: Item | undefined,
  after: Item | undefined,
  isExpiry: boolean,
): Change | null {
  const isSame = before && after ? equalValues({ M: before }, { M: after }) : before === after;
  if (isSame) return null;
  const change = { before: before ?? null, after: after ?? null, timeMs: hostTime.wallMs };
  return isExpiry ? { ...change, isExpiry } : change;
}

/** Sequence numbers are zero-padded to this width, so that their keys sort numerically. */
const DIGIT_COUNT = 16;

function keyOf(number: number): readonly [string, string] {
  return [GROUP, String(number).padStart(DIGIT_COUNT, '0')];
}

function numberOf(key: string | Uint8Array): number {
  return Number(typeof key === 'string' ? key : Buffer.from(key).toString('latin1'));
}
