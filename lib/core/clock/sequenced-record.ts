/**
 * The records that the sequencer writes: map items, index entries and transaction intents.
 *
 * Only the sequencer writes these keys, and its sequence numbers order the writes, so no node has to
 * assign a dot. The dot is ({@link SEQUENCER}, sequence number), which covers all earlier writes of
 * the sequencer to the key. An ordinary merge therefore keeps the newest write, and the writer needs
 * no context.
 *
 * The value of each sibling starts with an {@link ItemTag} and the sequence number. Records from
 * earlier releases have the same values, but the dots of the nodes that coordinated them.
 *
 * A rewrite (`rewrites.ts`) has a dot of {@link REWRITER}, and covers only the write that it repeats. Any
 * other write therefore stays as a sibling, until the next ordinary write replaces both.
 */
import { ByteReader, ByteWriter, NO_BYTES } from '../base/bytes.ts';
import { withRoom } from '../base/padded-bytes.ts';
import { ItemTag } from './item-tag.ts';
import {
  type DottedSibling,
  decodeVersionSet,
  EXPIRING,
  encodeVersionSet,
  FORMAT,
  NO_EXPIRY,
  type VersionSet,
} from './version-set.ts';
import { REWRITER, SEQUENCER } from './version-vector.ts';

interface SequencedWrite {
  readonly sequenceNumber: number;
  /** The encoded value, or `null` for a delete. */
  readonly value: Uint8Array | null;
  readonly expiresMs: number;
}

const writer = new ByteWriter();

/**
 * Encodes the record of a write. The result equals that of `encodeVersionSet`, but the value is
 * copied at most once.
 */
export function encodeSequencedRecord(
  { sequenceNumber, value, expiresMs }: SequencedWrite,
  replicationFactor: number,
): Uint8Array {
  const valueLength = value === null ? 0 : value.length;
  const isExpiring = expiresMs !== NO_EXPIRY;
  writer.reset();
  writer.uint8(isExpiring ? FORMAT + EXPIRING : FORMAT);
  writer.uint8(replicationFactor);
  // The version vector has one entry.
  writer.varint(1);
  writer.varint(SEQUENCER);
  const numberStart = writer.length;
  writer.varint(sequenceNumber);
  const numberLength = writer.length - numberStart;
  // The only sibling has the dot of that entry. Its length is stored plus one, and includes the tag.
  writer.varint(1);
  writer.varint(0);
  writer.varint(0);
  writer.varint(2 + numberLength + valueLength);
  writer.uint8(value === null ? ItemTag.deleted : ItemTag.held);
  writer.varint(sequenceNumber);
  const valueStart = writer.length;
  if (isExpiring) writer.varint(expiresMs);

  const frame = writer.peek();
  const record = withRoom(value ?? NO_BYTES, valueStart, frame.length - valueStart);
  for (let index = 0; index < frame.length; index++) {
    record[index < valueStart ? index : index + valueLength] = frame[index]!;
  }
  return record;
}

/** @param repeatedNumber The sequence number up to which the rewrite replaces ordinary writes, or 0. */
export function encodeRewrite(
  write: SequencedWrite,
  repeatedNumber: number,
  replicationFactor: number,
): Uint8Array {
  const set = decodeVersionSet(encodeSequencedRecord(write, replicationFactor));
  const dot = { actor: REWRITER, counter: write.sequenceNumber };
  const covered = repeatedNumber === 0 ? [] : [{ actor: SEQUENCER, counter: repeatedNumber }];
  const siblings = [{ ...set.siblings[0]!, ...dot }];
  return encodeVersionSet({ ...set, vector: [...covered, dot], siblings });
}

/** True if a record, or its outline, has a rewrite and the writes that it overrides. */
export function hasOverridden({ siblings }: VersionSet): boolean {
  return siblings.length > 1 && siblings.at(-1)!.actor === REWRITER;
}

/** Returns the highest sequence number among the writes in a record of the sequencer. */
export function newestSequenceNumber(record: Uint8Array): number {
  const { siblings } = decodeVersionSet(record);
  return siblings.reduce((newest, sibling) => Math.max(newest, sequenceNumberOf(sibling)), 0);
}

/**
 * Removes the rewrites and the values from earlier releases that a write of the sequencer has replaced. The write's
 * dot does not cover them, so they would otherwise remain as siblings, and keep a deleted item from
 * being garbage-collected. The version vector keeps their dots, so merges do not bring them back.
 *
 * @returns `set` itself if there is nothing to remove
 */
export function withoutReplacedWrites(set: VersionSet): VersionSet {
  const [first] = set.siblings;
  if (set.siblings.length < 2 || first!.actor !== SEQUENCER) return set;
  const siblings = set.siblings.filter(
    (sibling) => sibling === first || sequenceNumberOf(sibling) > first!.counter,
  );
  return siblings.length === set.siblings.length ? set : { ...set, siblings };
}

function sequenceNumberOf({ value }: DottedSibling): number {
  return value === null ? 0 : new ByteReader(value, 1).varint();
}
