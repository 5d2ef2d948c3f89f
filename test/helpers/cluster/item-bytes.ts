/** Builds the bytes of map items, for tests that store them with a node's dot as earlier releases did. */
import type { ItemWrite } from '../../../lib/api/map/item.ts';
import { encodeSequencedRecord } from '../../../lib/core/clock/sequenced-record.ts';
import { decodeVersionSet } from '../../../lib/core/clock/version-set.ts';

/** Returns the value of the sibling that stores a write: its tag, sequence number and bytes. */
export function siblingValueOf(write: ItemWrite): Uint8Array {
  return decodeVersionSet(encodeSequencedRecord(write, 1)).siblings[0]!.value!;
}
