/**
 * Tells the oracle which dot each write got. A dot names one write for ever: even if power takes
 * the commit, another node may have a copy.
 *
 * The client that writes does not learn the dot in all cases, so it is found where the coordinator
 * commits. In a turn, each client write that is not refused becomes one put with one new dot of
 * that node. The put is among the node's records, or among its hints if the node stands in for an
 * owner. The bytes of a value tell whose write it is. Tombstones are all equal: they belong to the
 * turn's deletes in the order in which these came.
 *
 * Invariant: the oracle knows the dot of a write before any message carries it.
 */
import { decodeHint } from '../../../actors/replica/hint-table.ts';
import {
  type ActorAddress,
  isBucketKey,
  isClientAddress,
  type RequestId,
} from '../../core/base/address.ts';
import { assert } from '../../core/base/assert.ts';
import { type DottedSibling, decodeVersionSet } from '../../core/clock/version-set.ts';
import { nodeOfActor } from '../../core/clock/version-vector.ts';
import {
  type ClientPut,
  MessageKind,
  type PutStatus,
  requestIn,
} from '../../core/protocol/messages.ts';
import type { NodeCell } from '../../core/runtime/node-cell.ts';
import type { CommittedPut } from '../disk/disk-file.ts';
import type { World } from '../world/world.ts';
import type { Oracle, Write } from './oracle.ts';

/** Statuses of answers to writes that were not stored. */
const rejectedStatuses: ReadonlySet<PutStatus> = new Set([
  'unavailable',
  'unknown-dot',
  'too-many-siblings',
  'disk-full',
  'overloaded',
]);

export class DotBinder {
  private readonly oracle: Oracle;
  /** By client, then by request. */
  private readonly requests = new Map<ActorAddress, Map<RequestId, Write>>();

  constructor(oracle: Oracle) {
    this.oracle = oracle;
  }

  /** Call this when a client has sent a write. */
  recordRequest(client: ActorAddress, requestId: RequestId, write: Write): void {
    let requests = this.requests.get(client);
    if (requests === undefined) {
      requests = new Map();
      this.requests.set(client, requests);
    }
    requests.set(requestId, write);
  }

  /** Call this when a node has committed a turn and has not yet sent anything. */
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

  /** The client writes that the present turn took and did not refuse, in order. */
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

/** The writes that a node held of the key before this put. */
function writesBefore(put: CommittedPut, write: Write): Write[] {
  const { previous } = put;
  return writesIn(previous instanceof Uint8Array ? heldBy(put, previous) : null, write);
}

/** The node's other copy of the key: a hint beside its own record, or the reverse. */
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

/** The record in a put. A hint holds it together with its targets. */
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
 * The write that a put added to a record, and its sibling. `null` if the put merged a copy and
 * added no write.
 */
function findWrite(
  waiting: readonly Write[],
  siblings: readonly DottedSibling[],
  node: ActorAddress,
): { write: Write; sibling: DottedSibling } | null {
  const { history } = waiting[0]!;
  const own = siblings.filter(({ actor }) => nodeOfActor(actor) === node);
  const free = own.filter((sibling) => history.writeOf(sibling) === undefined);
  // If a known dot has another value than its write, the dot was given out twice. The oracle will
  // report that.
  const reused = own.filter(
    (sibling) => history.writeOf(sibling)?.hasWritten(sibling.value) === false,
  );
  for (const sibling of [...free, ...reused]) {
    const write = waiting.find((candidate) => candidate.hasWritten(sibling.value));
    if (write !== undefined) return { write, sibling };
  }
  return null;
}
