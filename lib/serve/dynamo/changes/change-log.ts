/**
 * The changes of a table, in the order in which each item went through them. Streams show them to
 * programs, and global indexes are made from them. A change is written in one step with its item.
 *
 * Invariant: a reader that has got to some change has missed none before it. A change that is under way, or of
 * which nobody knows whether it took place, holds readers up.
 */
import { hostTime } from '../../../../workers/system/host-time.ts';
import { type ClusterMap, type ItemKey, isRingletError } from '../../../index.ts';
import type { DynamoCluster } from '../tables/dynamo-cluster.ts';
import type { Item } from '../values/attribute-value.ts';
import { equalValues } from '../values/compare.ts';

/** An item before and after a change. `null`: it did not exist. */
export interface Change {
  readonly before: Item | null;
  readonly after: Item | null;
  readonly timeMs: number;
  /** The item had expired. */
  readonly isExpiry?: true;
}

export interface NumberedChange extends Change {
  readonly number: number;
}

/** The service keeps changes for a day too. */
export const CHANGE_TTL_MS = 24 * 3_600_000;

/** All changes of a table are together, in the order of their numbers. */
const GROUP = 'changes';

/** Numbers of a process. With more of them it begins a further range. */
const RANGE = 2 ** 30;

/** A change that is being written. */
export interface PendingChange {
  readonly map: ClusterMap<Change>;
  readonly key: ItemKey;
  readonly number: number;
}

export class ChangeLog {
  private readonly map: ClusterMap<Change>;
  private readonly sequence: Sequence;
  private readonly pending = new Set<number>();
  /** The changes in {@link pending} of which nobody knows whether they took place. */
  private readonly inDoubt = new Set<number>();

  /** @param map Its items must expire after {@link CHANGE_TTL_MS}. */
  constructor(map: ClusterMap<Change>, sequence: Sequence) {
    this.map = map;
    this.sequence = sequence;
  }

  /** Begins a change. {@link end} must follow. Changes of the same item must not overlap. */
  async begin(): Promise<PendingChange> {
    await this.sequence.ready();
    const number = this.sequence.next();
    this.pending.add(number);
    return { map: this.map, key: keyOf(number), number };
  }

  /** @param error What the write has failed with; `null` if it succeeded. */
  end({ number }: PendingChange, error: unknown): void {
    if (isRingletError(error) && !error.definite) this.inDoubt.add(number);
    else this.pending.delete(number);
  }

  /** Returns a number up to which all changes are over. */
  async settled(): Promise<number> {
    for (const number of this.inDoubt) {
      // A read waits until the cluster has finished the change.
      await this.map.get(keyOf(number));
      this.inDoubt.delete(number);
      this.pending.delete(number);
    }
    await this.sequence.ready();
    return Math.min(this.sequence.limit, ...this.pending) - 1;
  }

  /** The number of the last change that has begun. */
  async last(): Promise<number> {
    await this.sequence.ready();
    return this.sequence.limit - 1;
  }

  /**
   * The changes after a number, in order, up to the first that may still come.
   *
   * @param upTo The last number that is wanted.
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

/** `null` if the item stays as it is, which is no change. The order of its attributes means nothing. */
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

/** Digits of a fixed number, so that keys have the order of numbers. */
const DIGIT_COUNT = 16;

function keyOf(number: number): readonly [string, string] {
  return [GROUP, String(number).padStart(DIGIT_COUNT, '0')];
}

function numberOf(key: string | Uint8Array): number {
  return Number(typeof key === 'string' ? key : Buffer.from(key).toString('latin1'));
}

/**
 * Numbers for changes. Each is greater than those before it, also after a restart, whatever the clocks
 * say: each process begins with a number that it takes from the cluster.
 */
export class Sequence {
  private readonly starts: ClusterMap<number>;
  private last = 0;
  private end = 0;
  private beginning: Promise<void> | null = null;

  constructor(cluster: DynamoCluster) {
    this.starts = cluster.map('dynamodb sequence');
  }

  /** Must have ended before {@link next}, without anything else in between. */
  async ready(): Promise<void> {
    while (this.last >= this.end) {
      this.beginning ??= this.begin().finally(() => {
        this.beginning = null;
      });
      await this.beginning;
    }
  }

  /** The next number, which then is taken. */
  next(): number {
    return ++this.last;
  }

  /** Greater than all numbers that were taken. */
  get limit(): number {
    return this.last + 1;
  }

  private async begin(): Promise<void> {
    const range = await this.starts.update('ranges', (count = 0) => count + 1);
    this.last = range * RANGE;
    this.end = this.last + RANGE - 1;
  }
}
