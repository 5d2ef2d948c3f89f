/**
 * The record in which a cluster stores the index definitions of a map. It is JSON, with a prefix if the map has a
 * unique, folded or partial index, or one with a nested path. Earlier releases cannot parse such a record, so they
 * refuse to use the maps even if they find it next to a `cluster.json` of an earlier format.
 *
 * Invariant: an index with a nested path counts as complete only in a record with {@link NESTED_PREFIX}.
 */
import { bytesOfText } from '../../../core/base/bytes.ts';
import {
  type DeclaredIndexes,
  hasNestedPath,
  indexLevelOf,
  withNestedIndexesReplaced,
} from './map-index.ts';

/** The prefix for each `IndexLevel`. */
const PREFIXES = ['', 'Format 6: ', 'Format 7: '];
const NESTED_PREFIX = 'Format 8: ';

export function encodeDefinitions(declared: DeclaredIndexes): Uint8Array {
  const isNested = declared.indexes.some(hasNestedPath);
  const prefix = isNested ? NESTED_PREFIX : PREFIXES[indexLevelOf(declared)];
  return bytesOfText(prefix + JSON.stringify(declared));
}

export function decodeDefinitions<Declared extends DeclaredIndexes = DeclaredIndexes>(
  value: Uint8Array,
): Declared {
  const text = new TextDecoder().decode(value);
  const prefix = [...PREFIXES, NESTED_PREFIX].findLast((one) => text.startsWith(one))!;
  const stored: Declared = JSON.parse(text.slice(prefix.length));
  return prefix === NESTED_PREFIX ? stored : withNestedIndexesReplaced(stored);
}
