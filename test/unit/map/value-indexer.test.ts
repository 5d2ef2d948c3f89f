/** The indexer skips decoding for JSON values that lack a field, which must not change its result. */
import test from 'ava';
import { bytes } from '../../../lib/core/base/codecs.ts';
import { json } from '../../../lib/core/base/json.ts';
import { lacksField } from '../../../lib/maps/contract/format/json-fields.ts';
import type { MapIndex } from '../../../lib/maps/contract/format/map-index.ts';
import { indexerOf } from '../../../lib/maps/contract/format/value-indexer.ts';

const encode = (text: string) => new TextEncoder().encode(text);

function indexOn(path: string): MapIndex {
  return { id: 1, name: 'index', fields: [path], codec: 'json', isWhole: true } as MapIndex;
}

test('the indexer detects that a JSON object lacks a field without decoding it', (t) => {
  t.true(lacksField(encode('{"task":{"prior":1},"state":"waiting"}'), 'priority'));
});

test('a field is indexed even if its name is nested, escaped or non-ASCII', (t) => {
  const cases = [
    ['{"rank":1}', 'rank'],
    ['{ "a" : { "b" : 1 } }', 'a.b'],
    ['{"r\\u0061nk":1}', 'rank'],
    ['{"größe":1}', 'größe'],
    ['{"a\\"b":1}', 'a"b'],
    ['[7]', '0'],
  ] as const;
  for (const [text, path] of cases) {
    const indexes = [indexOn('missing'), indexOn(path)];
    const counts = indexerOf(json(), 1024)(encode(text), indexes)?.map(({ length }) => length);
    t.deepEqual(counts, [0, 1], text);
  }
});

test('the indexer rejects raw bytes that are not JSON even if they lack the indexed field', (t) => {
  t.throws(() => indexerOf(bytes, 1024)(encode('{broken'), [indexOn('rank')]), {
    code: 'RINGLET_VALUE_UNREADABLE',
  });
});

test('the indexer does not use its JSON shortcut for a custom codec named json', (t) => {
  const codec = { name: 'json', encode: () => encode('{}'), decode: () => ({ rank: 1 }) };
  t.is(indexerOf(codec, 1024)(encode('{}'), [indexOn('rank')])?.[0]?.length, 1);
});
