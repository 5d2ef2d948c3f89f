/**
 * Produces the rows of a salvaged store: the intact rows of the old file, the logged changes, and a gap
 * for every record that is missing.
 */
import type { PartitionId, RecordKey } from '../../../../lib/core/base/address.ts';
import {
  AMNESIA,
  behindEntry,
  entirePartitionGap,
  filledMarkOf,
  type Gap,
  gapEntry,
} from '../../../../lib/core/store/gaps.ts';
import {
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
} from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import { REMOVAL } from '../../../../lib/core/store/removal-marker.ts';
import { unconfirmedEntry } from '../../../../lib/core/store/unconfirmed.ts';
import type { RecordSorter } from '../legacy/record-sorter.ts';
import { isSalvagedFormat, MANIFEST_FORMAT_VERSION } from '../store-format.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { type FoundRow, KeySurvey, rangeOfKey, type SurveyedFile } from './key-survey.ts';
import type { LoggedCommits } from './logged-commits.ts';
import { lostFlags, mayHaveHeldGap, RECORD_COUNT_KEY } from './lost-metadata.ts';
import type { OrphanedKey, OrphanedRows } from './orphaned-rows.ts';
import { boundOf, type KeyRange, keyAt, keyspaceAt, splitByPartition, tagAt } from './positions.ts';
import { type NewGap, RecordGaps } from './record-gaps.ts';
import { RollbackState } from './rollback-state.ts';
import type { ValueLookup } from './value-lookup.ts';

export interface SalvageSource extends SurveyedFile {
  readonly values: ValueLookup;
  readonly orphans: OrphanedRows;
  readonly log: LoggedCommits;
  readonly partitionCount: number;
  /** Sorts the records by key, or is `null` if the old file has them in that order. */
  readonly sorter: RecordSorter | null;
}

/** Changes, of which later ones override earlier ones, and `undefined` wherever salvage may pause. */
type Changes = Generator<TableChange | undefined, void>;

const PRESENT = Uint8Array.of(1);

export class SalvagedRows {
  /** The number of records that are known to be missing. */
  private lostCount = 0;
  /** The number of gaps whose keys are unknown. */
  private unknownCount = 0;
  private hasLostHints = false;
  private hasLostMetadata = false;
  private readonly rollback = new RollbackState();
  private readonly gaps: RecordGaps;
  private readonly source: SalvageSource;
  private readonly wasSalvaged: boolean;

  constructor(source: SalvageSource) {
    this.source = source;
    this.gaps = new RecordGaps(source.order, source.log.index, source.partitionCount);
    const { meta, headerVersion } = source.pages;
    const format = meta?.formats[0] ?? headerVersion;
    this.wasSalvaged = format < MANIFEST_FORMAT_VERSION || isSalvagedFormat(format);
  }

  /** Describes the loss after {@link changes} has ended. */
  get summary(): string {
    const parts = [
      this.lostCount > 0 && `${this.lostCount} of its records`,
      this.unknownCount > 0 && `${this.unknownCount} of its key ranges`,
      this.hasLostHints && 'some of its hints',
    ].filter(Boolean);
    return parts.length === 0
      ? 'all records were intact'
      : `${parts.join(' and ')} could not be verified`;
  }

  *changes(): Changes {
    const { rollback } = this;
    for (const change of this.rowsAndGaps()) {
      if (change !== undefined) rollback.onRow(change);
      yield change;
    }
    if (rollback.mayHaveLostMarks) yield* this.restoreMarks();
    if (!rollback.hasAmnesia && (this.hasLostMetadata || this.source.log.mayBeBehind))
      yield metadataRow(0 as PartitionId, behindEntry.key, behindEntry.record);
  }

  private *rowsOf(space: SpaceName): Changes {
    const survey = new KeySurvey(this.source, space, this.isLogged);
    for (const found of survey.run()) {
      if (found === undefined) yield;
      else if ('entry' in found) yield* this.copyRow(space, found);
      else yield* this.searchOrphans(space, found);
    }
    if (space !== 'records') return;
    for (const range of survey.outdatedRanges()) yield* this.recordLoss(space, range, null);
  }

  private *rowsAndGaps(): Changes {
    const { log, sorter } = this.source;
    for (const space of spaceNames) {
      const rows = this.rowsOf(space);
      yield* space === 'records' && sorter !== null ? sorter.sort(rows) : rows;
    }
    for (const { keyspaceId, key } of log.index.sorted.keys()) {
      yield { keyspaceId, key, record: log.index.get(keyspaceId, key)! };
    }
    if (log.mayHaveStaleRows) {
      const allRecords = { from: boundOf(0), to: boundOf(PARTITION_COUNT_MAX), tags: null };
      yield* this.recordLoss('records', allRecords, null);
    }
    for (const gap of this.gaps.end()) yield* this.writeGap(gap);
    yield metadataRow(0 as PartitionId, RECORD_COUNT_KEY, REMOVAL);
  }

