/** Builders for keys, records, client writes and single-record replication messages. */
import type { PartitionId, RecordKey, RequestId } from '../../../lib/core/base/address.ts';
import {
  decodeVersionSet,
  emptyVersionSet,
  encodeVersionSet,
  NO_EXPIRY,
  updateVersionSet,
} from '../../../lib/core/clock/version-set.ts';
import { createActorId } from '../../../lib/core/clock/version-vector.ts';
import {
  type ClientPut,
  type Message,
  MessageKind,
  type ReplicaPut,
  type ReplicaWrite,
} from '../../../lib/core/protocol/messages.ts';
import { samples } from './samples.ts';

/** Returns a record key in the bucket `b`. */
export function keyOf(name: string | number): RecordKey {
  return `\x01b${name}` as RecordKey;
}

/** Builds a record with one value, which replaces the values in `before` if that is given. */
export function recordOf(
  actor: number,
  value: string,
  replicationFactor = 3,
  before: Uint8Array | null = null,
): Uint8Array {
  const set =
    before === null ? emptyVersionSet(false, replicationFactor) : decodeVersionSet(before);
  const sibling = { value: new TextEncoder().encode(value), timestamp: 0 };
  const updated = updateVersionSet(set, set.vector, createActorId(actor, 1), sibling);
  return encodeVersionSet({
    ...updated,
    replicationFactor: Math.max(set.replicationFactor, replicationFactor),
  });
}

export type PutOptions = Partial<
  Pick<ClientPut, 'context' | 'replicationFactor' | 'lastWriterWins' | 'expiresMs'>
>;

/**
 * Builds a client's write. By default it has no context, a replication factor of 3 and no expiry.
 * @param value `null` deletes the key, and a number is encoded as two bytes.
 */
export function putOf(
  partition: PartitionId,
  key: RecordKey,
  value: string | number | null,
  options: PutOptions = {},
): ClientPut {
  const { context = [], replicationFactor = 3, lastWriterWins = false } = options;
  return {
    ...samples.ClientPut,
    requestId: 1 as RequestId,
    partition,
    key,
    replicationFactor,
    writeQuorum: 1,
    quorumRule: 0,
    lastWriterWins,
    context,
    value: value === null ? null : bytesOf(value),
    timeoutMs: 1000,
    expiresMs: options.expiresMs ?? NO_EXPIRY,
  };
}

function bytesOf(value: string | number): Uint8Array {
  if (typeof value === 'string') return new TextEncoder().encode(value);
  return new Uint8Array([value & 0xff, value >> 8]);
}

/** Builds a `ReplicaPut` with one record: the sample record with these changes. */
export function putOfCopy(requestId: number, changes: Partial<ReplicaWrite> = {}): ReplicaPut {
  const copy = { ...samples.ReplicaPut.copies[0]!, ...changes };
  return { ...samples.ReplicaPut, requestId: requestId as RequestId, copies: [copy] };
}

/** Returns the replica writes in a `ReplicaPut`, or an empty list for any other message. */
export function copiesIn(message: Message): readonly ReplicaWrite[] {
  return message.kind === MessageKind.ReplicaPut ? message.copies : [];
}
