/** Tests that salvage finds pages without their parents, and never trusts the rows of a free page. */
import fs from 'node:fs';
import test from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import { unconfirmedOf } from '../../../lib/core/store/unconfirmed.ts';
import { StorePages } from '../../../workers/storage/store/pages/store-pages.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { textOf } from '../../helpers/store/store-fixture.ts';
import {
  countRecordsOn,
  FIRST_PAGES,
  type PageInfo,
  rootOf,
  tables,
} from '../../helpers/store/table-layout.ts';

const [META_ROOT, RECORD_ROOT, VALUE_ROOT] = [rootOf('meta'), rootOf('records'), rootOf('values')];

/** Compares what `ringlet recover` could restore from a salvaged store with the current records. */
function countRestorable(fixture: SalvageFixture): { missing: number; outdated: number } {
  const store = fixture.open();
  const unconfirmed = new Map([...unconfirmedOf(store)].map((one) => [one.key, one.versions]));
  const counts = { missing: 0, outdated: 0 };
  for (const [index, expected] of fixture.model) {
    const [partition, key] = fixture.addressOf(index);
    const versions = [
      textOf(store.get(partition, key)),
      ...(unconfirmed.get(key) ?? []).map(textOf),
    ];
    if (expected !== null && !versions.includes(expected)) counts.missing++;
    if (versions.some((text) => ![null, 'CORRUPT', expected].includes(text))) counts.outdated++;
  }
  store.discard();
  return counts;
}

/** Returns the number of records that are stored on the given pages. */
function countRowsOn(pages: readonly PageInfo[], numbers: readonly number[]): number {
  return pages
    .filter(({ pageno }) => numbers.includes(pageno))
    .reduce((sum, page) => sum + countRecordsOn(page), 0);
}

/** Overwrites and deletes runs of records in several sessions, which fills the free pages with old rows. */
function addHistory(fixture: SalvageFixture, random: Prng): void {
  const count = fixture.model.size;
  for (let session = 0; session < 4; session++) {
    const values = new Map<number, string | null>();
    for (let run = 0; run < 4; run++) {
      const [start, isRemoved] = [random.int(count), random.int(2) === 0];
      for (let index = start; index < Math.min(count, start + count / 6); index++) {
        const size = random.int(50) === 0 ? 20_000 : random.pick([0, 0, 500]);
        values.set(index, isRemoved ? null : `${session}.${run} ${index};`.padEnd(size));
      }
    }
    fixture.writeUnerased(values);
  }
}

test('the loss of the first pages costs only the rows of the root', (t) => {
  const fixture = new SalvageFixture(t);
  const pages = fixture.pages();
  const intact = fixture.files();
  for (const numbers of [
    [2, RECORD_ROOT],
    [2, VALUE_ROOT],
    [1, 2, META_ROOT, RECORD_ROOT],
    [1, 2, RECORD_ROOT, VALUE_ROOT],
    FIRST_PAGES,
  ]) {
    fixture.restore(intact);
    for (const number of numbers) fixture.damage(number);
    fixture.countLost(`pages ${numbers}`, { verifies: true, partitionCount: 2 });
    t.deepEqual(countRestorable(fixture), { missing: countRowsOn(pages, numbers), outdated: 0 });
  }
});

test('an orphaned row is current if the value table or the pointer map confirms it', (t) => {
  const fixture = new SalvageFixture(t);
  const store = fixture.open();
  for (const [index, value] of fixture.model)
    fixture.write(store, index, value?.padEnd(300) ?? null);
  store.close();
  const valueLeaves = fixture.pagesOf(tables.values, 'leaf');
  const [root, ...others] = fixture.pagesOf(tables.records);
  const intact = fixture.files();
  for (const number of [1, 2, META_ROOT, RECORD_ROOT]) fixture.damage(number);
  t.is(fixture.countLost(), root!.ncell);

  // The pointer map still lists the leaves of the record table, but no other page of records or values.
  fixture.restore(intact);
  const parents = others.filter(({ pagetype }) => pagetype === 'internal');
  for (const { pageno } of parents) {
    fixture.damage(2, (page) => page.fill(0, 5 * (pageno - 3), 5 * (pageno - 2)));
    fixture.damage(pageno);
  }
  for (const number of [RECORD_ROOT, VALUE_ROOT]) fixture.damage(number);
  for (const { pageno } of valueLeaves)
    fixture.damage(2, (page) => page.fill(0, 5 * (pageno - 3), 5 * (pageno - 2)));
  t.is(
    fixture.countLost(),
    parents.reduce((sum, { ncell }) => sum + ncell, root!.ncell),
  );
});

test('salvage ignores the pages that a vacuum has cut off in the SQLite WAL', (t) => {
  const fixture = new SalvageFixture(t);
  const database = new Database(fixture.file);
  database.exec('PRAGMA wal_autocheckpoint = 0; PRAGMA incremental_vacuum');
  const pageCount = database.pragma('page_count', { simple: true }) as number;
  const files = fixture.files();
  database.close();
  fixture.restore(files);
  t.true(fs.statSync(fixture.file).size > pageCount * PAGE_SIZE);
  t.is(runBlocking(StorePages.peek(fixture.file, ({ file }) => file.pageCount)), pageCount);
});

test('after a random history and the loss of random pages, no outdated row is current [slow]', (t) => {
  const random = new Prng(seed);
  t.log(`seed ${seed}`);
  let outdatedCount = 0;
  for (let history = 0; history < 5; history++) {
    const fixture = new SalvageFixture(t, 600, random.pick([20, 400]));
    addHistory(fixture, random);
    if (history % 2 === 1) fixture.crashAfterWrites();
    const pages = fixture.pages();
    const intact = fixture.files();
    const trunk = intact.get('a.db')!.readUInt32BE(32);
    const keyPages = pages
      .filter(({ name }) => name === tables.records)
      .map(({ pageno }) => pageno);
    for (let round = 0; round < 16; round++) {
      fixture.restore(intact);
      const numbers = [
        ...[...FIRST_PAGES, trunk].filter((number) => number > 0 && random.int(3) > 0),
        ...pages
          .filter(({ pagetype }) => random.int(pagetype === 'internal' ? 2 : 10) === 0)
          .map(({ pageno }) => pageno),
      ];
      // A file that has lost all of its keys may have nothing to salvage, and then does not open.
      if (keyPages.every((number) => numbers.includes(number))) continue;
      for (const number of numbers)
        fixture.damage(number, (page) => page.set(page.map(() => (round % 2) * random.int(256))));
      const when = `history ${history}, round ${round}`;
      fixture.countLost(when, { corruption: 'a test', partitionCount: 2 });
      const { missing, outdated } = countRestorable(fixture);
      t.true(missing <= countRowsOn(pages, numbers), `${when}: ${missing} records are missing`);
      if (!numbers.includes(2) || !numbers.includes(trunk)) t.is(outdated, 0, when);
      outdatedCount += outdated;
    }
  }
  t.true(outdatedCount > 0, 'the free pages had outdated rows');
});
