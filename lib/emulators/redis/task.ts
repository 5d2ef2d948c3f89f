/**
 * The interface between a Redis connection and its commands in flight: the task to run, the client
 * that waits for it, and the memory reserved for its reply.
 */
import { type Reply, ReplyError, sizeOfReply } from './reply.ts';

/** The work of a command that reads or changes keys. */
export interface Task {
  /** The distinct names of the task's keys, or `null` for the whole keyspace. */
  readonly keys: readonly string[] | null;
  /**
   * The access mode that the task can share with other tasks of its connection on the same keys, or
   * `null` for exclusive access. Reads can overlap reads. Single-key writes can overlap each other,
   * because the keyspace applies them in order.
   */
  readonly sharedAccess: 'read' | 'write' | null;
  /** True if the task may change keys. */
  readonly isWrite: boolean;
  /**
   * True if the next request must not be parsed until this task finishes, because the task can
   * change that request's meaning.
   */
  readonly isBarrier?: boolean;
  /** True if a failure can leave some of the task's keys changed. */
  readonly isPartial: boolean;
  run(caller: Caller): Promise<Reply> | Reply;
}

export interface Caller {
  /** True if the client has disconnected and will not read the reply. */
  readonly isDisconnected: boolean;
  /**
   * Reserves memory for the reply.
   * @throws {ReplyError} if the memory budget is exhausted
   * @throws {DisconnectedError} see {@link throwIfDisconnected}
   */
  hold(bytes: number): void;
  /** @throws {DisconnectedError} if the client has disconnected and the command is read-only */
  throwIfDisconnected(): void;
}

/** Thrown to cancel a read for a client that has disconnected. */
export class DisconnectedError extends Error {
  override readonly name = 'DisconnectedError';
}

/** The caller for the server's own requests, which never disconnects and has no memory limit. */
export const internalCaller: Caller = {
  isDisconnected: false,
  hold() {},
  throwIfDisconnected() {},
};

/** Returns the error for an exhausted memory budget, with Redis's code `OOM`. */
export function outOfMemory(): ReplyError {
  return new ReplyError(
    'OOM the server has reached its memory limit for requests and replies, so it cannot run this command. Read pending replies sooner, or request less data at once',
  );
}

/**
 * Wraps a command so that it reserves memory for its reply before the transaction commits. A write
 * whose reply does not fit is therefore rejected without taking effect.
 * @param decide May be called again, in which case only its last reply stays reserved.
 */
export function withReplyReservation<Items, R extends Reply>(
  decide: (items: Items) => R,
  caller: Caller,
): (items: Items) => R {
  let heldBytes = 0;
  return (items) => {
    const reply = decide(items);
    const bytes = sizeOfReply(reply);
    if (bytes !== heldBytes) {
      caller.hold(bytes - heldBytes);
      heldBytes = bytes;
    }
    return reply;
  };
}
