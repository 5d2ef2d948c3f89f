/**
 * The codecs that store DynamoDB items in maps, in their JSON wire format.
 *
 * A global secondary index is an index of the table's map, with two fields: the item's partition
 * key and sort key in that index. A field's path encodes both key schemas, so any process that
 * writes an item can maintain the index.
 */

import { readOnlyDecode } from '../../../core/base/codec.ts';
import { parsePlainJson } from '../../../core/base/json-marks.ts';
import type { Codec, IndexOptions } from '../../../index.ts';
import { TABLE_ITEM_CODEC } from '../../../maps/api/internal.ts';
import type { Item } from '../values/attribute-value.ts';
import type { KeySchema } from '../values/key-schema.ts';
import { withHash } from './key-layout.ts';
import { entryKeyOf, type SecondaryIndex } from './secondary-index.ts';

const encoder = new TextEncoder();

export const textCodec: Codec<string> = {
  name: 'dynamodb item as text',
  encode: (text) => encoder.encode(text),
  decode: readOnlyDecode(({ buffer, byteOffset, length }) =>
    Buffer.from(buffer, byteOffset, length).toString(),
  ),
};

export const itemCodec: Codec<Item> = {
  name: TABLE_ITEM_CODEC,
  encode: (item) => textCodec.encode(JSON.stringify(item)),
  decode: readOnlyDecode((bytes) => parsePlainJson(textCodec.decode(bytes)) as Item),
  fieldAt(item, path) {
    const { part, index, table } = readPath(path);
    const entryKey = entryKeyOf({ keys: index }, table, item);
    if (entryKey === null) return undefined;
    return part === 'partition' ? withHash(entryKey.partition) : entryKey.sort!;
  },
};

interface IndexField {
  readonly part: 'partition' | 'sort';
  readonly index: KeySchema;
  readonly table: KeySchema;
}

/** Returns the `indexes` option of a table's map, with the global indexes by ID. */
export function mapIndexesOf(indexes: readonly SecondaryIndex[], table: KeySchema): IndexOptions {
  const fieldsOf = ({ keys: index }: SecondaryIndex) =>
    (['partition', 'sort'] as const).map((part) => writePath({ part, index, table }));
  return Object.fromEntries(indexes.map((index) => [index.id, fieldsOf(index)]));
}

/** Encodes a field as an index path. Dots are escaped, because they separate path segments. */
function writePath(field: IndexField): string {
  return JSON.stringify(field).replaceAll('.', '\\u002e');
}

const fields = new Map<string, IndexField>();
/** The maximum number of cached fields. The cache is cleared when it is full. */
const FIELD_COUNT_MAX = 1000;

function readPath(path: string): IndexField {
  const known = fields.get(path);
  if (known !== undefined) return known;
  const field = JSON.parse(path) as IndexField;
  if (fields.size === FIELD_COUNT_MAX) fields.clear();
  fields.set(path, field);
  return field;
}
