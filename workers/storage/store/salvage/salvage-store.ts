/**
 * Salvage rebuilds a corrupt store from its verifiable rows and its write-ahead log, and records what is
 * missing as gaps (`lib/core/store/gaps.ts`). It streams the rows, so apart from the log's keys,
 * it keeps only a few numbers per page, and one key per orphaned page, in memory.
 *
 * It reads format 6 and later, and always writes the current format. Formats 1 to 5 are quarantined
 * instead: they have no manifest, and an unreadable sorted run would uncover older versions.
 *
 * Hundreds of separate gaps are merged, and can then include intact keys. Older files have unerased free pages,
 * so if the pointer map and the free list are both lost, accepting a gap can bring back very old values.
 * Tables that others have added are not copied, so they remain only in the old file.
 *
 * Invariants:
 * 1. Outside its gaps, the new store has exactly the records of the old one, unless it reports a
 *    rollback. A corrupt row whose key the manifest confirms stays a corrupt record.
 * 2. The old files are only read and renamed.
 * 3. After a crash or an error at any point, the next open repeats or completes the salvage.
 */
import { quote, RingletError } from '../../../../lib/core/errors.ts';
import { PARTITION_COUNT_MAX, spaceNames } from '../../../../lib/core/store/keyspace-id.ts';
import { type DiskSteps, throttleProgress } from '../../wal/disk-steps.ts';
import { salvagedSuffix } from '../../wal/file-names.ts';
import { HighWaterMarkFile } from '../high-water-mark.ts';
import { RecordSorter } from '../legacy/record-sorter.ts';
import type { NodeStoreOptions } from '../node-store.ts';
import { StorePages } from '../pages/store-pages.ts';
import { hasFreeSpace, noSpaceError, ReplacementFile } from '../replacement-file.ts';
import { isDiskFull, writeReason } from '../store-errors.ts';
import { checkOwner, firstUnusedNumber } from '../store-file.ts';
import { STORE_FORMAT_VERSION_MAX, storeTableNames } from '../store-format.ts';
import { examineBlocks } from '../unreadable-blocks.ts';
import { installSalvagedFile } from './installation.ts';
import { KeySurvey, type SurveyedFile } from './key-survey.ts';
import { readLoggedCommits } from './logged-commits.ts';
import { OrphanedRows } from './orphaned-rows.ts';
import { findRecordOrder } from './record-order.ts';
import { reportRow } from './salvage-report.ts';
import { SalvagedRows } from './salvaged-rows.ts';
import { ValueLookup } from './value-lookup.ts';

/**
 * Salvages a closed store, and keeps its old files as `NODE.db.corrupt-N`.
 *
 * @param problem A description of the corruption.
 * @returns `false` if nothing was changed, because the file is unrecognizable or has a format before 6
 * @throws {RingletError} RINGLET_DISK_FULL, RINGLET_DATADIR_FOREIGN, RINGLET_STORE_ROLLED_BACK
 */
export function* salvageStore(options: NodeStoreOptions, problem: string): DiskSteps<boolean> {
  const { path } = options;
  const mark = HighWaterMarkFile.read(options.markPath ?? `${path}.mark`);
  const keptPath = `${path}.corrupt-${firstUnusedNumber(path, 'corrupt')}`;
  const target = new ReplacementFile(path);
  const pages = yield* StorePages.open(path, mark.walCheckpoint);
  const totalBytes = pages.file.pageCount * pages.file.pageSize;
  const reportProgress = (migratedBytes: number) =>
    options.onRebuildProgress?.({ migratedBytes, totalBytes, isSalvage: true });
  const failure = `Cannot salvage the corrupt store ${quote(path)}: rebuilding it`;
  try {
    const tree = yield* pages.readTree();
    const file = { pages, tree, order: yield* findRecordOrder(pages, tree) };
    const values = new ValueLookup(tree);
    const orphans = new OrphanedRows(file.order, tree, values);
    if (!(yield* isSalvageable(file, yield* orphans.load()))) {
      yield* checkReadErrors(options, pages);
      return false;
    }
    if (pages.meta !== null) checkOwner(options, pages.meta);
    const log = yield* readLoggedCommits(options, pages, mark);
    if (!hasFreeSpace(path, totalBytes)) throw noSpaceError(failure, totalBytes);

    reportProgress(0);
    yield* values.load(pages.rootOf('value'));
    const { partitionCount = PARTITION_COUNT_MAX } = options;
    target.create(log.meta, options.diskPagesMax?.(), STORE_FORMAT_VERSION_MAX);
    const sorter = file.order === 'key' ? null : new RecordSorter(target.connection);
    const rows = new SalvagedRows({ ...file, values, orphans, log, partitionCount, sorter });
    const onStep = throttleProgress(() => reportProgress(Math.min(target.size, totalBytes - 1)));
    yield* target.write(rows.changes(), onStep);
    log.index.release();

    const details = [problem, `the store was rebuilt, and ${rows.summary}`];
    if (log.rollback !== null) details.unshift(log.rollback.detail);
    const names = pages.schemaNames().filter((name) => !String(name).startsWith('sqlite_'));
    if (names.length > storeTableNames.length) details.push('user-defined tables were not copied');
    details.push(`the corrupt file was renamed to ${quote(keptPath)}`);
    const report = { status: 'salvaged', ...log.rollback, detail: details.join('; ') } as const;
    target.apply([reportRow({ report, commitNumber: log.meta.writtenNumber })]);
    yield* checkReadErrors(options, pages);
    yield* target.saveAs(path + salvagedSuffix);
  } catch (error) {
    if (error instanceof RingletError || !isDiskFull(writeReason(error, path))) throw error;
    throw noSpaceError(failure, Math.max(totalBytes, 1.1 * target.size), error);
  } finally {
    pages.file.close();
    target.discard();
  }
  yield* installSalvagedFile(path, keptPath);
  reportProgress(totalBytes);
  return true;
}

/** Returns true if the file is recognizable as a store of format 6 or later. */
function* isSalvageable(file: SurveyedFile, hasOrphanedRows: boolean): DiskSteps<boolean> {
  // A newer release may keep these tables, but changes the checksum of the metadata row.
  if (file.pages.mayBeNewer) return false;
  if (hasOrphanedRows) return true;
  for (const space of spaceNames) {
    for (const found of new KeySurvey(file, space, () => false).run()) {
      if (found === undefined) yield;
      else if ('entry' in found || found.tags !== null) return true;
    }
  }
  // A store that has never flushed has no row with a checksum, and all of its records are in the log.
  return file.pages.isEmptyStore;
}

/** Throws unless the blocks that salvage could not read are permanently unreadable. */
function* checkReadErrors(options: NodeStoreOptions, { file }: StorePages): DiskSteps {
  if (file.readErrors.size === 0) return;
  yield* examineBlocks(options);
  yield* file.confirmReadErrors();
}
