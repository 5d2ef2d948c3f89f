/**
 * A linearizability checker for items that bulk calls write (I29). These calls do not return
 * sequence numbers, so this checker searches for an order of each
 * item's operations instead. A value is identified by a number that no other write uses.
 *
 * A write with an unknown outcome may take effect until a single-item operation that began later has
 * completed, or never. A scan may see a write that is still in flight, even if that write is never
 * applied. It may also skip an item that expires while an update is replacing it.
 */

/** The value of an item that does not exist. */
export const ABSENT = 0;

/** One way in which an operation can take effect. */
export interface Effect {
  /** Returns true if the operation can have found this value. */
  readonly finds: (value: number) => boolean;
  /** The value that the operation then writes, if any. */
  readonly writes?: number;
  /** The value that the operation has read, if there is only one. */
  readonly replaces?: number;
}

/** The part of a call that concerns one item. Its times come from {@link RegisterHistory.tick}. */
export interface RegisterOperation {
  readonly description: string;
  readonly began: number;
  ended: number;
  /** If true, one of the effects must have occurred by the time `ended`. Otherwise, one may have. */
  isCertain: boolean;
  /** True if the call found its items with a scan. */
  readonly isScan: boolean;
  readonly effects: Effect[];
}

export class RegisterHistory {
  private readonly operations = new Map<string, RegisterOperation[]>();
  private readonly mayExpire: (value: number) => boolean;
  private time = 0;

  /** @param mayExpire Returns true for a value that operations may also find absent. */
  constructor(mayExpire: (value: number) => boolean) {
    this.mayExpire = mayExpire;
  }

  /** Returns a logical time, which also orders the events of one virtual instant. */
  tick(): number {
    return ++this.time;
  }

  add(key: string, operation: RegisterOperation): void {
    this.operations.set(key, [...(this.operations.get(key) ?? []), operation]);
  }

  /** Returns the first item whose operations have no valid order, or `null` if there is none. */
  check(): { readonly problem: string; readonly timeline: readonly string[] } | null {
    for (const [key, recorded] of this.operations) {
      const bounded = recorded.map((one) => ({ ...one, ended: deadlineOf(one, recorded) }));
      const operations = bounded
        .map((one) => ({ ...one, isCertain: one.isCertain && !this.maySeeInFlight(one, bounded) }))
        .sort((a, b) => a.ended - b.ended || a.began - b.began);
      const stuck = operations[this.orderedCount(operations)];
      if (stuck === undefined) continue;
      return {
        problem: `no order of the operations on ${key} explains "${stuck.description}"`,
        timeline: recorded
          .filter(({ began }) => began < stuck.ended)
          .map(({ began, ended, description }) => `${began} to ${ended}: ${description}`),
      };
    }
    return null;
  }

  /** Returns true if a concurrent write can explain why a scan left the item unchanged. */
  private maySeeInFlight(scan: RegisterOperation, all: readonly RegisterOperation[]): boolean {
    if (!scan.isScan) return false;
    const leaves = (seen: number) =>
      scan.effects.some(({ finds, writes = seen }) => finds(seen) && writes === seen);
    const isExplained = ({ writes: value, replaces }: Effect) =>
      value !== undefined &&
      (this.viewsOf(value).some(leaves) ||
        (replaces !== undefined && this.mayExpire(replaces) && leaves(ABSENT)));
    return all.some(
      (other) =>
        other !== scan &&
        other.began < scan.ended &&
        other.ended > scan.began &&
        other.effects.some(isExplained),
    );
  }

  private viewsOf(value: number): readonly number[] {
    return this.mayExpire(value) ? [value, ABSENT] : [value];
  }

  /**
   * Searches depth first for a valid order, as in the algorithm of Wing and Gong.
   * @param operations The operations, sorted by their end.
   * @returns the length of the longest prefix of them that some order contains
   */
  private orderedCount(operations: readonly RegisterOperation[]): number {
    const visited = new Set<string>();
    let countMax = 0;
    const search = (left: readonly number[], value: number): boolean => {
      const [first = operations.length] = left;
      countMax = Math.max(countMax, first);
      if (left.length === 0) return true;
      const state = `${value} ${left}`;
      if (visited.has(state)) return false;
      visited.add(state);
      const { ended, isCertain } = operations[first]!;
      if (!isCertain && search(left.slice(1), value)) return true;
      return left.some((index) => {
        const { began, effects } = operations[index]!;
        if (began > ended) return false;
        const rest = left.filter((other) => other !== index);
        return effects.some(
          ({ finds, writes = value }) => this.viewsOf(value).some(finds) && search(rest, writes),
        );
      });
    };
    search([...operations.keys()], ABSENT);
    return countMax;
  }
}

/** Returns the time after which an operation can no longer take effect. */
function deadlineOf(operation: RegisterOperation, all: readonly RegisterOperation[]): number {
  if (operation.isCertain) return operation.ended;
  const later = all.filter((one) => one.isCertain && !one.isScan && one.began > operation.ended);
  return Math.min(Number.MAX_SAFE_INTEGER, ...later.map(({ ended }) => ended));
}
