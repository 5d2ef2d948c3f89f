/** The message with which a test stalls a thread that runs `stalling-thread.ts`. */

/**
 * A request to stall. The thread opens the gate `begun` when it blocks, and resumes when `end` is
 * opened.
 */
export interface Stall {
  readonly threadIndex: number;
  readonly begun: Int32Array;
  readonly end: Int32Array;
}

export const STALL_CHANNEL = 'ringlet test: stall';
