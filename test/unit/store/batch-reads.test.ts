/** The cost of batched reads in the SQLite store, and their results after corruption. */
import test, { type ExecutionContext } from 'ava';
import type { RecordKey } from '../../../lib/core/base/address.ts';
import {
  CORRUPT,
  type PartitionStore,
  type StoreScan,
} from '../../../lib/core/store/partition-store.ts';
import { LayeredReader } from '../../../workers/storage/store/layered-reader.ts';
import { createFile } from '../../helpers/store/filled-store.ts';
import {
  bytesOf,
  copyStoreFiles,
  keyOf,
  partitionId,
  textOf,
} from '../../helpers/store/store-fixture.ts';
import { createBareTables, StoredRows } from '../../helpers/store/table-layout.ts';

const partitions = [0, 1, 2, 65_535].map(partitionId);

const keyAt = (index: number): RecordKey => keyOf(`k${200 + index}`);
const locations = Array.from({ length: 40 }, (_, index) => ({
  partition: partitions[index % partitions.length]!,
  key: keyAt(index),
}));
const allKeys: StoreScan = {
  partitions,
  from: keyOf(''),
  to: keyOf('z'),
  order: 'ascending',
  countMax: 100,
};

/** The values are large enough to be stored apart from their keys. */
const replicas = locations.map((one) => ({ ...one, record: bytesOf(one.key.repeat(100)) }));

function createFilledFile(t: ExecutionContext): ReturnType<typeof createFile> {
  const created = createFile(t, { durability: 'normal' });
  const store = created.open();
  for (const { partition, key, record } of replicas) store.put(partition, key, record);
  store.close();
  return created;
}

test('a page, its values and a batch of keys each take one statement', (t) => {
  const { reader, statements, flush } = createBareTables(t);
  flush(replicas);
  statements.length = 0;
  const page = reader.scanOutlines({ ...allKeys, from: keyAt(7), countMax: 20 });
  t.is(reader.readRecords(page).length, 20);
  t.deepEqual(reader.getOutlines(locations.slice(7, 27)), page);
  t.is(statements.length, 3);
});

test('a hidden row fails every batched read that should return it', (t) => {
  for (const hidden of [0, 18, 39]) {
    const { file, image, openImage } = createFilledFile(t);
    new StoredRows(file).hide(locations[hidden]!);
    // A store cannot be used after an error, so each read gets its own copy.
    const checkFails = (read: (store: PartitionStore) => unknown) => {
      copyStoreFiles(file, image);
      const store = openImage();
      t.throws(() => read(store), {
        code: 'RINGLET_STORE_FAILED',
        message: /missing or out of order/,
      });
      store.discard();
    };
    const scans: Partial<StoreScan>[] = [
      { from: keyAt(hidden), countMax: 1 },
      { from: keyAt(hidden - 9), countMax: 10 },
      { to: keyAt(hidden + 1) },
      { order: 'descending', to: keyAt(hidden + 1), countMax: 1 },
      { order: 'descending', to: keyAt(hidden + 10), countMax: 10 },
      { order: 'descending', from: keyAt(hidden) },
    ];
    for (const scan of scans) checkFails((store) => store.scanOutlines({ ...allKeys, ...scan }));
    checkFails((store) => store.getOutlines(locations));
    checkFails((store) => store.entries(locations[hidden]!.partition, null, 100));
  }
});

test('a corrupt row or value is reported under its own key, and does not affect other keys', (t) => {
  const { file, open } = createFilledFile(t);
  const rows = new StoredRows(file);
  rows.corrupt(locations[2]!, 'empty');
  rows.overwriteValue(locations[5]!, Uint8Array.of(0));
  const store = open();
  t.teardown(() => store.discard());
  const records = store.readRecords(store.scanOutlines(allKeys));
  t.deepEqual(
    records.map(textOf),
    locations.map(({ key }, index) => (index === 2 || index === 5 ? 'CORRUPT' : key.repeat(100))),
  );
  t.is(store.getOutlines(locations)[5]?.record, CORRUPT, 'the store remembers the corrupt value');
});

test('a batched read prefers the newest write buffer', (t) => {
  const { key } = locations[0]!;
  const buffers = ['new', 'old'].map((text) => ({
    getOutline: () => ({ key, record: bytesOf(text) }),
  }));
  const reader = new LayeredReader(buffers as never, createBareTables(t).reader.tables);
  t.is(textOf(reader.getOutlines([locations[0]!])[0]!.record as Uint8Array), 'new');
});
