/**
 * What the map objects of one client share about their unique indexes. A declaration starts in the
 * background, but an application relies on its constraint at once.
 */
import type { IndexAccess } from '../../contract/store/index-access.ts';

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

  add(map: string, declaration: Promise<unknown>): void {
    const ending = Promise.allSettled([this.inFlight.get(map), declaration]).then(() => {
      if (this.inFlight.get(map) === ending) this.inFlight.delete(map);
    });
    this.inFlight.set(map, ending);
  }
}