  /** Reads the keys a second time, to find those whose marks have the lost fingerprints. */
  private *restoreMarks(): Changes {
    const { rollback } = this;
    const { log } = this.source;
    for (const space of ['records', 'hints'] as const) {
      for (const found of new KeySurvey(this.source, space, this.isLogged).run()) {
        if (found === undefined) yield;
        else if ('entry' in found) rollback.matchKey(keyspaceAt(found.position), found.entry.key);
      }
    }
    for (const { keyspaceId, key } of log.index.sorted.keys()) rollback.matchKey(keyspaceId, key);
    for (const [keyspaceId, key] of rollback.matchedMarks())
      if (!log.index.has(keyspaceId, key)) yield { keyspaceId, key, record: PRESENT };
  }

  private readonly isLogged = (position: string): boolean =>
    this.source.log.index.has(keyspaceAt(position), keyAt(position));

  /** Copies what orphaned pages have of a range that its table lacks, and records the rest as lost. */
  private *searchOrphans(space: SpaceName, range: KeyRange): Changes {
    const missing = range.tags && [...range.tags];
    for (const found of this.source.orphans.keysIn(range)) {
      yield;
      if (found === undefined) continue;
      const { position, current } = found;
      const tag = tagAt(position);
      if (current !== undefined && missing?.includes(tag)) {
        missing.splice(missing.indexOf(tag), 1);
        yield* this.copyRow(space, current);
      } else if (space === 'records' && missing?.includes(tag) !== false) {
        yield* this.keepUnconfirmed(found);
      }
    }
    if (missing?.length !== 0) yield* this.recordLoss(space, { ...range, tags: missing }, null);
  }

  private *keepUnconfirmed({ position, rows, current }: OrphanedKey): Changes {
    if (this.isLogged(position)) return;
    const versions = (current === undefined ? rows : [current])
      .map((row) => this.recordOf(row))
      .filter((record) => record !== CORRUPT);
    if (versions.length === 0) return;
    const { key, record } = unconfirmedEntry(keyAt(position), versions);
    yield metadataRow(partitionOfKeyspace(keyspaceAt(position)), key, record);
  }

  private recordOf({ entry: { record, complete } }: FoundRow): TableChange['record'] {
    return complete === undefined ? record : this.source.values.read(complete);
  }

  private *copyRow(space: SpaceName, row: FoundRow): Changes {
    const { position, entry, sealed } = row;
    if (this.isLogged(position)) return;
    const { key, complete } = entry;
    const record = this.recordOf(row);
    if (record !== CORRUPT) return yield { keyspaceId: keyspaceAt(position), key, record };
    if (space === 'records' && complete === undefined) {
      // The row is kept as corrupt, because its remains can prove that a peer has the same record.
      this.lostCount++;
      return yield { keyspaceId: keyspaceAt(position), key, record, remains: sealed };
    }
    const version = complete ? { digest: complete, outline: entry.record as Uint8Array } : null;
    yield* this.recordLoss(space, rangeOfKey(position), version);
  }

  private *recordLoss(space: SpaceName, range: KeyRange, version: Gap['version']): Changes {
    if (space === 'records') {
      for (const gap of this.gaps.add(range, version)) yield* this.writeGap(gap);
      return;
    }
    const { order, partitionCount } = this.source;
    for (const lost of splitByPartition(order, range, partitionCount)) {
      if (space === 'hints') this.hasLostHints = true;
      else {
        this.hasLostMetadata = true;
        this.rollback.onLostMetadata(lost);
        // If the reason why the node was behind is lost, it must assume the worse one.
        for (const key of lostFlags(lost))
          yield metadataRow(lost.partition, key, key === behindEntry.key ? AMNESIA : PRESENT);
        // Other files rarely have gaps, so only an unexplained fingerprint suggests one there.
        if (
          (this.wasSalvaged || lost.fingerprints !== null) &&
          mayHaveHeldGap(lost, partitionCount)
        ) {
          // The earlier gap may be newer than the logged commits, so they fill none of its keys.
          yield* this.writeGap({ ...entirePartitionGap(lost.partition), filled: [] });
        }
      }
    }
  }

  private *writeGap(gap: NewGap): Changes {
    const { partition, fingerprints, filled } = gap;
    if (fingerprints === null) this.unknownCount++;
    else this.lostCount += Math.max(0, fingerprints.length - filled.length);
    const { key: id, record } = gapEntry(gap, this.source.log.meta.writtenNumber);
    yield metadataRow(partition, id, record);
    for (const key of filled)
      yield metadataRow(partition, filledMarkOf({ ...gap, id }, key), PRESENT);
  }
}

function metadataRow(partition: PartitionId, key: RecordKey, record: Uint8Array): TableChange {
  return { keyspaceId: keyspaceIdOf('notes', partition), key, record };
}
