/**
 * Produces the rows of a salvaged store: the intact rows of the old file, the logged changes, and a gap
 * for every record that is missing.
 */
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import {
  AMNESIA,
  behindEntry,
  coversKey,
  entirePartitionGap,
  filledMarkOf,
  type Gap,
  gapEntry,
} from '../../../lib/core/store/gaps.ts';
import { keyFingerprint } from '../../../lib/core/store/key-hash.ts';
import {
  keyspaceIdOf,
  partitionOfKeyspace,
  type SpaceName,
  spaceNames,
} from '../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../lib/core/store/partition-store.ts';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { unconfirmedEntry } from '../../../lib/core/store/unconfirmed.ts';
import type { PageTree } from '../pages/page-tree.ts';
import type { StorePages } from '../pages/store-pages.ts';
import { isSalvagedFormat, MANIFEST_FORMAT_VERSION } from '../store-format.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { type FoundRow, fingerprintAt, KeySurvey, rangeOfKey } from './key-survey.ts';
import type { LoggedCommits } from './logged-commits.ts';
import { lostFlags, mayHaveHeldGap, RECORD_COUNT_KEY } from './lost-metadata.ts';
import type { OrphanedKey, OrphanedRows } from './orphaned-rows.ts';
import { type KeyRange, keyAt, keyspaceAt, positionOf } from './positions.ts';
import { RollbackState } from './rollback-state.ts';
import type { ValueLookup } from './value-lookup.ts';

export interface SalvageSource {
  readonly pages: StorePages;
  readonly tree: PageTree;
  readonly values: ValueLookup;
  readonly orphans: OrphanedRows;
  readonly log: LoggedCommits;
  readonly partitionCount: number;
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
  private readonly source: SalvageSource;
  private readonly wasSalvaged: boolean;

  constructor(source: SalvageSource) {
    this.source = source;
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

  private *rowsAndGaps(): Changes {
    const { pages, tree, log, partitionCount } = this.source;
    for (const space of spaceNames) {
      for (const found of new KeySurvey(pages, tree, space, this.isLogged).run()) {
        if (found === undefined) yield;
        else if ('entry' in found) yield* this.copyRow(space, found);
        else yield* this.searchOrphans(space, found);
      }
    }
    for (const { keyspaceId, key } of log.index.sorted.keys()) {
      yield { keyspaceId, key, record: log.index.get(keyspaceId, key)! };
    }
    for (let partition = 0; log.mayHaveStaleRows && partition < partitionCount; partition++) {
      yield* this.addGap(entirePartitionGap(partition as PartitionId), true);
    }
    yield metadataRow(0 as PartitionId, RECORD_COUNT_KEY, REMOVAL);
  }

  /** Reads the keys a second time, to find those whose marks have the lost fingerprints. */
  private *restoreMarks(): Changes {
    const { rollback } = this;
    const { pages, tree, log } = this.source;
    for (const space of ['records', 'hints'] as const) {
      for (const found of new KeySurvey(pages, tree, space, this.isLogged).run()) {
        if (found === undefined) yield;
        else if ('entry' in found) rollback.matchKey(keyspaceAt(found.position), found.entry.key);
      }
    }
    for (const { keyspaceId, key } of log.index.sorted.keys()) rollback.matchKey(keyspaceId, key);
    for (const [keyspaceId, key] of rollback.matchedMarks())
      if (!this.isLogged(positionOf(keyspaceId, key))) yield { keyspaceId, key, record: PRESENT };
  }

  private readonly isLogged = (position: string): boolean =>
    this.source.log.index.has(keyspaceAt(position), keyAt(position));

  /** Copies what orphaned pages have of a range that its table lacks, and records the rest as lost. */
  private *searchOrphans(space: SpaceName, range: KeyRange): Changes {
    let missing = range.fingerprints;
    for (const found of this.source.orphans.keysIn(range)) {
      yield;
      if (found === undefined) continue;
      const { position, current } = found;
      const fingerprint = fingerprintAt(position);
      if (current !== undefined && missing?.includes(fingerprint)) {
        missing = missing.replace(fingerprint, '');
        yield* this.copyRow(space, current);
      } else if (space === 'records' && missing?.includes(fingerprint) !== false) {
        yield* this.keepUnconfirmed(found);
      }
    }
    if (missing !== '') yield* this.recordLoss(space, { ...range, fingerprints: missing }, null);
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
    const { partitionCount } = this.source;
    for (const lost of splitByPartition(range, partitionCount)) {
      if (space === 'records') yield* this.addGap({ ...lost, version }, true);
      else if (space === 'hints') this.hasLostHints = true;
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
          yield* this.addGap(entirePartitionGap(lost.partition), false);
        }
      }
    }
  }

  /** @param isNew True if the records were lost after the logged commits, which then supersede them. */
  private *addGap(gap: Gap, isNew: boolean): Changes {
    const { partition, fingerprints } = gap;
    const logged = isNew ? this.loggedKeysIn(gap) : [];
    if (logged.map((key) => keyFingerprint(partition, key)).join('') === fingerprints) return;
    const filled = logged.filter((key) => coversKey(gap, key));
    if (fingerprints === null) this.unknownCount++;
    else this.lostCount += Math.max(0, fingerprints.length - filled.length);
    // The gap keeps all of its fingerprints, because a new key in the log can share one with a lost key.
    const { key: id, record } = gapEntry(gap, this.source.log.meta.writtenNumber);
    yield metadataRow(partition, id, record);
    for (const key of filled)
      yield metadataRow(partition, filledMarkOf({ ...gap, id }, key), PRESENT);
  }

  private loggedKeysIn(gap: Gap): RecordKey[] {
    return this.source.log.index.keysIn([gap.partition], gap.from, gap.to).map(({ key }) => key);
  }
}

function metadataRow(partition: PartitionId, key: RecordKey, record: Uint8Array): TableChange {
  return { keyspaceId: keyspaceIdOf('notes', partition), key, record };
}

function* splitByPartition(
  { from, to, fingerprints }: KeyRange,
  partitionCount: number,
): Generator<Gap> {
  for (let start = from; start < to; start = positionOf(keyspaceAt(start) + 1)) {
    const partition = partitionOfKeyspace(keyspaceAt(start));
    if (partition >= partitionCount) return;
    const end = keyspaceAt(to) === keyspaceAt(start) ? keyAt(to) : null;
    yield { partition, from: keyAt(start), to: end, fingerprints, version: null };
  }
}
