/**
 * The record in which a cluster stores the index definitions of a map. It is JSON, with a prefix if the
 * map has a unique, folded or partial index. Earlier releases cannot parse such a record, so they refuse to use the maps
 * even if they find it next to a `cluster.json` of an earlier format.
 */
import { bytesOfText } from '../../../core/base/bytes.ts';
import { type DeclaredIndexes, indexLevelOf } from './map-index.ts';

/** The prefix for each `IndexLevel`. */
const PREFIXES = ['', 'Format 6: ', 'Format 7: '];

export function encodeDefinitions(declared: DeclaredIndexes): Uint8Array {
  return bytesOfText(PREFIXES[indexLevelOf(declared)] + JSON.stringify(declared));
}

export function decodeDefinitions<Declared extends DeclaredIndexes = DeclaredIndexes>(
  value: Uint8Array,
): Declared {
  const text = new TextDecoder().decode(value);
  return JSON.parse(text.slice(PREFIXES.findLast((prefix) => text.startsWith(prefix))!.length));
}
