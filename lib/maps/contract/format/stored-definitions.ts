/**
 * The record in which a cluster stores the index definitions of a map. It is JSON, with a prefix if the
 * map has a unique index. Earlier releases cannot parse such a record, so they refuse to use the maps
 * even if they find it next to a `cluster.json` of an earlier format.
 */
import { bytesOfText } from '../../../core/base/bytes.ts';
import { type DeclaredIndexes, hasUniqueIndex } from './map-index.ts';

const UNIQUE_PREFIX = 'Format 6: ';

export function encodeDefinitions(declared: DeclaredIndexes): Uint8Array {
  return bytesOfText((hasUniqueIndex(declared) ? UNIQUE_PREFIX : '') + JSON.stringify(declared));
}

export function decodeDefinitions<Declared extends DeclaredIndexes = DeclaredIndexes>(
  value: Uint8Array,
): Declared {
  const text = new TextDecoder().decode(value);
  return JSON.parse(text.startsWith(UNIQUE_PREFIX) ? text.slice(UNIQUE_PREFIX.length) : text);
}
