/**
 * The keys that a client watches: `EXEC` changes nothing if one of them has changed since `WATCH`. Their items in the map
 * have versions, so it does not matter who has changed them. All keys that are missing have the same one.
 */
import { itemNamesOf } from './hash-fields.ts';
import type { Snapshot } from './items.ts';
import type { Keyspace } from './keyspace.ts';
import { ReplyError } from './reply.ts';

/** The step of `EXEC` needs these items beside its own. */
const ITEM_COUNT_MAX = 150;

export class WatchedKeys {
  private readonly versions = new Map<string, string>();
  /** Some key could not be watched, so nobody knows whether it has changed. */
  private hasFailed = false;

  get isEmpty(): boolean {
    return this.versions.size === 0 && !this.hasFailed;
  }

  get bytes(): number {
    let bytes = 0;
    for (const name of this.versions.keys()) bytes += name.length;
    return bytes;
  }

  /** The items that {@link areSame} looks at. */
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
    // What has changed since the first `WATCH` of a key stays changed.
    for (const [name, version] of added) versions.set(name, version);
    this.hasFailed = hasFailed;
  }

  areSame(snapshot: Snapshot): boolean {
    if (this.hasFailed) return false;
    return [...this.versions].every(([name, version]) => snapshot.versionOf(name) === version);
  }
}
