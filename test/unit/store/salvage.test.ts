/** Tests what salvage keeps of a corrupt store, and that gaps cover everything else. */
import fs from 'node:fs';
import test from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import { behindEntry, readGaps, removeGap } from '../../../lib/core/store/gaps.ts';
import { unconfirmedOf } from '../../../lib/core/store/unconfirmed.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { WAL_FRAME_HEAD_BYTES } from '../../../workers/storage/store/sqlite-wal.ts';
import {
  PAGE_SIZE,
  STORE_FORMAT_VERSION_MAX,
  USER_VERSION_OFFSET,
} from '../../../workers/storage/store/store-format.ts';
import { MetaWriter, readMeta } from '../../../workers/storage/store/store-meta.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { archivedRecords, unpackStore } from '../../helpers/store/store-archive.ts';
import {
  bytesOf,
  damageText,
  keyOf,
  partitionId,
  spaceOf,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import {
  countRecordsOn,
  FIRST_PAGES,
  INLINE_BYTES_MAX,
  tables,
} from '../../helpers/store/table-layout.ts';

const p1 = partitionId(1);
const VERIFY = { verifies: true };

function flipVersionBit(fixture: SalvageFixture, bit: number): void {
  fixture.damage(1, (page) =>
    page.writeInt32BE(page.readInt32BE(USER_VERSION_OFFSET) ^ (1 << bit), USER_VERSION_OFFSET),
  );
}

test('salvage loses no record to a page that holds none, and keeps the corrupt file', (t) => {
  const fixture = new SalvageFixture(t);
  const pages = {
    header: 1,
    'pointer map': 2,
    'free list': fs.readFileSync(fixture.file).readUInt32BE(32),
    ...Object.fromEntries(
      Object.values(tables)
        .filter((name) => name !== tables.records)
        .map((name) => [name, fixture.pagesOf(name)[0]!.pageno]),
    ),
  };
  const intact = fixture.files();
  for (const [name, number] of Object.entries(pages)) {
    fixture.restore(intact);
    fixture.damage(number);
    const corrupt = fs.readFileSync(fixture.file);
    t.is(fixture.countLost(name, VERIFY), 0, name);
    t.true(fs.readFileSync(`${fixture.file}.corrupt-1`).equals(corrupt), name);
  }
});

test('a zeroed page costs only its own rows, with or without logged commits [slow]', (t) => {
  const fixture = new SalvageFixture(t);
  const pages = fixture.pages();
  t.true(fixture.pagesOf(tables.records, 'internal').length > 1);
  for (const hasLog of [false, true]) {
    if (hasLog) fixture.crashAfterWrites();
    // Closing a connection checkpoints SQLite's WAL, whose pages would hide the damage.
    fixture.query('SELECT * FROM meta');
    const intact = fixture.files();
    for (const page of pages) {
      const { pageno } = page;
      fixture.restore(intact);
      fixture.damage(pageno);
      const rowCount = countRecordsOn(page);
      const lostCount = fixture.countLost(`page ${pageno}`);
      t.true(
        hasLog ? lostCount <= rowCount : lostCount === rowCount,
        `page ${pageno}: ${lostCount} of ${rowCount}`,
      );
    }
    fixture.restore(intact);
  }
});

test('a corrupt page type costs no record', (t) => {
  const fixture = new SalvageFixture(t, 100);
  const pages = [tables.records, tables.values].flatMap((table) => fixture.pagesOf(table));
  for (const [index, { pageno, pagetype }] of pages.entries()) {
    if (pagetype !== 'overflow')
      fixture.damage(pageno, (page) => page.writeUInt8(page[0]! ^ (8 >> (index % 2))));
  }
  t.is(fixture.countLost(), 0);
});

test('salvage keeps the log of a store that has never flushed', (t) => {
  const fixture = new SalvageFixture(t, 0);
  fixture.restore(new Map());
  const store = fixture.open();
  fixture.write(store, 1, 'only in the log');
  store.commit();
  store.discard();
  const intact = fixture.files();
  for (const number of FIRST_PAGES) {
    fixture.restore(intact);
    fixture.damage(number);
    t.is(fixture.countLost(`page ${number}`), 0);
  }
});

test('salvage does not follow a corrupt pointer to the outdated rows of a free page', (t) => {
  const fixture = new SalvageFixture(t);
  const [, parent, leaf] = fixture.pagesOf(tables.records);
  const old = fs.readFileSync(fixture.file);
  fixture.writeUnerased(new Map([[2, 'NEW 2;']]));
  const free = old.readUInt32BE((old.readUInt32BE(32) - 1) * PAGE_SIZE + 8);
  t.is(old[PAGE_SIZE + 5 * (free - 3)], 2, 'the pointer map records the page as free');
  fixture.damage(free, (page) => old.copy(page, 0, (leaf!.pageno - 1) * PAGE_SIZE));
  fixture.damage(parent!.pageno, (page) => page.writeUInt32BE(free, page.readUInt16BE(12)));
  const corrupt = fixture.files();
  t.is(fixture.countLost(), 0);
  fixture.restore(corrupt);
  fixture.damage(2);
  // The real leaf is now an orphan, of which the value table confirms the large records.
  const onLeaf = fixture.valuesInRowOrder().slice(0, leaf!.ncell);
  const inlineCount = onLeaf.filter(({ length }) => length <= INLINE_BYTES_MAX).length;
  t.true(onLeaf.includes('NEW 2;') && inlineCount < onLeaf.length);
  t.is(fixture.countLost('without the pointer map'), inlineCount);
  fixture.restore(corrupt);
  for (const number of [1, 2]) fixture.damage(number);
  t.is(fixture.countLost('without the header'), inlineCount);
});

test('salvage does not resurrect a record from a page whose write was lost', (t) => {
  const fixture = new SalvageFixture(t, 100);
  const { pageno } = fixture.pagesOf(tables.records, 'leaf')[0]!;
  const old = fs.readFileSync(fixture.file);
  const store = fixture.open();
  fixture.write(store, 2, null);
  store.close();
  fixture.damage(pageno, (page) => old.copy(page, 0, (pageno - 1) * PAGE_SIZE));
  t.true(fixture.countLost('', VERIFY) > 0);
});

test('salvage keeps the remains of a corrupt row, and the version of a corrupt value', (t) => {
  const fixture = new SalvageFixture(t, 100);
  for (const text of ['new 2;', 'new 5;']) damageText(fixture.file, text);
  const store = fixture.open({ corruption: 'a test' });
  t.regex(store.openReport.detail, /2 of its records could not be verified.*corrupt-1/);
  t.deepEqual(
    readGaps(store.notes).map(({ from, to, version }) => [
      from,
      to === `${from}\0`,
      version !== null,
    ]),
    [[fixture.addressOf(5)[1], true, true]],
  );
  t.true(store.remainsOf!(...fixture.addressOf(2))!.matches(bytesOf('new 2;')));
  t.is(textOf(store.hints.get(p1, keyOf('hint'))), 'new');
  t.is(textOf(store.notes.get(p1, keyOf('epoch'))), 'new');
  store.close();
});

test('a second salvage keeps earlier gaps, even if their rows are lost', (t) => {
  const fixture = new SalvageFixture(t, 100);
  damageText(fixture.file, 'new 10;');
  t.deepEqual([fixture.countLost(), fixture.countLost()], [1, 1]);
  const { pageno } = fixture.pagesOf(tables.notes)[0]!;
  const withGap = fixture.files();
  fixture.damage(pageno);
  t.is(fixture.countLost(), 36, 'the gap now covers its partition');

  fixture.restore(withGap);
  const store = fixture.open();
  fixture.write(store, 10, 'repaired');
  removeGap(store.notes, readGaps(store.notes)[0]!);
  store.notes.put(p1, keyOf('doubted'), Uint8Array.of(1));
  store.close();
  fixture.damage(pageno);
  t.is(fixture.countLost(), 0);
  const again = fixture.open();
  t.not(again.notes.get(p1, keyOf('doubted')), null, 'a lost flag is restored');
  t.not(again.notes.get(partitionId(0), behindEntry.key), null);
  again.close();
});

test('salvage keeps the amnesia flag and the marks of keys written since a rollback', (t) => {
  const fixture = new SalvageFixture(t, 10, 20);
  const markOf = (index: number) => keyOf(`+${fixture.addressOf(index)[1]}`);
  const store = fixture.open();
  store.notes.put(partitionId(0), behindEntry.key, Uint8Array.of(2));
  store.notes.put(p1, keyOf('floor'), bytesOf('another row'));
  for (const key of [keyOf('doubted'), markOf(3)]) store.notes.put(p1, key, Uint8Array.of(1));
  store.close();
  const intact = fixture.files();
  for (const damage of [
    () => damageText(fixture.file, 'another row'),
    () => fixture.damage(fixture.pagesOf(tables.notes)[0]!.pageno),
  ]) {
    fixture.restore(intact);
    damage();
    const salvaged = fixture.open({ corruption: 'a test' });
    const behind = textOf(salvaged.notes.get(partitionId(0), behindEntry.key));
    const marked = [1, 3, 7].filter((index) => salvaged.notes.get(p1, markOf(index)) !== null);
    salvaged.close();
    t.deepEqual({ behind, marked }, { behind: '\x02', marked: [3] });
  }
});

test('a store opens as salvaged, with a new incarnation, until its first commit', (t) => {
  const fixture = new SalvageFixture(t, 10);
  const first = fixture.open();
  first.close();
  fixture.damage(1);
  for (const [index, status] of (['salvaged', 'salvaged', 'opened'] as const).entries()) {
    const store = fixture.open();
    t.is(store.openReport.status, status);
    t.not(store.incarnation, first.incarnation);
    if (index > 0) store.put(p1, keyOf('k'), bytesOf('v'));
    store.close();
  }
});

test('salvage does not hide a rollback or adopt the file of another node', (t) => {
  const fixture = new SalvageFixture(t, 10);
  const old = fs.readFileSync(fixture.file);
  fixture.crashAfterWrites();
  fixture.open().close();
  fs.writeFileSync(fixture.file, old.fill(0, 0, 100));
  const files = fixture.files();
  t.throws(() => fixture.open(), { code: 'RINGLET_STORE_ROLLED_BACK' });
  t.throws(() => fixture.open({ nodeId: 'b' }), { code: 'RINGLET_DATADIR_FOREIGN' });
  t.deepEqual(fixture.files(), files);
  const store = fixture.open({ hasPeers: true });
  t.is(store.openReport.status, 'rolled-back');
  t.is(textOf(store.get(...fixture.addressOf(2))), 'new 2;');
  store.close();
});

test('a flipped bit of the format version is corruption, and a newer file is rejected unchanged', (t) => {
  const fixture = new SalvageFixture(t, 10);
  // The second list applies to the format that salvage writes.
  for (const bits of [
    [0, 1, 2, 3, 19, 31],
    [0, 1, 3, 4],
  ]) {
    const intact = fixture.files();
    for (const bit of bits) {
      fixture.restore(intact);
      flipVersionBit(fixture, bit);
      t.is(fixture.countLost(`bit ${bit}`, {}), 0);
    }
  }
  const database = new Database(fixture.file);
  const meta = readMeta(database);
  new MetaWriter(database.exec(`PRAGMA user_version = ${STORE_FORMAT_VERSION_MAX + 1}`)).write(
    meta,
  );
  database.close();
  const files = fixture.files();
  t.throws(() => fixture.open(), { code: 'RINGLET_FORMAT_NEWER' });
  t.deepEqual(fixture.files(), files);
});

test('a corrupt file of formats 1 to 5 is not mistaken for an empty store', (t) => {
  const fixture = new SalvageFixture(t, 0);
  for (let format = 1; format <= 5; format++) {
    for (const damage of [() => fixture.damage(1), () => flipVersionBit(fixture, 4)]) {
      fixture.restore(new Map());
      unpackStore(format, fixture.folder);
      fixture.query('SELECT * FROM meta');
      damage();
      t.throws(() => fixture.open(), { code: 'RINGLET_STORE_CORRUPT' }, `format ${format}`);
    }
  }
});

test('salvage reads the archives of formats 6 to 9, with their split records and gaps', (t) => {
  const fixture = new SalvageFixture(t, 0);
  for (const [format, lost] of [
    [6, []],
    [7, []],
    [8, ['lost']],
    [9, ['lost']],
  ] as const) {
    fixture.restore(new Map());
    unpackStore(format, fixture.folder);
    fixture.damage(1);
    const store = fixture.open({ partitionCount: 8 });
    t.regex(store.openReport.detail, /all records were intact/);
    t.deepEqual(
      readGaps(store.notes).map(({ from }) => from),
      lost,
    );
    for (const { space, partition, key, record } of archivedRecords())
      t.true(
        textOf(spaceOf(store, space).get(partitionId(partition), keyOf(key))) === textOf(record),
        key,
      );
    t.is([...unconfirmedOf(store)].length, format === 9 ? 1 : 0);
    store.close();
  }
});

test('salvage reads a file that another tool has rebuilt', (t) => {
  const fixture = new SalvageFixture(t, 100);
  for (const pragma of ['auto_vacuum = FULL', 'auto_vacuum = NONE', 'page_size = 1024']) {
    new Database(fixture.file)
      .exec(`PRAGMA journal_mode = DELETE; PRAGMA ${pragma}; VACUUM`)
      .close();
    t.is(fixture.countLost(pragma), 0);
  }
});

test('salvage reports that user-defined tables remain in the corrupt file', (t) => {
  const fixture = new SalvageFixture(t, 10);
  new Database(fixture.file).exec('CREATE TABLE mine AS SELECT 7 AS a').close();
  fixture.damage(1, (page) => page.fill(0, 0, 100));
  const corrupt = fs.readFileSync(fixture.file);
  const store = fixture.open();
  t.regex(store.openReport.detail, /user-defined tables were not copied; .*a\.db\.corrupt-1/);
  store.close();
  t.true(corrupt.equals(fs.readFileSync(`${fixture.file}.corrupt-1`)));
});

test('salvage recovers from a checkpoint that a bad block of the SQLite WAL has interrupted [slow]', async (t) => {
  const fixture = new SalvageFixture(t, 100);
  const store = fixture.open({ limits: { bufferCountMax: 30, bufferBytesMax: 2 ** 25 } });
  const oldFile = fs.readFileSync(fixture.file);
  const oldMark = fs.readFileSync(`${fixture.file}.mark`);
  for (let index = 0; index < 150; index += 3)
    fixture.write(store, index, index % 9 === 0 ? null : `flushed ${index}`);
  store.commit();
  await untilDurable(store);
  while (store.maintain(10));
  const files = fixture.files();
  store.discard();
  const frameBytes = PAGE_SIZE + WAL_FRAME_HEAD_BYTES;
  const wal = files.get('a.db-wal')!;
  t.true(wal.length > 20 * frameBytes);
  const lostCounts: number[] = [];
  for (let start = 2 * frameBytes; start < wal.length - 4096; start += frameBytes) {
    fixture.restore(files);
    // A checkpoint copies pages in ascending order, so the metadata row is ahead of most records.
    const torn = [files.get('a.db')!.subarray(0, 12 * PAGE_SIZE), oldFile.subarray(12 * PAGE_SIZE)];
    fs.writeFileSync(fixture.file, Buffer.concat(torn));
    fs.writeFileSync(`${fixture.file}-wal`, Buffer.from(wal).fill(0, start, start + 4096));
    fs.writeFileSync(`${fixture.file}.mark`, oldMark);
    const mark = new HighWaterMarkFile(`${fixture.file}.mark`);
    mark.write(mark.stored!, true);
    mark.close();
    // The pages are consistent unless the checkpoint has copied one of a lost transaction.
    lostCounts.push(fixture.countLost(`offset ${start}`, {}, /salvaged|recovered/));
  }
  t.true(lostCounts.filter((count) => count === 0).length > lostCounts.length / 2);
});

test('after random damage to several pages, every record is current or in a gap [slow]', (t) => {
  const fixture = new SalvageFixture(t);
  new Database(fixture.file).exec('CREATE TABLE mine (a); INSERT INTO mine VALUES (1)').close();
  fixture.crashAfterWrites();
  const interior = fixture.pagesOf(tables.records, 'internal').map(({ pageno }) => pageno);
  const intact = fixture.files();
  const pageCount = intact.get('a.db')!.length / PAGE_SIZE;
  const random = new Prng(seed);
  t.log(`seed ${seed}`);
  const flip = (page: Buffer, at: number) => page.writeUInt8(page[at]! ^ (1 << random.int(8)), at);
  const damages: ((page: Buffer) => unknown)[] = [
    (page) => flip(page, random.int(12)),
    (page) => flip(page, random.int(48)),
    (page) => flip(page, PAGE_SIZE - 1 - random.int(1000)),
    (page) => flip(page, (page.readUInt16BE(12) + random.int(12)) % PAGE_SIZE),
    (page) => page.writeUInt32BE(random.int(pageCount), 8),
    (page) =>
      page
        .subarray(512 * random.int(16))
        .subarray(0, 512 << random.int(5))
        .fill(0),
    (page) =>
      page.set(
        page.subarray(1).map(() => random.int(256)),
        1,
      ),
  ];
  for (let round = 0; round < 150; round++) {
    fixture.restore(intact);
    const damageCount = 1 + random.int(5);
    for (let count = 0; count < damageCount; count++) {
      const number = random.pick([
        1 + random.int(pageCount),
        1 + random.int(9),
        random.pick(interior),
      ]);
      fixture.damage(number, random.pick(damages));
    }
    const lostCount = fixture.countLost(`round ${round}`);
    t.true(damageCount > 1 || lostCount <= 20, `round ${round}: ${lostCount} records are lost`);
  }
});
