/**
 * Preserves the metadata of a node that is still recovering from a rollback: its amnesia flag, and the
 * marks of the keys that it has written since (see `actors/replica/partition-metadata.ts`).
 */
import type { PartitionId, RecordKey } from '../../../../lib/core/base/address.ts';
import { AMNESIA, behindEntry, type Gap, WRITTEN_PREFIX } from '../../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../../lib/core/store/key-hash.ts';
import {
  type KeyspaceId,
  keyspaceIdOf,
  partitionOfKeyspace,
  spaceOf,
} from '../../../../lib/core/store/keyspace-id.ts';
import { REMOVAL } from '../../../../lib/core/store/removal-marker.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { keysIn, SUSPECT_KEY } from './lost-metadata.ts';

export class RollbackState {
  hasAmnesia = false;
  private readonly suspects = new Set<PartitionId>();
  /** The lost ranges of each partition's metadata, with the marks that match their fingerprints. */
  private readonly losses = new Map<PartitionId, { lost: Gap; matches: Set<RecordKey> }[]>();

  /** Observes a row of the salvaged store. Later rows override earlier ones. */
  onRow({ keyspaceId, key, record }: TableChange): void {
    if (spaceOf(keyspaceId) !== 'notes') return;
    if (key === behindEntry.key)
      this.hasAmnesia = record instanceof Uint8Array && record[0] === AMNESIA[0];
    if (key !== SUSPECT_KEY) return;
    if (record === REMOVAL) this.suspects.delete(partitionOfKeyspace(keyspaceId));
    else this.suspects.add(partitionOfKeyspace(keyspaceId));
  }

  onLostMetadata(lost: Gap): void {
    if (lost.fingerprints === null) return;
    const losses = this.losses.get(lost.partition) ?? [];
    losses.push({ lost, matches: new Set() });
    this.losses.set(lost.partition, losses);
  }

  get mayHaveLostMarks(): boolean {
    return !this.suspects.isDisjointFrom(this.losses);
  }

  /** Checks whether the mark of a record or hint is among the lost rows. */
  matchKey(keyspaceId: KeyspaceId, key: RecordKey): void {
    const partition = partitionOfKeyspace(keyspaceId);
    if (spaceOf(keyspaceId) === 'notes' || !this.suspects.has(partition)) return;
    for (const { lost, matches } of this.losses.get(partition) ?? [])
      for (const mark of keysIn(lost, [WRITTEN_PREFIX + key])) matches.add(mark);
  }

  /** Omits the marks whose fingerprint is ambiguous, because a wrong mark could revive a deleted key. */
  *matchedMarks(): Generator<[KeyspaceId, RecordKey]> {
    for (const { lost, matches } of [...this.losses.values()].flat()) {
      const keyspaceId = keyspaceIdOf('notes', lost.partition);
      for (const [unit, marks] of Map.groupBy(matches, (key) => keyFingerprint(keyspaceId, key))) {
        const lostCount = lost.fingerprints!.split(unit).length - 1;
        if (marks.length <= lostCount) for (const mark of marks) yield [keyspaceId, mark];
      }
    }
  }
}
