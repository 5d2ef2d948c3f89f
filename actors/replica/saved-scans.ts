/**
 * The encoding of a node's unfinished scans, which build its Merkle trees and search for tombstones. They follow the
 * header of the shutdown snapshot (`shutdown-snapshot.ts`), where earlier releases ignore them. A series of short
 * processes thus finishes both scans.
 */
import { END_KEY, type PartitionId, type RecordKey } from '../../lib/core/base/address.ts';
import { type ByteReader, ByteWriter, NO_BYTES } from '../../lib/core/base/bytes.ts';
import { PartitionTrees } from './partition-trees.ts';
import type { SavedScan } from './range-trees.ts';
import type { SavedSearch } from './tombstone-search.ts';

export interface SavedScans {
  readonly trees: SavedScan | null;
  readonly search: SavedSearch | null;
}

/** Raise this number when the encoding changes. The scans of other formats start again. */
const FORMAT = 1;

export function encodeScans({ trees, search }: SavedScans): Uint8Array {
  if (trees === null && search === null) return NO_BYTES;
  const writer = new ByteWriter();
  writer.uint8(FORMAT);
  writePosition(writer, trees?.position);
  writer.varint(trees?.partitions.length ?? 0);
  for (const [partition, own] of trees?.partitions ?? []) {
    writer.varint(partition);
    writer.uint8(Number(own !== null));
    own?.write(writer);
  }
  writePosition(writer, search?.after);
  writer.varint(search?.partitions.length ?? 0);
  for (const { partition, keys, firstExpiryMs, isCandidate } of search?.partitions ?? []) {
    writer.varint(partition);
    writer.float64(firstExpiryMs);
    writer.uint8(Number(isCandidate));
    writer.varint(keys.length);
    for (const key of keys) writer.binaryString(key);
  }
  return writer.take();
}

/** The position is empty if there is no scan. {@link END_KEY} is no binary string, so it has a flag. */
function writePosition(writer: ByteWriter, position = ''): void {
  writer.uint8(Number(position === END_KEY));
  if (position !== END_KEY) writer.binaryString(position);
}

/** @param isCorrupt See {@link PartitionTrees.read}. */
export function decodeScans(
  reader: ByteReader,
  isCorrupt: (partition: PartitionId, key: RecordKey) => boolean,
): SavedScans {
  if (reader.isAtEnd || reader.uint8() !== FORMAT) return { trees: null, search: null };
  const readKey = () => reader.binaryString() as RecordKey;
  const readPosition = () => (reader.uint8() === 0 ? readKey() : END_KEY);
  const readList = <Entry>(read: () => Entry) => Array.from({ length: reader.varint() }, read);
  const position = readPosition();
  const built = readList(() => {
    const partition = reader.varint() as PartitionId;
    const trees =
      reader.uint8() === 0 ? null : PartitionTrees.read(reader, (key) => isCorrupt(partition, key));
    return [partition, trees] as const;
  });
  const after = readPosition();
  const searched = readList(() => ({
    partition: reader.varint() as PartitionId,
    firstExpiryMs: reader.float64(),
    isCandidate: reader.uint8() !== 0,
    keys: readList(readKey),
  }));
  return {
    trees: position === '' ? null : { position, partitions: built },
    search: after === '' ? null : { after, partitions: searched },
  };
}
