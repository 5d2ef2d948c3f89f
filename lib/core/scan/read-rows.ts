/**
 * The rows of a `NodeReadReply`. The client compares them in place, and decodes no record to do so.
 *
 * A row of a range starts with its key and partition, whereas the rows of requested keys are simply in
 * the order of the request. Every row then has a {@link RowStatus}. A key that was found also has the
 * digest of its record, and a flag that tells whether the reply's `records` include it.
 */

import type { ActorAddress, PartitionId, RecordKey } from '../base/address.ts';
import { ByteReader, type ByteWriter, NO_BYTES } from '../base/bytes.ts';
import type { NodeReadReply } from '../protocol/messages.ts';
import { DIGEST_BYTES, type Digest } from '../store/digest.ts';

/** A node declines a key if its replica is unreliable or too large for the reply. */
export const RowStatus = { declined: 0, absent: 1, found: 2 } as const;

export function writeFound(writer: ByteWriter, digest: Digest, hasRecord: boolean): void {
  writer.uint8(RowStatus.found);
  writer.uint32(digest.high);
  writer.uint32(digest.low);
  writer.uint8(Number(hasRecord));
}

/** A position in the rows of one node. It starts before the first row. */
export class RowCursor {
  /** The current key of a range, or `null` after the last row. */
  key: RecordKey | null = null;
  partition = 0 as PartitionId;
  status: number = RowStatus.declined;
  record: Uint8Array | null = null;
  private digestStart = 0;
  private readonly reader: ByteReader;
  private readonly records: readonly Uint8Array[];
  private recordCount = 0;

  constructor({ rows, records }: NodeReadReply) {
    this.records = records;
    this.reader = new ByteReader(rows!);
  }

  /** Moves to the row of the next requested key. Returns `false` if the reply has no more. */
  next(): boolean {
    const { reader } = this;
    if (reader.isAtEnd) return false;
    this.status = reader.uint8();
    if (this.status === RowStatus.found) {
      this.digestStart = reader.skip(DIGEST_BYTES);
      this.record = reader.uint8() === 1 ? this.records[this.recordCount++]! : null;
    }
    return true;
  }

  /** Moves to the next row of a range. */
  nextListed(): void {
    this.key = this.reader.isAtEnd ? null : (this.reader.binaryString() as RecordKey);
    if (this.key === null) return;
    this.partition = this.reader.uint16() as PartitionId;
    this.next();
  }

  hasSameVersion(other: RowCursor): boolean {
    if (this.status !== other.status) return false;
    if (this.status !== RowStatus.found) return true;
    const own = this.reader.bytes;
    const others = other.reader.bytes;
    for (let at = 0; at < DIGEST_BYTES; at++) {
      if (own[this.digestStart + at] !== others[other.digestStart + at]) return false;
    }
    return true;
  }
}

/**
 * Compares the current rows of a quorum, whose first node supplies the record.
 *
 * @param cursors The cursor of each node that has replied, by its address.
 * @returns the record, no bytes if all nodes lack the key, or `null` if the key needs a coordinator
 */
export function agreedRecord(
  cursors: readonly (RowCursor | undefined)[],
  readers: readonly ActorAddress[],
): Uint8Array | null {
  const first = cursors[readers[0]!];
  if (first === undefined || first.status === RowStatus.declined) return null;
  for (let rank = 1; rank < readers.length; rank++) {
    if (cursors[readers[rank]!]?.hasSameVersion(first) !== true) return null;
  }
  return first.status === RowStatus.absent ? NO_BYTES : first.record;
}
