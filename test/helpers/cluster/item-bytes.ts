/** Builds the bytes of map items, for tests that store them with a node's dot as earlier releases did. */
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { decodeVersionSet, encodeVersionSet } from '../../../lib/core/clock/version-set.ts';
import type { ActorId } from '../../../lib/core/clock/version-vector.ts';
import type { ItemWrite } from '../../../lib/maps/contract/format/item.ts';

/** Returns the value of the sibling that stores a write: its tag, sequence number and bytes. */
export function siblingValueOf(write: ItemWrite): Uint8Array {
  return decodeVersionSet(encodeSequencedRecord(write, 1)).siblings[0]!.value!;
}

/** Returns the record of a write that the node `actor` coordinated, with three replicas. */
export function coordinatedRecordOf(write: ItemWrite, actor: ActorId): Uint8Array {
  const dot = { actor, counter: 1 };
  const siblings = [{ ...dot, value: siblingValueOf(write), expiresMs: write.expiresMs }];
  return encodeVersionSet({ lastWriterWins: false, replicationFactor: 3, vector: [dot], siblings });
}
