/** The interface with which the host drives the executor of a thread's nodes. */
import type { ActorAddress } from '../../lib/core/base/address.ts';
import type { MessageLink } from '../transport/message-link.ts';
import type { ThreadTask } from '../transport/thread-messages.ts';

/** The executor of a thread's nodes, which is either a worker or the host's own thread. */
export interface ThreadRunner {
  /** Resolves when the thread has stopped normally, and rejects with the reason if it died. */
  readonly ended: Promise<void>;
  /** Sends the thread its startup configuration (its task). Call this once. */
  begin(task: ThreadTask): void;
  /**
   * Connects a client directly and returns the client's end. It exists only if the nodes run on the
   * host's thread.
   */
  readonly linkClient?: (client: ActorAddress) => MessageLink;
  /** Terminates the thread, unless it has already stopped. Resolves when it holds no more files. */
  end(reason: Error): Promise<void>;
}
