/** Tests the page queries of the ordered tables, on intact and on corrupt rows. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import Database from 'better-sqlite3';
import { keyOrders } from '../../../lib/core/base/address.ts';
import { binaryStringOf } from '../../../lib/core/base/bytes.ts';
import { RowOrderError } from '../../../workers/store/store-errors.ts';
import { TablePages } from '../../../workers/store/table-pages.ts';
import '../../helpers/runner/same-cases.ts';

/** Creates a table without constraints, so that it accepts the types that corruption can produce. */
function pagesOf(rows: readonly (readonly [key: unknown, sealed: unknown])[]): TablePages {
  const database = new Database(':memory:');
  database.exec('CREATE TABLE record (partition, key, sealed)');
  const insert = database.prepare('INSERT INTO record VALUES (1, ?, ?)');
  for (const row of rows) insert.run(...row);
  return new TablePages(database, 'record');
}

/** Zero bytes and invalid UTF-8 must survive the concatenation, which SQLite does on text. */
const blobs = fc
  .array(fc.constantFrom(0, 1, 0x61, 0x80, 0xc3, 0xff), { maxLength: 5 })
  .map((bytes) => Buffer.from(bytes));

testProp(
  'a page has exactly the bytes of the rows that follow a key',
  [
    fc.uniqueArray(fc.tuple(blobs, blobs), { selector: ([key]) => binaryStringOf(key) }),
    fc.option(blobs),
    fc.nat(12),
    fc.constantFrom(...keyOrders),
  ],
  (t, rows, after, countMax, order) => {
    const sign = order === 'ascending' ? 1 : -1;
    const expected = rows
      .filter(([key]) => after === null || sign * Buffer.compare(key, after) > 0)
      .sort(([a], [b]) => sign * Buffer.compare(a, b))
      .slice(0, countMax)
      .map(([key, sealed]) => ({ key: binaryStringOf(key), record: new Uint8Array(sealed) }));
    t.deepEqual(pagesOf(rows).read(1, after, countMax, order), expected);
  },
);

test('a value that is not a blob is returned as empty, and the other rows are intact', (t) => {
  for (const value of [null, 12, 1.5, 'text']) {
    const pages = pagesOf([
      [Buffer.from('a'), value],
      [Buffer.from('b'), Buffer.of(1, 2)],
    ]);
    t.deepEqual<unknown, unknown>(pages.read(1, null, 10, 'ascending'), [
      { key: 'a', record: Uint8Array.of() },
      { key: 'b', record: Uint8Array.of(1, 2) },
    ]);
  }
});

test('a key that is repeated or is not a blob is rejected', (t) => {
  for (const key of [null, 12, 'a', Buffer.from('b')]) {
    const pages = pagesOf([
      [key, Buffer.of(1)],
      [Buffer.from('b'), Buffer.of(2)],
    ]);
    for (const order of keyOrders) {
      t.throws(() => pages.read(1, null, 10, order), { instanceOf: RowOrderError });
    }
  }
});
