/**
 * The rules that determine when the runtime sends a message, relative to the fsync of the turn that
 * produced it.
 */
import { type Message, MessageKind } from './messages.ts';

/**
 * True if a message may leave before the turn that sent it is synced, because it promises nothing
 * that a power cut could undo:
 *
 * - A copy of a write names a dot that its node may forget. So a store that lost power begins a new
 *   incarnation: see `lib/core/store/opening.ts`.
 * - A collector's question names an epoch that its node may forget. Then nothing is removed in that
 *   epoch. Reads name the epoch too, and must not arrive before the question.
 * - An early answer to a copy says only that the copy is committed.
 */
export function maySendBeforeFsync(message: Message): boolean {
  const { kind } = message;
  return (
    (kind === MessageKind.ReplicaPutReply && message.ackMode === 'early') ||
    kind === MessageKind.CollectCheck ||
    kind === MessageKind.ReplicaPut ||
    kind === MessageKind.ReplicaGet ||
    kind === MessageKind.ReplicaScan
  );
}

/** True if no request waits for a message, so that it may wait for others that go the same way. */
export function isDeferrable(message: Message): boolean {
  const { kind } = message;
  const isReplicaWrite = kind === MessageKind.ReplicaPut || kind === MessageKind.ReplicaPutReply;
  return isReplicaWrite && message.ackMode === 'late';
}
