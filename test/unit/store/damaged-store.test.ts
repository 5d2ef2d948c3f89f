/**
 * Tests that a store with a corrupt file or journal serves no wrong value, and salvages or
 * quarantines files that it cannot read.
 */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { Prng } from '../../../lib/core/base/prng.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { isRingletError } from '../../../lib/core/errors.ts';
import { spaceNames } from '../../../lib/core/store/keyspace-id.ts';
import type { NodeStore } from '../../../workers/storage/store/open-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-file.ts';
import { seed } from '../../helpers/runner/seed.ts';
import {
  createFile,
  fill,
  p0,
  prefixLength,
  putAndCommit,
  randomBytes,
  textAt,
  valueAt,
} from '../../helpers/store/filled-store.ts';
import { openFilesIn } from '../../helpers/store/open-files.ts';
import {
  bytesOf,
  copyStoreFiles,
  damageText,
  flipByte,
  keyOf,
  partitionId,
  textOf,
  untilDurable,
} from '../../helpers/store/store-fixture.ts';
import { StoredRows, schemaChanges } from '../../helpers/store/table-layout.ts';

test('a corrupt record is reported and counted, and the other records are still served', (t) => {
  const { file, open } = createFile(t);
  const store = open();
  fill(store);
  store.close();
  damageText(file, valueAt(3));
  const again = open();
  t.is(again.openReport.status, 'opened');
  t.is(textAt(again, 'k3'), 'CORRUPT');
  t.is(textAt(again, 'k4'), valueAt(4));
  const entries = again.entries(p0, null, 100);
  t.deepEqual(
    entries.map(({ record }) => textOf(record)),
    Array.from({ length: 10 }, (_, index) => (index === 3 ? 'CORRUPT' : valueAt(index))),
  );
  t.is(again.stats().corruptCount, 2);
  putAndCommit(again, 'k3', 'new');
  t.is(textAt(again, 'k3'), 'new');
  again.discard();
});

test('recovery skips a corrupt journal commit entirely, and keeps later commits', async (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  store.put(p0, keyOf('k3'), bytesOf('overwritten'));
  store.put(p0, keyOf('other'), bytesOf('of the same turn'));
  store.commit();
  putAndCommit(store, 'later', 'v');
  store.discard();
  damageText(file, 'overwritten');
  const again = open();
  t.is(again.openReport.status, 'rolled-back');
  t.not(again.incarnation, store.incarnation);
  t.is(again.stats().corruptCount, 1);
  t.is(prefixLength(t, again), 10, 'k3 has its previous value');
  t.is(textAt(again, 'other'), null);
  t.is(textAt(again, 'later'), 'v');
  again.discard();
});

test('recovery does not apply a delete from a corrupt journal commit', async (t) => {
  const { file, open } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  store.close();
  const second = open();
  second.remove(p0, keyOf('k3'));
  second.put(p0, keyOf('other'), bytesOf('of the same turn'));
  second.commit();
  await untilDurable(second);
  second.discard();
  damageText(file, 'of the same turn');
  const again = open();
  t.is(again.openReport.status, 'rolled-back');
  t.is(prefixLength(t, again), 10);
  t.is(textAt(again, 'other'), null);
  again.discard();
});

test('a row that was copied from another table, partition or key is detected as corrupt', (t) => {
  const { file, open } = createFile(t);
  const placesIn = (store: NodeStore) =>
    [
      [store.hints, p0, keyOf('k')],
      [store.notes, p0, keyOf('k')],
      [store, partitionId(1), keyOf('k')],
      [store, p0, keyOf('l')],
    ] as const;
  const store = open();
  for (const [space, partition, key] of placesIn(store)) space.put(partition, key, bytesOf('w'));
  putAndCommit(store, 'k', 'v');
  store.close();
  for (const space of spaceNames)
    new StoredRows(file).copyContent({ space }, { partition: p0, key: 'k' });
  const again = open();
  t.is(textAt(again, 'k'), 'v');
  for (const [space, partition, key] of placesIn(again))
    t.is(textOf(space.get(partition, key)), 'CORRUPT');
  again.discard();
});

