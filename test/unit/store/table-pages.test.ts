/** Tests the page queries of the ordered tables, on intact and on corrupt rows. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import Database from 'better-sqlite3';
import { keyOrders, type RecordKey } from '../../../lib/core/base/address.ts';
import { binaryStringOf } from '../../../lib/core/base/bytes.ts';
import { createTableSql } from '../../../workers/store/ordered-tables.ts';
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

const keyOf = (bytes: Buffer | null) => bytes && (binaryStringOf(bytes) as RecordKey);
const allKeys = { after: null, through: null };

/** Zero bytes and invalid UTF-8 must survive the concatenation, which SQLite does on text. */
const blobs = fc
  .array(fc.constantFrom(0, 1, 0x61, 0x80, 0xc3, 0xff), { maxLength: 5 })
  .map((bytes) => Buffer.from(bytes));

testProp(
  'a page has exactly the bytes of the rows in an interval',
  [
    fc.uniqueArray(fc.tuple(blobs, blobs), { selector: ([key]) => binaryStringOf(key) }),
    fc.option(blobs),
    fc.option(blobs),
    fc.nat(12),
    fc.constantFrom(...keyOrders),
  ],
  (t, rows, after, through, countMax, order) => {
    const sign = order === 'ascending' ? 1 : -1;
    const expected = rows
      .filter(([key]) => after === null || sign * Buffer.compare(key, after) > 0)
      .filter(([key]) => through === null || sign * Buffer.compare(key, through) <= 0)
      .sort(([a], [b]) => sign * Buffer.compare(a, b))
      .slice(0, countMax)
      .map(([key, sealed]) => ({ key: binaryStringOf(key), record: new Uint8Array(sealed) }));
    const interval = { after: keyOf(after), through: keyOf(through) };
    t.deepEqual(pagesOf(rows).read(1, interval, countMax, order), expected);
  },
);

test('a value that is not a blob is returned as empty, and the other rows are intact', (t) => {
  for (const value of [null, 12, 1.5, 'text']) {
    const pages = pagesOf([
      [Buffer.from('a'), value],
      [Buffer.from('b'), Buffer.of(1, 2)],
    ]);
    t.deepEqual<unknown, unknown>(pages.read(1, allKeys, 10, 'ascending'), [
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
      t.throws(() => pages.read(1, allKeys, 10, order), { instanceOf: RowOrderError });
    }
  }
});

test('a corrupt key that looks like the end of the range does not hide the rows after it', (t) => {
  const intact = new Database(':memory:');
  intact.exec(createTableSql('records'));
  const insert = intact.prepare("INSERT INTO record VALUES (1, ?, x'01')");
  for (const key of ['key a', 'key b', 'key c', 'key d']) insert.run(Buffer.from(key));
  const file = intact.serialize();
  file.write('z', file.indexOf('key b'));
  const pages = new TablePages(new Database(file), 'record');
  const interval = { after: null, through: 'key d' as RecordKey };
  t.throws(() => pages.read(1, interval, 10, 'ascending'), { instanceOf: RowOrderError });
});
