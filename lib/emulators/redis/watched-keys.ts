/**
 * Optimistic locking with `WATCH`: `EXEC` aborts if a watched key has changed. The check compares
 * the versions of map items, so it detects changes from any writer. All missing keys have the same
 * version.
 */
import { itemNamesOf } from './hash-fields.ts';
import type { Snapshot } from './items.ts';
import type { Keyspace } from './keyspace.ts';
import { ReplyError } from './reply.ts';

/**
 * The maximum number of watched items. They count toward the item limit of the transaction that
 * runs `EXEC`.
 */
const ITEM_COUNT_MAX = 150;

export class WatchedKeys {
  private readonly versions = new Map<string, string>();
  /** True if a `WATCH` failed, so `EXEC` must assume that a key has changed. */
  private hasFailed = false;

  get isEmpty(): boolean {
    return this.versions.size === 0 && !this.hasFailed;
  }

  get bytes(): number {
    let bytes = 0;
    for (const name of this.versions.keys()) bytes += name.length;
    return bytes;
  }

  /** The names of the items that {@link areSame} compares. */
  get names(): readonly string[] {
    return [...this.versions.keys()];
  }

  /** @throws {ReplyError} */
  async add(keyspace: Keyspace, keys: readonly string[]): Promise<void> {
    const { versions, hasFailed } = this;
    this.hasFailed = true;
    const found = await keyspace.change(keys, (snapshot) => {
      const names = keys.flatMap((key) => itemNamesOf(snapshot, key));
      snapshot.need(names);
      return names.map((name) => [name, snapshot.versionOf(name)] as const);
    });
    const added = found.filter(([name]) => !versions.has(name));
    if (versions.size + added.length > ITEM_COUNT_MAX) {
      throw new ReplyError(
        `ERR a client can watch at most ${ITEM_COUNT_MAX} keys, where each part of a large hash counts as one key`,
      );
    }
    // Watching a key again keeps its first version, so changes since the first `WATCH` are still
    // detected.
    for (const [name, version] of added) versions.set(name, version);
    this.hasFailed = hasFailed;
  }

  areSame(snapshot: Snapshot): boolean {
    if (this.hasFailed) return false;
    return [...this.versions].every(([name, version]) => snapshot.versionOf(name) === version);
  }
}