/** The file of a closed store with many records in its table. */
function createLongFile(t: ExecutionContext) {
  const created = createFile(t);
  const store = created.open();
  for (let index = 0; index < 400; index++) {
    store.put(partitionId(index % 4), keyOf(`key ${100 + index}`), bytesOf('v'.repeat(100)));
  }
  store.close();
  // Free pages may have older copies of rows.
  new Database(created.file).exec('VACUUM').close();
  return created;
}

/** Corrupts the start of the page that contains `text`. */
function damagePageOf(file: string, text: string): void {
  const bytes = fs.readFileSync(file);
  const start = Math.floor(bytes.indexOf(text) / PAGE_SIZE) * PAGE_SIZE;
  fs.writeFileSync(file, bytes.fill(0xff, start, start + 100));
}

/** Asserts that the next open reports a loss, and that the one after it does not. */
async function checkReportedOnce(
  t: ExecutionContext,
  loss: 'salvaged' | 'rolled-back',
  open: () => NodeStore,
): Promise<void> {
  for (const status of [loss, 'opened'] as const) {
    const store = open();
    t.is(store.openReport.status, status);
    t.is(textAt(store, 'key 100'), 'v'.repeat(100));
    putAndCommit(store, 'k', 'the node has noted the loss');
    await untilDurable(store);
    store.close();
  }
}

test('a get or scan that reads a corrupt page fails, and the file is salvaged', async (t) => {
  for (const meet of [
    (store: NodeStore) => store.get(partitionId(2), keyOf('key 302')),
    (store: NodeStore) => store.entries(partitionId(2), null, 100),
  ]) {
    const { file, open } = createLongFile(t);
    damagePageOf(file, 'key 302');
    const store = open();
    t.is(store.openReport.status, 'opened', 'opening does not read every record');
    t.throws(() => meet(store), { code: 'RINGLET_STORE_FAILED' });
    store.discard();
    await checkReportedOnce(t, 'salvaged', open);
  }
});

test('a store is salvaged if recovery of a corrupt journal also hits a corrupt page', async (t) => {
  const { file, open } = createLongFile(t);
  const store = open({ limits: defaultLimits });
  putAndCommit(store, 'other', 'of a damaged row');
  store.put(partitionId(2), keyOf('key 306'), bytesOf('new'));
  store.commit();
  await untilDurable(store);
  store.discard();
  damagePageOf(file, 'key 302');
  damageText(file, 'of a damaged row');
  await checkReportedOnce(t, 'rolled-back', () => open({ limits: defaultLimits }));
  t.deepEqual(openFilesIn(path.dirname(file)), []);
});

test('a corrupt key never makes a read report an existing record as missing', (t) => {
  for (const damagedKey of ['key 302', 'key 150', 'key 499']) {
    for (const letter of ['a', 'z']) {
      const { file, open } = createLongFile(t);
      const text = fs.readFileSync(file, 'latin1');
      fs.writeFileSync(file, text.replaceAll(damagedKey, letter + damagedKey.slice(1)), 'latin1');
      const store = open();
      try {
        for (let index = 0; index < 400; index++) {
          const found = textOf(store.get(partitionId(index % 4), keyOf(`key ${100 + index}`)));
          t.not(found, null, `${damagedKey}, ${letter}: key ${100 + index}`);
        }
      } catch (error) {
        t.true(isRingletError(error, 'RINGLET_STORE_FAILED'));
      } finally {
        store.discard();
      }
    }
  }
});

