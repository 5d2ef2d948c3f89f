/**
 * How maps store items: as they are sent.
 *
 * A global index is an index of the table's map. Its fields are the two parts of the key that an item has in
 * it. The path of a field has all that they are made from, so whoever writes an item keeps the index.
 */
import type { Codec, IndexOptions } from '../../../index.ts';
import type { Item } from '../values/attribute-value.ts';
import { withHash } from './key-layout.ts';
import type { KeySchema } from './key-schema.ts';
import { entryKeyOf, type SecondaryIndex } from './secondary-index.ts';

const encoder = new TextEncoder();

export const textCodec: Codec<string> = {
  name: 'dynamodb item as text',
  encode: (text) => encoder.encode(text),
  decode: ({ buffer, byteOffset, length }) => Buffer.from(buffer, byteOffset, length).toString(),
};

export const itemCodec: Codec<Item> = {
  name: 'dynamodb item',
  encode: (item) => textCodec.encode(JSON.stringify(item)),
  decode: (bytes) => JSON.parse(textCodec.decode(bytes)) as Item,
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

/** The option `indexes` of the table's map: its global indexes by their ids. */
export function mapIndexesOf(indexes: readonly SecondaryIndex[], table: KeySchema): IndexOptions {
  const fieldsOf = ({ keys: index }: SecondaryIndex) =>
    (['partition', 'sort'] as const).map((part) => writePath({ part, index, table }));
  return Object.fromEntries(indexes.map((index) => [index.id, fieldsOf(index)]));
}

/** Dots would end a part of the path. */
function writePath(field: IndexField): string {
  return JSON.stringify(field).replaceAll('.', '\\u002e');
}

const fields = new Map<string, IndexField>();
/** Then they are read again. */
const FIELD_COUNT_MAX = 1000;

function readPath(path: string): IndexField {
  const known = fields.get(path);
  if (known !== undefined) return known;
  const field = JSON.parse(path) as IndexField;
  if (fields.size === FIELD_COUNT_MAX) fields.clear();
  fields.set(path, field);
  return field;
}
