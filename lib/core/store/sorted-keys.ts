/** A sorted set of keys, for the stores that keep their records in JavaScript objects. */
import type { RecordKey } from '../base/address.ts';
import type { KeyspaceId } from './keyspace-id.ts';
import { type KeySource, SortedIndex } from './sorted-index.ts';

export class SortedKeys implements KeySource {
  readonly index: SortedIndex = new SortedIndex(this);
  private readonly keyspaceIds: KeyspaceId[] = [];
  private readonly keys: RecordKey[] = [];
  /** The entries of deleted keys, which are reused. */
  private readonly freeEntries: number[] = [];

  /** Adds a key that is not in the set yet. */
  add(keyspaceId: KeyspaceId, key: RecordKey): void {
    const entry = this.freeEntries.pop() ?? this.keys.length;
    this.keyspaceIds[entry] = keyspaceId;
    this.keys[entry] = key;
    this.index.add(keyspaceId, key, entry);
  }

  /** Deletes a key that is in the set. */
  delete(keyspaceId: KeyspaceId, key: RecordKey): void {
    const entry = this.index.delete(keyspaceId, key);
    this.keys[entry] = '' as RecordKey;
    this.freeEntries.push(entry);
  }

  keyspaceAt(entry: number): KeyspaceId {
    return this.keyspaceIds[entry]!;
  }

  keyAt(entry: number): RecordKey {
    return this.keys[entry]!;
  }

  compareKeyAt(entry: number, key: RecordKey): number {
    const own = this.keys[entry]!;
    return own < key ? -1 : Number(own !== key);
  }
}
