/** The catalog of DynamoDB's tables while tables are deleted or emptied. */
import test from 'ava';
import { Catalog } from '../../../lib/emulators/dynamo/tables/catalog.ts';
import type { DynamoCluster } from '../../../lib/emulators/dynamo/tables/dynamo-cluster.ts';
import {
  type EndedStream,
  endStream,
  streamsOf,
  type TableRecord,
} from '../../../lib/emulators/dynamo/tables/table-record.ts';

test('DynamoDB: the catalog does not cache a table that is deleted during its lookup', async (t) => {
  const record = {
    id: 'first',
    name: 'users',
    indexes: [],
    stream: null,
  } as unknown as TableRecord;
  const reads: PromiseWithResolvers<TableRecord | undefined>[] = [];
  const map = {
    get: () => {
      const read = Promise.withResolvers<TableRecord | undefined>();
      reads.push(read);
      return read.promise;
    },
  };
  const cluster = { map: () => map, transaction: async () => [] } as unknown as DynamoCluster;
  const catalog = Catalog.of(cluster);
  const early = catalog.find('users');
  await catalog.drop(record);
  reads[0]!.resolve(record);
  for (let turn = 0; turn < 100; turn++) await null;
  t.is(reads.length, 2, 'the catalog is read again');
  reads[1]!.resolve(undefined);
  t.is(await early, undefined);
});

test('DynamoDB: the catalog does not cache a table that is deleted before its creation returns', async (t) => {
  const added = Promise.withResolvers<boolean>();
  const map = { add: () => added.promise, get: async () => undefined };
  const cluster = { map: () => map, transaction: async () => [] } as unknown as DynamoCluster;
  const catalog = Catalog.of(cluster);
  const settings = { indexes: [], stream: null, expiryAttribute: null } as never;
  const created = catalog.create('users', settings, 'first');
  await catalog.drop({ id: 'first', name: 'users' });
  added.resolve(true);
  await created;
  t.is(await catalog.find('users'), undefined);
});

test('DynamoDB: clearing the catalog also empties the tables of an earlier process', async (t) => {
  let record = {
    id: 'first',
    name: 'users',
    indexes: [],
    stream: null,
    expiryAttribute: null,
  } as unknown as TableRecord;
  const map = {
    get: async () => record,
    async *keys() {
      yield ['all', record.name];
    },
  };
  const transaction = async (_: unknown, decide: (found: unknown[]) => [TableRecord, true]) => {
    [record] = decide([record, undefined]);
  };
  const catalog = Catalog.of({ map: () => map, transaction } as unknown as DynamoCluster);
  await catalog.clear();
  const { id } = record;
  t.not(id, 'first');
  t.is((await catalog.find('users'))?.record.id, id);
  await catalog.clear();
  t.is(record.id, id, 'nothing was written');
});

test('DynamoDB: disabled streams are retained for 24 hours, up to 100 per table', (t) => {
  const view = 'KEYS_ONLY';
  const ended = (label: string, hoursAgo: number): EndedStream => ({
    view,
    label,
    lastNumber: 1,
    endMs: Date.now() - hoursAgo * 3_600_000,
  });
  const labelsOf = (record: Parameters<typeof streamsOf>[0]) =>
    streamsOf(record).map(({ label }) => label);
  const endedStreams = [ended('3', 23), ended('2', 25), ended('1', 30)];
  t.deepEqual(labelsOf({ stream: null, endedStreams }), ['3']);
  t.deepEqual(labelsOf({ stream: { view, label: '4' }, endedStreams }), ['4', '3']);
  let record: Parameters<typeof streamsOf>[0] = { stream: null };
  for (let label = 1; label <= 101; label++) {
    record = endStream({ ...record, stream: { view, label: String(label) } }, label);
  }
  const labels = labelsOf(record);
  t.deepEqual([labels.length, labels[0], labels.at(-1)], [100, '101', '2']);
});
