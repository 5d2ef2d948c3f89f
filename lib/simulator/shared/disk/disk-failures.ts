/** Commit failures that can be injected into a simulated disk, and the errors that they cause. */
import { RingletError } from '../../../core/errors.ts';

/** The way in which an injected commit failure happens. See `SimulatedNode.failCommit`. */
export type CommitFailure = 'io-error' | 'lost-send' | 'sync-error';

/**
 * The error that simulates a process crash after a node has committed a batch of writes, but before
 * it has sent the resulting messages.
 */
export class SimulatedCrash extends Error {
  override readonly name = 'SimulatedCrash';

  constructor() {
    super('the process died before it could send');
  }
}

/** An injected failure that triggers after a given number of successful commits. */
export class PlannedFailure {
  private how: CommitFailure | null = null;
  private countLeft = 0;

  plan(count: number, how: CommitFailure): void {
    this.how = how;
    this.countLeft = count;
  }

  /**
   * Counts one commit toward the planned failure.
   * @returns how that commit must fail, or `null` if it succeeds
   */
  take(): CommitFailure | null {
    if (this.how === null || this.countLeft-- > 0) return null;
    const { how } = this;
    this.how = null;
    return how;
  }
}

/** The errors that simulated disks have thrown, which distinguishes them from real bugs. */
const diskErrors = new WeakSet<Error>();

/** Returns true if the error is an injected disk fault. Any other error in a node is a bug. */
export function isDiskError(error: unknown): boolean {
  return error instanceof Error && diskErrors.has(error);
}

export function markInjected<T extends Error>(error: T): T {
  diskErrors.add(error);
  return error;
}

export function diskFull(): RingletError {
  return markInjected(
    new RingletError(
      'RINGLET_DISK_FULL',
      'Cannot write to the store because the simulated disk is full',
    ),
  );
}

export function storeFailed(action: string, cause: unknown = 'injected'): RingletError {
  return markInjected(
    new RingletError(
      'RINGLET_STORE_FAILED',
      `Cannot ${action} the store because of a simulated I/O error`,
      { cause },
    ),
  );
}
