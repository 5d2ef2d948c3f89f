/**
 * The record in which a store keeps the index definitions of a map. It is JSON after a prefix such as `Format 8: `, which
 * has the format of the cluster or the table. The oldest records have no prefix.
 *
 * Invariant: an index with a nested path counts as complete only in a record of the current format.
 */
import { assert } from '../../../core/base/assert.ts';
import { bytesOfText } from '../../../core/base/bytes.ts';
import { type DeclaredIndexes, withNestedIndexesReplaced } from './map-index.ts';

/** The format of a cluster's records. */
const CLUSTER_FORMAT = 8;

export function encodeDefinitions(declared: DeclaredIndexes, format = CLUSTER_FORMAT): Uint8Array {
  return bytesOfText(`Format ${format}: ${JSON.stringify(declared)}`);
}

export function decodeDefinitions<Declared extends DeclaredIndexes = DeclaredIndexes>(
  value: Uint8Array,
  format = CLUSTER_FORMAT,
): Declared {
  const text = new TextDecoder().decode(value);
  const [prefix = '', storedFormat = 1] = /^Format (\d+): /.exec(text) ?? [];
  assert(Number(storedFormat) <= format, 'a later release has stored these index definitions');
  const stored: Declared = JSON.parse(text.slice(prefix.length));
  return Number(storedFormat) === format ? stored : withNestedIndexesReplaced(stored);
}