test('a store opens normally after its corrupt file is replaced with an intact copy', (t) => {
  const { file, open } = createLongFile(t);
  const sound = fs.readFileSync(file);
  damagePageOf(file, 'key 302');
  const store = open({ hasPeers: false });
  t.throws(() => {
    store.entries(partitionId(2), null, 100);
  });
  store.discard();
  fs.writeFileSync(file, sound);
  const again = open({ hasPeers: false });
  t.is(again.openReport.status, 'opened');
  t.is(again.entries(p0, null, 1000).length, 100);
  again.discard();
});

const totalDamages: Record<string, (file: string) => void> = {
  'random bytes': (file) => fs.writeFileSync(file, randomBytes(30_000)),
  'only a few bytes': (file) => fs.writeFileSync(file, 'SQLite'),
  'no content': (file) => fs.writeFileSync(file, ''),
  "another application's database": (file) => {
    fs.rmSync(file);
    new Database(file).exec('CREATE TABLE note (text)').close();
  },
};

const localDamages: typeof totalDamages = {
  'its second half missing': (file) => fs.truncateSync(file, fs.statSync(file).size >> 1),
  'a schema format that SQLite does not know': (file) => flipByte(file, 47),
  'a corrupt byte in its metadata row': (file) => damageText(file, 'boot-1'),
  'an unexpected trigger': (file) => {
    const database = new Database(file);
    database.exec(schemaChanges.addTrigger);
    database.close();
  },
  'a renamed column': (file) => {
    const database = new Database(file);
    database.exec(schemaChanges.renameColumn);
    database.close();
  },
  'no metadata row': (file) => {
    const database = new Database(file);
    database.exec('DELETE FROM meta');
    database.close();
  },
};

for (const [title, damage] of Object.entries({ ...totalDamages, ...localDamages })) {
  const status = title in localDamages ? 'salvaged' : 'quarantined';
  test(`a store file with ${title} is ${status}, not deleted`, (t) => {
    const { file, open } = createFile(t);
    const store = open();
    fill(store);
    store.close();
    for (const number of [1, 2]) {
      damage(file);
      const damaged = fs.readFileSync(file);
      const again = open();
      t.is(again.openReport.status, status);
      t.true(again.openReport.detail.includes(`corrupt-${number}`));
      t.not(again.incarnation, store.incarnation);
      t.is(prefixLength(t, again), status === 'salvaged' ? 10 : 0);
      t.true(fs.readFileSync(`${file}.corrupt-${number}`).equals(damaged));
      fill(again);
      again.close();
    }
    const last = open();
    t.is(last.openReport.status, 'opened');
    t.is(prefixLength(t, last), 10);
    last.discard();
  });
}

test('no single corrupt byte makes a store serve a wrong value [slow]', (t) => {
  const { file, image, open, openImage } = createFile(t, { limits: defaultLimits });
  const store = open();
  fill(store);
  store.close();
  const half = open();
  for (let index = 0; index < 10; index += 2) putAndCommit(half, `k${index}`, `newer ${index}`);
  half.discard(); // Half of the newest values are in the journal, the others in the table.
  const size = fs.statSync(file).size;
  const random = new Prng(seed);
  t.log(`seed ${seed}`);
  for (let round = 0; round < 150; round++) {
    const offset = random.int(size);
    copyStoreFiles(file, image);
    fs.rmSync(`${image}-wal`, { force: true });
    flipByte(image, offset);
    let again: NodeStore | null = null;
    try {
      again = openImage();
      const isWhole = ['opened', 'recovered'].includes(again.openReport.status);
      for (let index = 0; index < 10; index++) {
        const text = textAt(again, `k${index}`);
        const newest = index % 2 === 0 ? `newer ${index}` : valueAt(index);
        const allowed = isWhole
          ? [newest, 'CORRUPT', null]
          : [newest, valueAt(index), 'CORRUPT', null];
        t.true(allowed.includes(text), `byte ${offset}: k${index} is ${text}`);
      }
    } catch (error) {
      t.true(isRingletError(error), `byte ${offset}: ${error}`);
    } finally {
      again?.discard();
    }
  }
});
