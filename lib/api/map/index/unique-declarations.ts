/**
 * What the map objects of one client share about their unique indexes. A declaration starts in the
 * background, but an application relies on its constraint at once, and also after `drop()`.
 */
import type { IndexAccess } from './index-access.ts';

/** Bounds the memory of an application that creates and drops a map for each customer. */
const DROPPED_COUNT_MAX = 10_000;

const byClient = new WeakMap<IndexAccess, UniqueDeclarations>();

/** Returns the declarations of a client, or `undefined` if it has never declared a unique index. */
export function uniqueDeclarationsOf(indexes: IndexAccess): UniqueDeclarations | undefined {
  return byClient.get(indexes);
}

export function openUniqueDeclarations(indexes: IndexAccess): UniqueDeclarations {
  if (!byClient.has(indexes)) byClient.set(indexes, new UniqueDeclarations());
  return byClient.get(indexes)!;
}

export class UniqueDeclarations {
  /** Resolves when the declarations in flight have ended, by map name. It never rejects. */
  readonly inFlight = new Map<string, Promise<void>>();
  private readonly dropCounts = new Map<string, number>();

  add(map: string, declaration: Promise<unknown>): void {
    const ending = Promise.allSettled([this.inFlight.get(map), declaration]).then(() => {
      if (this.inFlight.get(map) === ending) this.inFlight.delete(map);
    });
    this.inFlight.set(map, ending);
  }

  /** Returns the number of times that this client has dropped a map together with a unique index. */
  dropCountOf(map: string): number {
    return this.dropCounts.get(map) ?? 0;
  }

  onDropped(map: string): void {
    if (this.dropCounts.size >= DROPPED_COUNT_MAX) this.dropCounts.clear();
    this.dropCounts.set(map, this.dropCountOf(map) + 1);
  }
}
