/**
 * Physically removes a node's own records. Garbage collection removes a tombstone from all replica
 * nodes. Other records are removed only here, because they now belong to other nodes or are suspect
 * after a data loss.
 *
 * Invariants:
 * 1. The dots of a removed record are never reused (see {@link DotFloor}).
 * 2. If the disk is full, the record and all its metadata stay.
 */
import type { PartitionId, RecordKey } from '../../lib/core/base/address.ts';
import { expiryOfRecord } from '../../lib/core/clock/sibling-cursor.ts';
import {
  contextOf,
  decodeVersionSet,
  encodeVersionSet,
  replicationFactorOf,
  withoutUnusedEntries,
} from '../../lib/core/clock/version-set.ts';
import type { Context } from '../../lib/core/runtime/actor.ts';
import type { ReadGate } from '../../lib/core/runtime/read-gate.ts';
import { recordDigest } from '../../lib/core/store/digest.ts';
import { digestOfEntry } from '../../lib/core/store/outline.ts';
import type { OutlineEntry, PartitionStore } from '../../lib/core/store/partition-store.ts';
import type { CollectedRecords } from './collected-records.ts';
import type { DotFloor } from './dot-floor.ts';
import type { HintTable } from './hint-table.ts';
import type { OwnRecords } from './own-records.ts';
import type { PartitionMetadata } from './partition-metadata.ts';
import { type WalkSource, walkOutlines } from './record-walk.ts';

interface RecordRemovalOptions {
  readonly store: WalkSource & Pick<PartitionStore, 'get' | 'outlines'>;
  readonly records: OwnRecords;
  readonly hints: Pick<HintTable, 'discardSuspect'>;
  readonly metadata: Pick<PartitionMetadata, 'isWrittenSince' | 'isFirstOwner' | 'clearSuspect'>;
  readonly floor: DotFloor;
  readonly collected: CollectedRecords;
  readonly gate: Pick<ReadGate, 'onCollecting'> | null;
}

export class RecordRemoval {
  private readonly options: RecordRemovalOptions;

  constructor(options: RecordRemovalOptions) {
    this.options = options;
  }

  /**
   * Removes a tombstone that all replica nodes are garbage-collecting.
   * @returns `false` if the disk is full
   */
  collect({ nowMs }: Context, partition: PartitionId, key: RecordKey): boolean {
    const { store, records, floor, collected } = this.options;
    const entry = store.outlines.get(partition, key);
    if (entry === null) return true;
    const { record: stored, complete } = entry;
    // A corrupt record is left for repair, because its dots are unreadable and could be issued
    // again if it were removed.
    if (!(stored instanceof Uint8Array)) return true;
    if (!floor.raiseTo(partition, contextOf(decodeVersionSet(stored)))) return false;
    this.options.gate?.onCollecting(expiryOfRecord(stored), key);
    if (!records.change(partition, key, stored, null, complete)) return false;
    collected.add(partition, key, digestOfEntry(entry), nowMs);
    return true;
  }

  /**
   * Removes the version vector entries that no sibling needs, as all other replica nodes do in the
   * same GC round.
   * @returns `false` if the disk is full
   */
  pruneVector({ nowMs }: Context, partition: PartitionId, key: RecordKey): boolean {
    const { store, records, floor, collected } = this.options;
    const stored = store.get(partition, key);
    if (!(stored instanceof Uint8Array)) return true;
    const set = decodeVersionSet(stored);
    if (!floor.raiseTo(partition, contextOf(set))) return false;
    const record = encodeVersionSet(withoutUnusedEntries(set));
    if (!records.change(partition, key, stored, record)) return false;
    collected.add(partition, key, recordDigest(key, stored), nowMs);
    return true;
  }

  /**
   * Removes a record from this node only. Use this if the record is corrupt, or if other nodes keep
   * it.
   * @param entry The record's current outline.
   * @returns `false` if the disk is full
   */
  release(partition: PartitionId, entry: OutlineEntry): boolean {
    const { key, record, complete } = entry;
    const { records, floor } = this.options;
    const isSaved =
      record instanceof Uint8Array
        ? floor.raise(partition, decodeVersionSet(record))
        : floor.retireIncarnation();
    return isSaved && records.change(partition, key, record, null, complete);
  }

  /**
   * Discards all records and hints of suspect partitions, except those that were written after they
   * became suspect. It also keeps records with a replication factor of 1, which no peer could restore.
   * @returns `false` if the disk is full, in which case only some were removed
   */
  discardSuspect(context: Context, partitions: readonly PartitionId[]): boolean {
    const { store, metadata, hints } = this.options;
    for (const entry of walkOutlines(store, partitions)) {
      const { partition, key, record } = entry;
      const isSole = record instanceof Uint8Array && replicationFactorOf(record) === 1;
      if (isSole && metadata.isFirstOwner(partition)) continue;
      if (metadata.isWrittenSince(partition, key)) continue;
      if (!this.release(partition, entry)) return false;
    }
    return partitions.every(
      (partition) => hints.discardSuspect(context, partition) && metadata.clearSuspect(partition),
    );
  }
}
