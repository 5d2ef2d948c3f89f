/** Tests the verification of stores that are too large for SQLite's integrity check. */
import test from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import type { NodeStoreOptions } from '../../../workers/storage/store/open-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { tables } from '../../helpers/store/table-layout.ts';

const LARGE = { fullCheckBytesMax: 0 };
const VERIFY_LARGE = { ...LARGE, verifies: true };

test('a large store is salvaged after a corrupt pointer map has failed a write', (t) => {
  const fixture = new SalvageFixture(t, 200);
  // Only the entries of overflow pages are lost, which neither reads nor the free list use.
  for (const { pageno } of fixture.pagesOf(tables.values, 'overflow'))
    fixture.damage(2, (page) => page.fill(0, 5 * (pageno - 3), 5 * (pageno - 2)));
  const store = fixture.open(LARGE);
  fixture.write(store, 1, null);
  t.throws(() => store.close(), { code: 'RINGLET_STORE_FAILED' });
  store.discard();
  t.is(fixture.countLost('', LARGE), 0);
});

test('an intact large store is not salvaged, also with user tables, a WAL or no pointer map', (t) => {
  const fixture = new SalvageFixture(t, 200);
  for (const sql of [
    'CREATE TABLE mine (a UNIQUE); INSERT INTO mine VALUES (zeroblob(20000)); CREATE VIEW v AS SELECT 1',
    'PRAGMA incremental_vacuum',
    'PRAGMA journal_mode = DELETE; PRAGMA page_size = 512; VACUUM',
    'PRAGMA auto_vacuum = NONE; VACUUM',
  ]) {
    const database = new Database(fixture.file).exec(sql);
    const withWal = fixture.files();
    database.close();
    fixture.restore(new Map([...withWal].filter(([name]) => !name.endsWith('-shm'))));
    t.is(fixture.countLost(sql, VERIFY_LARGE, /opened|recovered/), 0);
  }
});

test("a large store is salvaged whenever SQLite's full check would fail [slow]", (t) => {
  const fixture = new SalvageFixture(t, 200);
  const intact = fixture.files();
  const byKind = Map.groupBy(fixture.pages(), ({ name, pagetype }) => `${name} ${pagetype}`);
  const kinds = [
    [2],
    [intact.get('a.db')!.readUInt32BE(32)],
    ...[...byKind.values()].map((pages) => pages.map(({ pageno }) => pageno)),
  ];
  const random = new Prng(seed);
  t.log(`seed ${seed}`);
  const statusOf = (options: Partial<NodeStoreOptions>) => {
    const store = fixture.open({ ...options, partitionCount: 2 });
    store.discard();
    return store.openReport.status;
  };
  for (let round = 0; round < 200; round++) {
    fixture.restore(intact);
    const number = random.pick(kinds[round % kinds.length]!);
    const at = random.pick([random.int(12), random.int(120), PAGE_SIZE - 1 - random.int(40)]);
    fixture.damage(number, (page) => page.writeUInt8(page[at]! ^ (1 << random.int(8)), at));
    const damaged = fixture.files();
    if (statusOf(VERIFY_LARGE) === 'salvaged') continue;
    fixture.restore(damaged);
    t.not(statusOf({ verifies: true }), 'salvaged', `round ${round}: page ${number}, byte ${at}`);
  }
});
