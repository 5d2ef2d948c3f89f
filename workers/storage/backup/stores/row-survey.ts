/** Collects what one pass over the rows of a copied store reveals: its losses and its Merkle trees. */
import { PartitionTrees } from '../../../../actors/replica/partition-trees.ts';
import type { PartitionState } from '../../../../actors/replica/shutdown-snapshot.ts';
import type { PartitionId } from '../../../../lib/core/base/address.ts';
import { expiryOfOnlyValue, NO_EXPIRY } from '../../../../lib/core/clock/version-set.ts';
import { gapOfEntry } from '../../../../lib/core/store/gaps.ts';
import { partitionOfKeyspace, spaceOf } from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import type { TableRow } from '../../store/tables/read-tables.ts';

interface SurveyedPartition extends PartitionState {
  readonly trees: PartitionTrees;
  expiryMs: number | null;
}

export class RowSurvey {
  corruptCount = 0;
  gapCount = 0;
  private readonly partitions = new Map<PartitionId, SurveyedPartition>();
  private readonly spentCountMax: number | undefined;

  /** @param spentCountMax Without this limit, the partitions get no expiry times. */
  constructor(spentCountMax?: number) {
    this.spentCountMax = spentCountMax;
  }

  /** Adds the newest row of a key that has not been removed. */
  add(row: TableRow): void {
    const { keyspaceId, key, record, complete } = row;
    const space = spaceOf(keyspaceId);
    const partition = partitionOfKeyspace(keyspaceId);
    // Corrupt metadata other than a gap is not a loss, because a node rebuilds it.
    if (space === 'notes') this.gapCount += Number(gapOfEntry(partition, row) !== null);
    else if (record === CORRUPT) this.corruptCount++;
    if (space !== 'records') return;
    const state = this.stateOf(partition);
    if (record === CORRUPT) {
      state.trees.addCorruptKey(key);
      return;
    }
    state.trees.add(key, record, complete);
    if (state.expiryMs === null) return;
    const { spentCountMax } = this;
    const ownMs = spentCountMax === undefined ? null : expiryOfOnlyValue(record, spentCountMax);
    state.expiryMs = ownMs === null ? null : Math.min(state.expiryMs, ownMs);
  }

  stateOf(partition: PartitionId): SurveyedPartition {
    let state = this.partitions.get(partition);
    if (state === undefined) {
      state = { trees: new PartitionTrees(), expiryMs: NO_EXPIRY };
      this.partitions.set(partition, state);
    }
    return state;
  }
}
