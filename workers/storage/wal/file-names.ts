/**
 * The names of a store's files, which consist of the SQLite file's name and one of these suffixes.
 */

/** The suffixes of the two files of the write-ahead log (`write-ahead-log.ts`). */
export const logSuffixes = ['-log0', '-log1'] as const;

/** The suffix of the block file, which only stores of format 5 have (`workers/storage/store/legacy/`). */
export const blocksSuffix = '-blocks';

/** The suffix of a second link to SQLite's WAL during a checkpoint (`workers/storage/store/pinned-wal.ts`). */
export const pinnedWalSuffix = '-wal-pinned';

/** The suffix of a complete file that is about to replace a corrupt one (`workers/storage/store/salvage/`). */
export const salvagedSuffix = '-salvaged';

/** The suffix of the copy that a migration keeps of a file with user-defined tables. */
export const beforeMigrationSuffix = '.before-migration';

/** The suffix of a file that is being written, and that later becomes the SQLite file. */
export const unfinishedSuffix = '.new';

/**
 * The suffixes of the disposable files that an interrupted migration or salvage can leave. All but the
 * last come from earlier releases.
 */
export const temporarySuffixes = [
  '.migration',
  '.partial',
  '.partial-journal',
  '.partial-wal',
  '-scratch',
  unfinishedSuffix,
] as const;

/** The suffixes of the files that hold flushed data, in the order in which they must be copied. */
export const tableSuffixes = ['', '-wal', blocksSuffix] as const;

/** The suffixes of all files that hold a store's data. */
export const contentSuffixes = [...tableSuffixes, ...logSuffixes] as const;

/**
 * The suffixes of all files next to the SQLite file: SQLite's own, the block file, the WAL files
 * and those of an interrupted salvage.
 */
export const companionSuffixes = [
  '-wal',
  pinnedWalSuffix,
  '-shm',
  '-journal',
  blocksSuffix,
  ...logSuffixes,
  salvagedSuffix,
] as const;
