/** Keys, records, writes, and messages with a single copy of a record, as most tests want them. */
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

/** A record key of the bucket `b`. */
export function keyOf(name: string | number): RecordKey {
  return `\x01b${name}` as RecordKey;
}

/** Makes a record of one value, or a newer one that replaces `before`. */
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
 * A client's write. Without options it is blind, has three copies and never expires.
 *
 * @param value `null` deletes; a number takes two bytes.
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

/** A copy that differs from the one in the samples. */
export function putOfCopy(requestId: number, changes: Partial<ReplicaWrite> = {}): ReplicaPut {
  const copy = { ...samples.ReplicaPut.writes[0]!, ...changes };
  return { ...samples.ReplicaPut, requestId: requestId as RequestId, writes: [copy] };
}

/** The copies in a message; none if it is of another kind. */
export function copiesIn(message: Message): readonly ReplicaWrite[] {
  return message.kind === MessageKind.ReplicaPut ? message.writes : [];
}
