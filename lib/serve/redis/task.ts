/** A command that is under way: its work, the client that waits for it, and the memory that its reply takes. */
import { type Reply, ReplyError, sizeOfReply } from './reply.ts';

/** The work of a command that reads or changes keys. */
export interface Task {
  /** Names of the keys, each of them once; `null` means all keys. */
  readonly keys: readonly string[] | null;
  /**
   * The tasks of its connection that may use its keys at the same time. Reads run beside reads, and writes of one key beside
   * others of it, which the keyspace carries out in the order of the calls. `null`: none.
   */
  readonly sharedAccess: 'read' | 'write' | null;
  /** True if the task may change keys. */
  readonly isWrite: boolean;
  /** The next request is read only when the task has ended, because the task may change its meaning. */
  readonly isBarrier?: boolean;
  /** If it fails, some of its keys may have changed. */
  readonly isPartial: boolean;
  run(caller: Caller): Promise<Reply> | Reply;
}

export interface Caller {
  /** Nobody will read the reply. */
  readonly isDisconnected: boolean;
  /**
   * Counts bytes that the reply will have.
   *
   * @throws {ReplyError} if there is no room for them
   * @throws {DisconnectedError} see {@link throwIfDisconnected}
   */
  hold(bytes: number): void;
  /** @throws {DisconnectedError} if nobody waits for the reply, and the command only reads */
  throwIfDisconnected(): void;
}

/** Thrown to end the work for a client that has gone. */
export class DisconnectedError extends Error {
  override readonly name = 'DisconnectedError';
}

/** For calls of the server's own. */
export const internalCaller: Caller = {
  isDisconnected: false,
  hold() {},
  throwIfDisconnected() {},
};

/** Begins with the code that Redis has for a full memory. */
export function outOfMemory(): ReplyError {
  return new ReplyError(
    'OOM the server has reached its memory limit for requests and replies, so it cannot run this command. Read pending replies sooner, or request less data at once',
  );
}

/**
 * Holds the bytes of a reply as soon as it is known, which is before anything changes. So a write is
 * refused if there is no room for its reply, and never takes effect without it.
 *
 * @param decide May be called again. Then its last reply counts.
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
