/**
 * Checks the history of a map with one unique index (I35):
 *
 * 1. Two items share a value only if both got it before the index was declared, or if one got it from a
 *    write that was still unfinished then. Once a query has found the index intact, they never do.
 * 2. A violation names an item that may have had one of the write's values during the call.
 * 3. A write that has failed with a definite error, such as a violation, is never visible.
 * 4. No acknowledged write is lost, although a claim deletes expired items.
 *
 * All times except `expiresMs` are ticks of a logical clock.
 */

export interface UniqueWrite {
  readonly id: number;
  readonly key: string;
  /** The values that the item has in the index afterward. */
  readonly values: readonly number[];
  /** No item of this write is live after this Unix time. */
  expiresMs: number;
  /** True if the write deletes its item, or gives it an expiry time. */
  readonly mayLeaveNothing: boolean;
  /** True if the write is a delete that has returned false. */
  hasFoundNothing?: boolean;
  readonly began: number;
  /** The end of the call, which is `Infinity` while the write may still take effect. */
  ended: number;
  status: 'unfinished' | 'completed' | 'failed';
}

/** The items of one state of the map, by their keys. */
export type UniqueState = ReadonlyMap<string, Pick<UniqueWrite, 'id' | 'values'>>;

/** A call that has failed with RINGLET_UNIQUE_VIOLATION. */
export interface Rejection {
  readonly writes: readonly UniqueWrite[];
  readonly conflictingKey: string;
  readonly began: number;
  readonly ended: number;
  /** The earliest Unix time that the process's clock showed during the call. */
  readonly wallMs: number;
}

const NEVER = Number.POSITIVE_INFINITY;

/** A delete does not write an item that has expired, so that item reappears if the clock is set back. */
function replaces(later: UniqueWrite, write: UniqueWrite): boolean {
  return later.began > write.ended && !(later.hasFoundNothing === true && write.mayLeaveNothing);
}

export class UniqueHistory {
  readonly writes: UniqueWrite[] = [];
  readonly rejections: Rejection[] = [];
  readonly reads: { readonly began: number; readonly state: UniqueState }[] = [];
  /** The time at which the first declaration of the index was acknowledged. */
  declared = NEVER;
  /** The end of the first query that succeeded while no earlier process could have writes in doubt. */
  verified = NEVER;
  private lastTick = 0;

  tick(): number {
    return ++this.lastTick;
  }

  /** Returns a description of the first problem, or `null` if there is none. */
  check(): string | null {
    for (const { began, state } of this.reads) {
      const problem = this.checkState(state, began) ?? this.findLoss(state, began);
      if (problem !== null) return `the read that began at ${began} shows ${problem}`;
    }
    const wrong = this.rejections.find((one) => !this.isJustified(one));
    if (wrong === undefined) return null;
    return `the call from ${wrong.began} to ${wrong.ended} was rejected because of ${wrong.conflictingKey}, which had none of its values`;
  }

  private checkState(state: UniqueState, began: number): string | null {
    const holders = new Map<number, string[]>();
    for (const [key, { id, values }] of state) {
      if (this.writes.find((write) => write.id === id)?.status === 'failed')
        return `v${id} in ${key}, whose write had failed with a definite error`;
      for (const value of values) {
        const others = holders.get(value) ?? [];
        for (const other of others) {
          if (began > this.verified || !this.mayShare(key, other, value))
            return `the value ${value} in both ${other} and ${key}`;
        }
        holders.set(value, [...others, key]);
      }
    }
    return null;
  }

  private findLoss(state: UniqueState, began: number): string | null {
    for (const [key, writes] of Map.groupBy(this.writes, (write) => write.key)) {
      const acknowledged = writes.filter(
        ({ status, ended }) => status === 'completed' && ended < began,
      );
      const id = state.get(key)?.id;
      const explains = (write: UniqueWrite) =>
        write.status !== 'failed' &&
        (id === undefined ? write.mayLeaveNothing : write.id === id) &&
        !acknowledged.some((later) => replaces(later, write));
      if (acknowledged.length > 0 && !writes.some(explains))
        return `${id === undefined ? 'nothing' : `v${id}`} in ${key}, so an acknowledged write is lost`;
    }
    return null;
  }

  private mayShare(one: string, other: string, value: number): boolean {
    const [ones, others] = [one, other].map((key) =>
      this.writesOf(key, [value]).filter(({ began }) => began < this.declared),
    );
    if (ones!.length > 0 && others!.length > 0) return true;
    return [...ones!, ...others!].some(({ ended }) => ended > this.declared);
  }

  private isJustified({ writes, conflictingKey: key, began, ended, wallMs }: Rejection): boolean {
    const wanted = writes.filter((write) => write.key !== key).flatMap(({ values }) => values);
    if (writes.some((own) => own.key === key && own.values.some((one) => wanted.includes(one))))
      return true;
    const replacements = this.writes.filter(
      (write) => write.key === key && write.status === 'completed' && write.ended < began,
    );
    return this.writesOf(key, wanted).some(
      (write) =>
        write.began < ended &&
        write.expiresMs > wallMs &&
        !replacements.some((later) => replaces(later, write)),
    );
  }

  /** Returns the writes that may have given an item one of these values. */
  private writesOf(key: string, wanted: readonly number[]): UniqueWrite[] {
    return this.writes.filter(
      (write) =>
        write.key === key &&
        write.status !== 'failed' &&
        write.values.some((value) => wanted.includes(value)),
    );
  }
}
