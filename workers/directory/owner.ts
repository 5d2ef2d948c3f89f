/** The owner of a data folder, as others find it. These types are apart because declarations of the package lead here, and must not name SQLite. */

/** The process that holds the lock, or held it last. */
export interface Owner {
  readonly pid: number;
  /**
   * Tells it from later processes with the same number; `null` if the system does not tell it, or if an older Ringlet wrote
   * the name.
   */
  readonly fingerprint: number | null;
  /** Its namespace of process numbers, and the lock file as it has it; `null` as the fingerprint, and in the names of earlier releases. */
  readonly container: number | null;
  readonly file: number | null;
  readonly sharing: Sharing;
}

/**
 * Whether an owner lets other processes use the folder. `impossible`: it would, but they cannot reach it there.
 */
export type Sharing = 'no' | 'yes' | 'impossible';
