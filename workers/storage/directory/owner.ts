/**
 * The types that describe the owner of a data directory. They have their own file because the
 * package's type declarations import them, and must not depend on SQLite.
 */

/** The process that holds the lock, or held it last. */
export interface Owner {
  readonly pid: number;
  /**
   * A hash that distinguishes the process from later ones with the same pid. It is `null` if the
   * system does not report start times, or if an older release wrote the record.
   */
  readonly fingerprint: number | null;
  /**
   * Hashes of the owner's pid namespace (`container`) and of the lock file's identity (`file`).
   * Both are `null` if there is no fingerprint, and in the records of older releases.
   */
  readonly container: number | null;
  readonly file: number | null;
  readonly sharing: Sharing;
}

/**
 * Whether an owner lets other processes share its directory. `impossible` means that it would, but
 * cannot create a socket there.
 */
export type Sharing = 'no' | 'yes' | 'impossible';
