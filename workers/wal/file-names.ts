/**
 * The names of a store's files, which consist of the SQLite file's name and one of these suffixes.
 */

/** The suffixes of the two files of the write-ahead log (`write-ahead-log.ts`). */
export const logSuffixes = ['-log0', '-log1'] as const;

/** The suffix of the block file, which only stores of format 5 have (`workers/store/legacy/`). */
export const blocksSuffix = '-blocks';

/** The suffix of a second link to SQLite's WAL during a checkpoint (`workers/store/pinned-wal.ts`). */
export const pinnedWalSuffix = '-wal-pinned';

/** The suffix of a complete file that is about to replace a corrupt one (`workers/store/salvage/`). */
export const salvagedSuffix = '-salvaged';

/** The suffix of the temporary copy from which salvage reads user-defined tables. */
export const scratchSuffix = '-scratch';

/** The suffixes of a migration's state, and of its unfinished file (`workers/store/legacy/`). */
export const migrationStateSuffix = '.migration';
export const partialSuffix = '.partial';

/** The suffixes of all files of a migration, in the order in which they must be deleted. */
export const migrationSuffixes = [
  migrationStateSuffix,
  partialSuffix,
  `${partialSuffix}-journal`,
  `${partialSuffix}-wal`,
  '.new',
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
  scratchSuffix,
] as const;
