/**
 * Tells the test oracle which dot (the version ID, made of an actor and a counter) the coordinator
 * assigned to each write. A dot identifies one write permanently: even if a power loss discards the
 * commit, another node may already have a replica.
 *
 * The writing client does not always learn the dot, so the binder observes the coordinator's commit
 * instead. Within a turn (one batch of messages), each accepted client write becomes one put with
 * one new dot of that node. The put goes to the node's records, or to its hints if it acts as a
 * fallback node. Values are unique, so their bytes identify the write. Tombstones are
 * indistinguishable, so they are matched to the turn's deletes in arrival order.
 *
 * Invariant: the oracle knows the dot of a write before any message carries that dot.
 */
import { decodeHint } from '../../../../actors/replica/hint-table.ts';
import {
  type ActorAddress,
  isBucketKey,
  isClientAddress,
  type RequestId,
} from '../../../core/base/address.ts';
import { assert } from '../../../core/base/assert.ts';
import { type DottedSibling, decodeVersionSet } from '../../../core/clock/version-set.ts';
import { nodeOfActor } from '../../../core/clock/version-vector.ts';
import {
  type ClientPut,
  MessageKind,
  type PutStatus,
  requestIn,
} from '../../../core/protocol/messages.ts';
import type { NodeCell } from '../../../core/runtime/node-cell.ts';
import type { CommittedPut } from '../../shared/disk/disk-file.ts';
import type { World } from '../world/world.ts';
import type { Oracle, Write } from './oracle.ts';

/** The reply statuses which mean that the coordinator did not store the write. */
const rejectedStatuses: ReadonlySet<PutStatus> = new Set([
  'unavailable',
  'unknown-dot',
  'too-many-siblings',
  'disk-full',
  'overloaded',
]);

export class DotBinder {
  private readonly oracle: Oracle;
  /** The test oracle's record of each write request, by client address and then by request ID. */
  private readonly requests = new Map<ActorAddress, Map<RequestId, Write>>();

  constructor(oracle: Oracle) {
    this.oracle = oracle;
  }

  /**
   * Associates a write request that a client has just sent with the test oracle's record of that
   * write.
   */
  recordRequest(client: ActorAddress, requestId: RequestId, write: Write): void {
    let requests = this.requests.get(client);
    if (requests === undefined) {
      requests = new Map();
      this.requests.set(client, requests);
    }
    requests.set(requestId, write);
  }

  /**
   * Tells the test oracle which dot (version ID) each write in a commit received. Call it after the
   * node commits and before it sends any message.
   */
  onCommitted(world: World, node: ActorAddress, puts: readonly CommittedPut[]): void {
    for (const put of puts) if (put.record === null) this.recordRemoval(put);
    const cell = world.cell(node);
    const writes = this.writesOf(cell);
    if (writes.length === 0) return;
    for (const put of puts) {
      const waiting = writes.filter((write) => write.key === put.key && write.dot === null);
      if (waiting.length === 0 || put.record === null) continue;
      const { siblings } = decodeVersionSet(heldBy(put, put.record));
      const found = findWrite(waiting, siblings, node);
      if (found === null) continue;
      const { write, sibling } = found;
      if (write.isReplacing) {
        const others = writesIn(otherRecord(world, node, put), write);
        this.oracle.recordReplaced(write, [...writesBefore(put, write), ...others]);
      }
      write.siblingTombstones = siblings
        .filter((other) => other !== sibling && other.value === null)
        .map((other) => write.history.writeOf(other))
        .filter((other) => other !== undefined);
      this.oracle.bindDot(write, sibling.actor, sibling.counter, world.nowMs);
    }
  }

  private recordRemoval({ space, key, previous }: CommittedPut): void {
    if (space !== 'records' || !(previous instanceof Uint8Array) || !isBucketKey(key)) return;
    this.oracle.recordRemoval(key, decodeVersionSet(previous));
  }

  /**
   * Returns the client writes that the node accepted in its current batch of messages, in arrival
   * order.
   */
  private writesOf(cell: NodeCell): Write[] {
    const writes: Write[] = [];
    const { takenMessages, takenSources } = cell;
    for (let index = 0; index < takenMessages.length; index++) {
      const message = requestIn(takenMessages[index]!);
      if (message.kind !== MessageKind.ClientPut || !isBucketKey(message.key)) continue;
      const write = this.requests.get(takenSources[index]!)?.get(message.requestId);
      assert(write !== undefined, 'the write is known');
      write.isReplacing = message.isReplacing;
      if (message.value !== null || !isRejected(cell, takenSources[index]!, message)) {
        writes.push(write);
      }
    }
    return writes;
  }
}

/** Returns the writes that the node stored for the key before this put. */
function writesBefore(put: CommittedPut, write: Write): Write[] {
  const previous = put.original ?? put.previous;
  return writesIn(previous instanceof Uint8Array ? heldBy(put, previous) : null, write);
}

/**
 * Returns the node's other record for the key of a put. A node can store a key both as a replica
 * and as a hint. The result is the hint if the put wrote the replica, and vice versa.
 */
function otherRecord(world: World, node: ActorAddress, put: CommittedPut): Uint8Array | null {
  const store = world.store(node);
  const { space, partition, key } = put;
  const other = (space === 'records' ? store.hints : store).get(partition, key);
  if (!(other instanceof Uint8Array)) return null;
  return space === 'records' ? decodeHint(other).record : other;
}

function writesIn(record: Uint8Array | null, { history }: Write): Write[] {
  if (record === null) return [];
  const writes = decodeVersionSet(record).siblings.map((sibling) => history.writeOf(sibling));
  return writes.filter((write) => write !== undefined);
}

/**
 * Extracts the record from the stored bytes. A hint wraps the record together with its target
 * nodes.
 */
function heldBy({ space }: CommittedPut, stored: Uint8Array): Uint8Array {
  return space === 'hints' ? decodeHint(stored).record : stored;
}

function isRejected(cell: NodeCell, client: ActorAddress, { requestId }: ClientPut): boolean {
  assert(isClientAddress(client), 'a client puts');
  return cell.outboxMessages.some(
    (reply, index) =>
      reply.kind === MessageKind.ClientPutReply &&
      reply.requestId === requestId &&
      cell.outboxTargets[index] === client &&
      rejectedStatuses.has(reply.status),
  );
}

/**
 * Returns the client write that a put added to a record, with its sibling. Returns `null` if the
 * put only merged another node's replica.
 */
function findWrite(
  waiting: readonly Write[],
  siblings: readonly DottedSibling[],
  node: ActorAddress,
): { write: Write; sibling: DottedSibling } | null {
  const { history } = waiting[0]!;
  const own = siblings.filter(({ actor }) => nodeOfActor(actor) === node);
  const free = own.filter((sibling) => history.writeOf(sibling) === undefined);
  // If a known dot (version ID) appears with a different value, the node has assigned it to two
  // writes. Passing it to the test oracle again makes the oracle report the reuse.
  const reused = own.filter(
    (sibling) => history.writeOf(sibling)?.hasWritten(sibling.value) === false,
  );
  for (const sibling of [...free, ...reused]) {
    const write = waiting.find((candidate) => candidate.hasWritten(sibling.value));
    if (write !== undefined) return { write, sibling };
  }
  return null;
}
