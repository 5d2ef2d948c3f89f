/**
 * Flips bits in the record table and its manifest, and then scans and flushes the corrupt file. No read
 * may omit a row, and no flush may erase the evidence that salvage needs.
 */
import assert from 'node:assert/strict';
import test from 'ava';
import Database from 'better-sqlite3';
import { allPartitions } from '../../../lib/core/base/address.ts';
import { Prng } from '../../../lib/core/base/prng.ts';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { isCorruption } from '../../../workers/storage/store/store-errors.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';
import { seed } from '../../helpers/runner/seed.ts';
import { SalvageFixture } from '../../helpers/store/salvage-fixture.ts';
import { bytesOf, textOf } from '../../helpers/store/store-fixture.ts';
import { rootOf, tables } from '../../helpers/store/table-layout.ts';

const COUNT = 600;
const PARTITION_COUNT = 40;
const ROUND_COUNT = 100;

function flipBit(page: Buffer, random: Prng): void {
  const headerBytes = page[0] === 2 ? 12 : 8;
  const pointer = headerBytes + 2 * random.int(page.readUInt16BE(3));
  const at = random.pick([
    random.int(headerBytes),
    pointer + random.int(2),
    page.readUInt16BE(pointer) + random.int(8),
    page.readUInt16BE(pointer) + random.int(32),
  ]);
  page[at % page.length]! ^= 1 << random.int(8);
}

function checkScan(fixture: SalvageFixture, records: RecordTables, random: Prng): void {
  const partitions = random
    .shuffle([...allPartitions(PARTITION_COUNT)])
    .slice(0, random.pick([1, 3, 20, PARTITION_COUNT]));
  const start = random.int(COUNT);
  const end = start + random.int(random.pick([30, COUNT]));
  const order = random.pick(['ascending', 'descending'] as const);
  const expected = [...fixture.model]
    .filter(([index, value]) => start <= index && index < end && value !== null)
    .map(([index]) => fixture.addressOf(index))
    .filter(([partition]) => partitions.includes(partition));
  if (order === 'descending') expected.reverse();
  const [from, to] = [fixture.addressOf(start)[1], fixture.addressOf(end)[1]];
  const cursor = records.openCursor(partitions, { from, to, order, countMax: 1 + random.int(40) });
  for (const address of expected) {
    assert.deepEqual([cursor.keyspaceId, cursor.key], address);
    cursor.advance(1);
  }
  assert.equal(cursor.key, undefined);
}

function checkGets(fixture: SalvageFixture, records: RecordTables, random: Prng): void {
  for (let count = 0; count < 30; count++) {
    const index = random.int(COUNT);
    const found = textOf(records.get(...fixture.addressOf(index)));
    if (found !== 'CORRUPT') assert.equal(found, fixture.model.get(index));
  }
}

function flush(
  fixture: SalvageFixture,
  records: RecordTables,
  random: Prng,
  database: Database.Database,
): void {
  const share = random.pick([0.005, 0.02, 0.1]);
  const values = random.pick([
    [null],
    [null, `small ${random.uint32()}`, `${random.uint32()}`.padEnd(300)],
  ]);
  const writes = [...fixture.model.keys()]
    .filter(() => random.chance(share))
    .map((index) => [index, random.pick(values)] as const);
  const changes = writes.map(([index, value]) => {
    const [keyspaceId, key] = fixture.addressOf(index);
    return { keyspaceId, key, record: value === null ? REMOVAL : bytesOf(value) };
  });
  database.transaction(() => records.write(changes))();
  for (const [index, value] of writes) fixture.model.set(index, value);
}

test('a flush beside a corrupt key changes its own row or fails', (t) => {
  const fixture = new SalvageFixture(t, 60, 20, PARTITION_COUNT);
  const intact = fixture.files();
  for (let index = 2; index < 20; index++) {
    for (const record of [REMOVAL, bytesOf('flushed')]) {
      fixture.restore(intact);
      // The previous key now sorts after all others.
      fixture.damage(rootOf('records'), (page) =>
        page.write('z', page.indexOf(fixture.addressOf(index - 1)[1])),
      );
      const [keyspaceId, key] = fixture.addressOf(index);
      const database = new Database(fixture.file);
      try {
        new RecordTables(database).write([{ keyspaceId, key, record }]);
        const sql = `SELECT CAST(substr(sealed, 6) AS TEXT) FROM ${tables.records} WHERE +key = ?`;
        t.deepEqual(
          database.prepare(sql).pluck().all(Buffer.from(key)),
          record === REMOVAL ? [] : ['flushed'],
        );
      } catch (error) {
        t.true(isCorruption(error), `${error}`);
      } finally {
        database.close();
      }
    }
  }
});

test('filtered scans and small flushes of a corrupt table neither hide nor revive a row [slow]', (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const fixture = new SalvageFixture(t, COUNT, 20, PARTITION_COUNT);
  const pages = [tables.records, tables.manifest].flatMap((table) => fixture.pagesOf(table));
  const [intact, model] = [fixture.files(), [...fixture.model]];
  let detectedCount = 0;
  for (let round = 0; round < ROUND_COUNT; round++) {
    const random = new Prng(seed).split(`${round}`);
    fixture.restore(intact);
    for (const [index, value] of model) fixture.model.set(index, value);
    fixture.damage(random.pick(pages).pageno, (page) => flipBit(page, random));
    const database = new Database(fixture.file).exec(
      'PRAGMA cell_size_check = ON; PRAGMA secure_delete = FAST',
    );
    const records = new RecordTables(database);
    for (let step = 0; step < 40; step++) {
      try {
        random.pick([checkScan, checkGets, flush])(fixture, records, random, database);
      } catch (error) {
        if (!isCorruption(error)) throw new Error(`round ${round}`, { cause: error });
        records.onRollback();
        detectedCount++;
      }
    }
    database.close();
    fixture.countLost(`round ${round}`);
  }
  t.true(detectedCount > 0);
});
