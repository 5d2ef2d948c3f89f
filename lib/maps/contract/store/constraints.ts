/**
 * Keeps a unique index in force after its map has been dropped, whichever process has dropped it. Each
 * write of a map object names the unique indexes that the object has declared. If one of them is missing,
 * the store lets the object declare it again before the write continues.
 */
import type { Constraint, RemovalCause, RequestSettings } from '../../../client/request.ts';
import type { MapIndex } from '../format/map-index.ts';

/** Bounds the memory of an application that creates and drops a map for each customer. */
const REMOVAL_COUNT_MAX = 10_000;

/** Remembers why a store has removed unique indexes. */
export class IndexRemovals {
  private readonly causes = new Map<string, RemovalCause>();

  /** Records the result of `IndexAccess.drop`. */
  add(map: string, name: string | null, dropped: readonly MapIndex[]): void {
    if (this.causes.size >= REMOVAL_COUNT_MAX) this.causes.clear();
    // A removal that follows a drop finds no index, but still states that it is unwanted.
    const named = JSON.stringify([map, name]);
    if (this.causes.has(named)) this.causes.set(named, 'removeIndex');
    for (const index of dropped) {
      if (index.unique)
        this.causes.set(JSON.stringify([map, index.name]), name === null ? 'drop' : 'removeIndex');
    }
  }

  /** Tells a map object that its index is missing, and waits until it has reacted. */
  report({ map, index, onMissing }: Constraint): Promise<void> {
    return onMissing(this.causes.get(JSON.stringify([map, index])) ?? 'unknown');
  }
}

export function isInForce({ index }: Constraint, indexes: readonly MapIndex[]): boolean {
  return indexes.some(({ name, unique }) => unique && name === index);
}

/** Returns the settings of a request that also relies on some constraints. */
export function withConstraints(
  settings: RequestSettings,
  added: readonly Constraint[] | undefined,
): RequestSettings {
  if (added === undefined || added.length === 0) return settings;
  const { constraints } = settings;
  if (constraints === undefined) return { ...settings, constraints: added };
  const others = added.filter(
    ({ map, index }) => !constraints.some((one) => one.map === map && one.index === index),
  );
  return others.length === 0 ? settings : { ...settings, constraints: [...constraints, ...others] };
}
