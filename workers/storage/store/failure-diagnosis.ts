/**
 * Decides whether a store that failed to open or migrate is corrupt. The error alone does not show
 * that, because SQLite reports a read that failed with `EIO` as `SQLITE_CORRUPT`.
 *
 * Invariant: SQLite's verdict is accepted only if it recurs while all of the store's files are
 * readable, or if the store file has bad blocks.
 */
import { isRingletError, messageOf } from '../../../lib/core/errors.ts';
import type { DiskSteps } from '../wal/disk-steps.ts';
import type { NodeStoreOptions } from './node-store.ts';
import {
  CorruptFileError,
  isCorruption,
  isReadError,
  UnreliableDiskError,
} from './store-errors.ts';
import { examineBlocks } from './unreadable-blocks.ts';

/** After this many attempts, further retries are left to the supervisor and its backoff. */
const ATTEMPT_COUNT_MAX = 4;

/** The diagnosis of consecutive attempts to open or migrate one store. */
export class FailureDiagnosis {
  private readonly options: NodeStoreOptions;
  private attemptCount = 0;
  private didLookCorrupt = false;

  constructor(options: NodeStoreOptions) {
    this.options = options;
  }

  /**
   * Examines the store after a failed attempt. Its files must be closed.
   *
   * @returns a description of the confirmed corruption, or `null` if the caller should retry now
   * @throws the attempt's error if it has another cause, or a read error if the disk is failing
   */
  *examine(error: unknown): DiskSteps<string | null> {
    const isWrapped = isRingletError(error) || error instanceof CorruptFileError;
    const cause = isWrapped ? error.cause : error;
    if (!isCorruption(cause) && !isReadError(cause)) {
      // Ringlet's own checks judge only bytes that were read successfully.
      if (error instanceof CorruptFileError) return error.message;
      throw error;
    }
    const readability = yield* examineBlocks(this.options);
    if (readability === 'unreadable') return 'the disk cannot read some blocks of the file';
    const looksCorrupt = readability === 'readable' && isCorruption(cause);
    if (looksCorrupt && this.didLookCorrupt) return messageOf(cause);
    this.didLookCorrupt = looksCorrupt;
    if (++this.attemptCount === ATTEMPT_COUNT_MAX) throw new UnreliableDiskError(cause);
    return null;
  }
}
