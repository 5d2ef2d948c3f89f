/** Freed pages must not keep key rows, to which a corrupt pointer could lead. */
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import { openNodeStore } from '../../../workers/storage/store/open-store.ts';
import { readFreeList } from '../../../workers/storage/store/pages/page-allocation.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  textOf,
} from '../../helpers/store/store-fixture.ts';

const P = partitionId(0);
const keys = Array.from({ length: 600 }, (_, index) => keyOf(`k${1000 + index}`));
const isKept = (index: number): boolean => index % 6 === 0;
const INDEX_LEAF = 10;

/** Creates a store whose records all have the first version. The first key has a large value. */
function fill(t: ExecutionContext): string {
  const file = path.join(quickFolder(t), 'a.db');
  const store = openNodeStore(storeOptions(file));
  for (const key of keys) store.put(P, key, bytesOf('v1'.padEnd(key === keys[0] ? 90_000 : 200)));
  store.close();
  return file;
}

/** Removes most records and overwrites the others, without erasing the freed pages. */
function shrinkLikeOldRelease(file: string): void {
  const database = new Database(file).exec('PRAGMA secure_delete = FAST');
  const tables = new RecordTables(database);
  const changes = keys.map((key, at) => ({
    keyspaceId: P,
    key,
    record: isKept(at) ? bytesOf('v2') : REMOVAL,
  }));
  database.transaction(() => tables.write(changes))();
  database.close();
}

function freePagesOf(file: string): { number: number; bytes: Buffer }[] {
  const image = fs.readFileSync(file);
  const read = (page: number) => image.subarray((page - 1) * PAGE_SIZE, page * PAGE_SIZE);
  return [...readFreeList({ read })].flat().map((number) => ({ number, bytes: read(number) }));
}

function unerasedLeavesOf(file: string): number[] {
  return freePagesOf(file)
    .filter(({ bytes }) => bytes[0] === INDEX_LEAF)
    .map(({ number }) => number);
}

test('a store erases the freed pages of keys, but not those of values', (t) => {
  const file = fill(t);
  let store = openNodeStore(storeOptions(file));
  store.remove(P, keys[0]!);
  store.close();
  t.true(freePagesOf(file).some(({ bytes }) => bytes.includes(' '.repeat(1000))));

  store = openNodeStore(storeOptions(file, { writesDirectly: true }));
  // Erasing must resume after the removal of a value.
  for (const size of [1000, 10]) {
    store.put(P, keys[0]!, new Uint8Array(size));
    store.commit();
  }
  for (const [at, key] of keys.entries()) if (!isKept(at)) store.remove(P, key);
  store.close();
  const freeCount = freePagesOf(file).length;
  t.true(freeCount > 15);
  t.deepEqual(unerasedLeavesOf(file), []);

  openNodeStore(storeOptions(file)).close();
  t.is(freePagesOf(file).length, freeCount, 'opening keeps the erased pages for reuse');
});

test('opening removes the unerased pages of an earlier release', (t) => {
  const file = fill(t);
  shrinkLikeOldRelease(file);
  t.not(unerasedLeavesOf(file).length, 0);
  const store = openNodeStore(storeOptions(file));
  t.is(store.openReport.status, 'opened');
  t.deepEqual(
    keys.map((key) => textOf(store.get(P, key))),
    keys.map((_, at) => (isKept(at) ? 'v2' : null)),
  );
  store.close();
  t.deepEqual(unerasedLeavesOf(file), []);
});

test('a corrupt free list does not make that removal overwrite records', (t) => {
  const file = fill(t);
  shrinkLikeOldRelease(file);
  const image = fs.readFileSync(file);
  const database = new Database(file);
  const select = "SELECT min(pageno) FROM dbstat WHERE name = 'record' AND pagetype = 'leaf'";
  const usedPage = database.prepare<[], number>(select).pluck().get()!;
  database.close();
  image.writeUInt32BE(usedPage, (freePagesOf(file)[0]!.number - 1) * PAGE_SIZE + 8);
  fs.writeFileSync(file, image);
  const store = openNodeStore(storeOptions(file));
  t.is(store.openReport.status, 'salvaged');
  t.true(keys.every((key, at) => !isKept(at) || textOf(store.get(P, key)) === 'v2'));
  store.close();
});
