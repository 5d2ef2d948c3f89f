/**
 * The rules that determine when the runtime sends a message, relative to the fsync of the turn that
 * produced it.
 */
import { type Message, MessageKind, requestIn } from './messages.ts';

/**
 * Returns true if a message may be sent before its turn is fsynced, because it guarantees nothing
 * that a power loss could undo:
 *
 * - A replica write carries a dot that its sender could lose. This is safe because a store starts a
 *   new incarnation after a power loss (see `lib/core/store/opening.ts`). The same holds for a
 *   stalled write, which its client passes to another coordinator.
 * - A tombstone GC check carries an epoch that its sender could lose, in which case nothing is
 *   removed in that epoch. Replica reads carry the epoch too, and must not arrive before the check.
 * - An early acknowledgment confirms only that a write is committed, not that it is durable.
 */
export function maySendBeforeFsync(message: Message): boolean {
  const { kind } = message;
  return (
    (kind === MessageKind.ReplicaPutReply && message.answer === 'early') ||
    kind === MessageKind.CollectCheck ||
    kind === MessageKind.ReplicaPut ||
    kind === MessageKind.RequestStalled ||
    kind === MessageKind.ReplicaGet ||
    kind === MessageKind.ReplicaScan
  );
}

/**
 * Returns true if no client request is waiting for this message, so it can be delayed and batched
 * with others.
 */
export function isDeferrable(message: Message): boolean {
  const { kind } = message;
  const isAcknowledgment =
    kind === MessageKind.ReplicaPutReply || kind === MessageKind.DirectPutReply;
  return isAcknowledgment && message.answer === 'late';
}

/** Returns true if a message is a replica write that its sender waits for, unlike a repair. */
export function isAwaitedWrite(message: Message): boolean {
  return message.kind === MessageKind.ReplicaPut && message.requestId > 0;
}

/** Returns true if a message belongs to a read, so its recipient must not wait for a larger batch. */
export function isOfRead(message: Message): boolean {
  switch (requestIn(message).kind) {
    case MessageKind.NodeRead:
    case MessageKind.ClientGet:
    case MessageKind.ReplicaGet:
    case MessageKind.ReplicaGetReply:
      return true;
    default:
      return false;
  }
}

/** Returns true if a message starts work that a client's request is waiting for. */
export function isForeground({ kind }: Message): boolean {
  return (
    kind === MessageKind.NodeRead ||
    kind === MessageKind.DirectPut ||
    kind === MessageKind.ClientGet ||
    kind === MessageKind.ClientPut ||
    kind === MessageKind.ClientScan ||
    kind === MessageKind.ReplicaGet ||
    kind === MessageKind.RoutedRequest
  );
}
