/**
 * The checker for reads of several items: scans, index queries, counts and batched gets (I33). A read
 * must show each item in a state that it may have had during the call. It must therefore reflect every
 * write that was acknowledged, or that a get had returned, before it began.
 *
 * The writes of an item must not overlap, so that they take effect in the order in which they began.
 * Items are checked separately. `serial-history.ts` checks that they belong to one state.
 */

/** A call with its logical times, which come from {@link RangeHistory.tick}. */
interface Call {
  readonly description: string;
  readonly began: number;
  readonly ended: number;
}

export interface RangeWrite extends Call {
  readonly status: 'completed' | 'failed' | 'in doubt';
  /** The new value of each key, or `null` for a delete. All of them take effect together. */
  readonly values: ReadonlyMap<string, WrittenValue | null>;
}

export interface WrittenValue {
  /** A number that no other write uses. */
  readonly id: number;
  readonly expiresMs: number;
}

export interface RangeRead extends Call {
  /** The keys about which the result says something. A limit or an offset excludes others. */
  readonly keys: readonly string[];
  /** Returns true for the IDs of the values that the read selects. */
  readonly selects: (id: number) => boolean;
  /** A count, or the IDs of the values by key. An ID is `null` if the read has listed only the key. */
  readonly result: number | ReadonlyMap<string, number | null>;
  /** True for gets, which later reads must not be older than. A scan may see a write in flight. */
  readonly isLinearizable: boolean;
  /** The read must omit the values that expire up to this time. */
  readonly expiredMs: number;
  /** The read may omit the values that expire up to this time. */
  readonly mayBeExpiredMs: number;
}

/** One write of one item. */
interface Version {
  readonly value: WrittenValue | null;
  readonly began: number;
  /** The time from which no read may return an earlier version. */
  visibleAt: number;
}

export class RangeHistory {
  /** The calls in the order in which they ended. */
  readonly writes: RangeWrite[] = [];
  readonly reads: RangeRead[] = [];
  private time = 0;

  /** Returns a logical time, which also orders the events of one virtual instant. */
  tick(): number {
    return ++this.time;
  }

  /** Returns the first read that no state explains, or `null`. No write may be in flight. */
  check(): { readonly problem: string; readonly timeline: readonly string[] } | null {
    const versions = new Map<string, Version[]>();
    const versionsOf = (key: string): Version[] => {
      if (!versions.has(key)) versions.set(key, [{ value: null, began: 0, visibleAt: 0 }]);
      return versions.get(key)!;
    };
    for (const { status, values, began, ended } of this.writes) {
      if (status === 'failed') continue;
      const visibleAt = status === 'completed' ? ended : Number.POSITIVE_INFINITY;
      for (const [key, value] of values) versionsOf(key).push({ value, began, visibleAt });
    }
    for (const read of this.reads) {
      const states = read.keys.map((key) => possibleVersions(read, versionsOf(key)));
      const { result } = read;
      const wrong =
        typeof result === 'number'
          ? checkCount(read, result, states)
          : checkItems(read, result, states);
      if (wrong === null) continue;
      const problem = `"${read.description}" from ${read.began} to ${read.ended} ${wrong.problem}`;
      return { problem, timeline: this.timelineOf(wrong.keys, read.ended) };
    }
    return null;
  }

  private timelineOf(keys: readonly string[], end: number): string[] {
    return this.writes
      .filter(({ began, values }) => began < end && keys.some((key) => values.has(key)))
      .map(
        ({ began, ended, description, status }) =>
          `${began} to ${ended}: ${description} (${status})`,
      );
  }
}

interface Problem {
  readonly problem: string;
  readonly keys: readonly string[];
}

function possibleVersions({ began, ended }: RangeRead, versions: readonly Version[]): Version[] {
  const oldest = versions.findLastIndex(({ visibleAt }) => visibleAt < began);
  return versions.slice(oldest).filter((version) => version.began < ended);
}

function mayInclude({ selects, expiredMs }: RangeRead, { value }: Version): boolean {
  return value !== null && selects(value.id) && value.expiresMs > expiredMs;
}

function mayOmit({ selects, mayBeExpiredMs }: RangeRead, { value }: Version): boolean {
  return value === null || !selects(value.id) || value.expiresMs <= mayBeExpiredMs;
}

function checkCount(read: RangeRead, count: number, states: readonly Version[][]): Problem | null {
  const min = states.filter((all) => !all.some((one) => mayOmit(read, one))).length;
  const max = states.filter((all) => all.some((one) => mayInclude(read, one))).length;
  if (min <= count && count <= max) return null;
  return { problem: `returned ${count}, but ${min} to ${max} items matched`, keys: read.keys };
}

/** Checks each item of a result. A get also makes the oldest version that explains it visible. */
function checkItems(
  read: RangeRead,
  result: ReadonlyMap<string, number | null>,
  states: readonly Version[][],
): Problem | null {
  for (const [index, key] of read.keys.entries()) {
    const id = result.get(key);
    const seen = states[index]!.find((one) =>
      id === undefined
        ? mayOmit(read, one)
        : mayInclude(read, one) && (id === null || id === one.value!.id),
    );
    if (seen === undefined) {
      const found = id === undefined ? 'missed' : id === null ? 'listed' : `returned v${id} for`;
      return { problem: `${found} ${key}`, keys: [key] };
    }
    if (read.isLinearizable) seen.visibleAt = Math.min(seen.visibleAt, read.ended);
  }
  return null;
}
