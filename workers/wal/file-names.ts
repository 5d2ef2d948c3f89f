/** The names of a store's files. Each has the name of the store and one of these ends. */

/** The journal: see `write-ahead-log.ts`. */
export const logSuffixes = ['-log0', '-log1'] as const;

/** The blocks of runs: see `workers/store/block-file.ts`. */
export const blocksSuffix = '-blocks';

/** The files that hold what has left the journal, in the order in which they are copied. */
export const tableSuffixes = ['', '-wal', blocksSuffix] as const;

/** The files that hold what is stored. */
export const contentSuffixes = [...tableSuffixes, ...logSuffixes] as const;

/** Files beside that of the store: those of SQLite, the blocks, and the journal. */
export const companionSuffixes = [
  '-wal',
  '-shm',
  '-journal',
  blocksSuffix,
  ...logSuffixes,
] as const;
