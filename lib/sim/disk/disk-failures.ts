/**
 * Failures that a simulated disk is told to have, and the errors that a store throws because of
 * them.
 */
import { RingletError } from '../../core/errors.ts';

/** The way in which an injected commit failure happens. See `SimulatedNode.failCommit`. */
export type CommitFailure = 'io-error' | 'lost-send' | 'sync-error';

/** The process dies between a commit and what would have been sent after it. */
export class SimulatedCrash extends Error {
  override readonly name = 'SimulatedCrash';

  constructor() {
    super('the process died before it could send');
  }
}

/** A failure that waits for the commit that it is meant for. */
export class PlannedFailure {
  private how: CommitFailure | null = null;
  private countLeft = 0;

  plan(count: number, how: CommitFailure): void {
    this.how = how;
    this.countLeft = count;
  }

  /** Call this for each commit. @returns how it fails, `null` if it succeeds */
  take(): CommitFailure | null {
    if (this.how === null || this.countLeft-- > 0) return null;
    const { how } = this;
    this.how = null;
    return how;
  }
}

/** All errors that simulated disks have thrown. */
const diskErrors = new WeakSet<Error>();

/** True for an error that a disk was told to throw. Any other error of a node is a bug. */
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
