/** Tests queries on an index that has many stale entries. */
import test from 'ava';
import { keyAfterPrefix } from '../../../lib/client/scans/scan.ts';
import {
  indexPrefix,
  type PartitionId,
  type RecordKey,
  splitRecordKey,
} from '../../../lib/core/base/address.ts';
import { json } from '../../../lib/core/base/json.ts';
import { scanIndex } from '../../../lib/maps/api/index/index-scan.ts';
import { entriesOf } from '../../../lib/maps/contract/format/entry-keys.ts';
import { indexerOf } from '../../../lib/maps/contract/format/value-indexer.ts';
import { ReadWindow } from '../../../lib/maps/contract/reads/read-window.ts';
import type { ItemReader } from '../../../lib/maps/contract/store/item-reads.ts';

const codec = json<{ readonly age: number }>();
const index = { name: 'age', id: 1, fields: ['age'], codec: codec.name, isWhole: true };
const partition = 0 as PartitionId;
const prefix = indexPrefix('people', index.id);

test('the limit of an index scan counts matching items, not stale entries, in both directions', async (t) => {
  const items = Array.from({ length: 40 }, (_, age) => ({ key: `p${age + 10}`, age }));
  // Each item has also been a year younger.
  const entries = items
    .flatMap(({ key, age }) => [age, age - 1].map((value) => ({ key, age: value })))
    .map(({ key, age }) => `${prefix}${entriesOf(index, { age }, 100)[0]}${key}` as RecordKey)
    .sort();
  const checked = new Set<RecordKey>();
  const reader: Omit<ItemReader, 'list' | 'read'> = {
    async *keys({ from, to, order, limit }) {
      const found = entries.filter((key) => key >= from && key < to);
      if (order === 'descending') found.reverse();
      for (const key of found.slice(0, limit)) {
        yield [{ key, partition, isKnownToExist: true }];
      }
    },
    readMany: async (locations) =>
      locations.map(({ recordKey }) => {
        const age = Number(splitRecordKey(recordKey).key.slice(1)) - 10;
        return {
          value: codec.encode({ age }),
          itemVersion: 1,
          expiresMs: Number.POSITIVE_INFINITY,
        };
      }),
    mayBeStale: false,
  };
  const indexes = {
    check: async (_: unknown, { recordKey }: { recordKey: RecordKey }) => checked.add(recordKey),
  };
  const map = {
    name: 'people',
    indexer: indexerOf(codec, 100),
    partitionOf: () => partition,
    partitionOfEntry: () => partition,
  };
  const reading = { indexes, map, index, reader, window: new ReadWindow(), checkIndex() {} };
  const range = { from: prefix as RecordKey, to: keyAfterPrefix(prefix) as RecordKey };
  for (const order of ['ascending', 'descending'] as const) {
    const wanted = items.map(({ key }) => key);
    if (order === 'descending') wanted.reverse();
    for (const limit of [0, 1, 7, 39, 40, 41, Number.POSITIVE_INFINITY]) {
      const scan = { ...range, order, limit };
      const found: string[] = [];
      for await (const batch of scanIndex(reading as never, scan)) {
        found.push(...batch.map(({ key }) => splitRecordKey(key).key));
      }
      t.deepEqual(found, wanted.slice(0, limit), `${order}, ${limit}`);
    }
  }
  t.is(checked.size, items.length);
});
