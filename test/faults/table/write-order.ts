/**
 * Orders the writes of a round by time. A write normally counts at the time when its value was
 * computed, because its condition fails if the item changes after that.
 *
 * Creating an item is the exception. If the map archives its tombstones, others may create and
 * delete the item before the write takes effect, which is correct because the item is absent again.
 * A creation therefore counts after all writes of the item that were known before it.
 */
import type { Decision, Reading } from './item-notes.ts';

/** A write, or a value that it has written. */
type Stamped = Pick<Decision, 'id' | 'sequenceNumber'>;

/** Times are whole microseconds, so many postponed writes fit between two of them. */
export const STEP_US = 1 / 64;

/** Returns a function that gives the position of a write among all writes. */
export function orderWrites(
  decisions: readonly Decision[],
  readings: readonly Reading[],
  acknowledgedUs: ReadonlyMap<string, number>,
): (write: Stamped) => number {
  const appliedUs = new Map(acknowledgedUs);
  for (const note of [...decisions, ...readings]) {
    const seenUs = note.type === 'read' ? note.endedUs : note.sequenceNumber;
    for (const value of note.found ?? []) {
      if (value === null) continue;
      appliedUs.set(value.id, Math.min(seenUs, appliedUs.get(value.id) ?? seenUs));
    }
  }
  const applied = decisions.filter(({ id }) => appliedUs.has(id));
  const positions = new Map<Decision, number>();
  const positionOf = (write: Decision): number => {
    const known = positions.get(write);
    if (known !== undefined) return known;
    positions.set(write, write.sequenceNumber);
    const earlier = write.writes
      .filter((key) => creates(write, key))
      .flatMap((key) =>
        applied.filter((other) => {
          const knownUs = creates(other, key) ? appliedUs.get(other.id)! : other.sequenceNumber;
          return other.writes.includes(key) && knownUs < appliedUs.get(write.id)!;
        }),
      );
    const after = earlier.map((other) => positionOf(other) + STEP_US);
    positions.set(write, Math.max(write.sequenceNumber, ...after));
    return positions.get(write)!;
  };
  const byId = new Map(applied.map((write) => [write.id, write]));
  return ({ id, sequenceNumber }) => {
    const write = byId.get(id);
    // A value from an earlier attempt keeps its own time, so that the checker reports it.
    return write?.sequenceNumber === sequenceNumber ? positionOf(write) : sequenceNumber;
  };
}

function creates({ keys, found }: Decision, key: string): boolean {
  return found?.[keys.indexOf(key)] === null;
}
