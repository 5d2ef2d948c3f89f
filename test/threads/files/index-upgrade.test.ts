/** The indexes of release 0.11.0 that have a nested path are rebuilt, wherever their data comes from. */
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readFailedIndexes } from '../../../lib/cluster/failed-indexes.ts';
import { Cluster, type MapStore } from '../../../lib/index.ts';
import { indexesOf } from '../../../lib/maps/api/internal.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { SharedProcess } from '../../helpers/shared/shared-process.ts';
import {
  ORDER_COUNT,
  orderIndexes,
  TABLE_ORDER_COUNT,
  unpackRelease,
} from '../../helpers/store/release-archive.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { catalogRecordOf } from '../../helpers/table/table-contents.ts';
import { clientOf, startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const options = { threads: 0, requestTimeoutMs: 30_000 };
const violation = { code: 'RINGLET_UNIQUE_VIOLATION' };

async function checkOrders(t: ExecutionContext, store: MapStore, count: number): Promise<void> {
  const orders = store.map('orders');
  t.is((await orders.first({ index: 'bySku', equals: 's0' }))?.key, 'o0000');
  t.is(await orders.count({ index: 'bySku', equals: 's0' }), count / 10);
  t.is(await orders.count({ index: 'bySku' }), 2 * count);
  t.is(await orders.count({ index: 'byStatus', equals: 'open' }), count);
}

async function checkAll(t: ExecutionContext, store: MapStore, count: number): Promise<void> {
  // The constraint holds before any backfill has started.
  for (const address of ['ann@example.com', 'bob@example.com'])
    await t.throwsAsync(store.map('users').set('eve', { emails: [{ address }] }), violation);
  await checkOrders(t, store, count);
  const query = { index: 'byEmail' };
  t.deepEqual(await listOf(store.map('users').keys(query)), ['ann', 'bob']);

  const twins = store.map('twins');
  await t.throwsAsync(twins.count(query), { ...violation, message: /"ann" and "bob"/ });
  t.is(await twins.count(), 2);
  await twins.delete('bob');
  t.is(await twins.count(query), 1);

  const odd = store.map('odd');
  await t.throwsAsync(odd.count(query), { code: 'RINGLET_VALUE_TYPE', message: /Item "ann"/ });
  t.deepEqual(await odd.get('ann'), { emails: [{ address: {} }] });

  const failed = store.map('failed', { indexes: { byEmail: 'emails.address' } });
  t.deepEqual(await listOf(failed.keys(query)), ['ann', 'bob', 'eve']);
}

test('a directory of 0.11.0 rebuilds only its indexes with nested paths, and only once', async (t) => {
  const { dataDir } = unpackRelease(temporaryFolder(t));
  const statesOf = async (cluster: Cluster) =>
    (await indexesOf(cluster.map('orders'))).map(({ name, isWhole }) => [name, isWhole]);
  {
    await using cluster = await Cluster.open({ ...options, dataDir });
    t.deepEqual(await statesOf(cluster), [
      ['bySku', false],
      ['byStatus', true],
    ]);
    await checkAll(t, cluster, ORDER_COUNT);
    const failed = await readFailedIndexes(cluster, ['a']);
    t.deepEqual(failed?.map(({ map }) => map).sort(), ['failed', 'odd']);
  }
  await using cluster = await Cluster.open({ ...options, dataDir });
  t.deepEqual(await statesOf(cluster), [
    ['bySku', true],
    ['byStatus', true],
  ]);
  await checkOrders(t, cluster, ORDER_COUNT);
});

test('a rebuild that SIGKILL has interrupted starts again', async (t) => {
  const { dataDir } = unpackRelease(temporaryFolder(t));
  const child = await SharedProcess.start(t, { dataDir, nodes: 1 });
  const rebuilding = child.call(async (cluster, indexes) => {
    await cluster.map('orders').set('late', { lines: [{ sku: 'late' }] });
    const onBackfillProgress = ({ completedCount }: { completedCount: number }) =>
      completedCount > 0 && process.kill(process.pid, 'SIGKILL');
    await cluster.map('orders', { indexes, onBackfillProgress }).count({ index: 'bySku' });
  }, orderIndexes);
  await t.throwsAsync(rebuilding, { message: 'the process has ended' });
  await using cluster = await Cluster.open({ ...options, dataDir });
  t.is(await cluster.map('orders').clear({ index: 'bySku', equals: 'late' }), 1);
  await checkAll(t, cluster, ORDER_COUNT);
});

test('the entries of a replaced index are deleted after the rebuild, also by a later process', async (t) => {
  const { dataDir } = unpackRelease(temporaryFolder(t));
  const child = await SharedProcess.start(t, { dataDir, nodes: 1 });
  const querying = child.call(async (cluster) => {
    await cluster.map('users').count({ index: 'byEmail' });
    await cluster.map('orders').count({ index: 'bySku', limit: 0 });
    process.kill(process.pid, 'SIGKILL');
  });
  await t.throwsAsync(querying, { message: 'the process has ended' });
  await using cluster = await Cluster.open({ ...options, dataDir });
  const byEmail = { fields: 'emails.address', unique: true };
  const maps = [
    cluster.map('orders', { indexes: orderIndexes }),
    cluster.map('users', { indexes: { byEmail } }),
  ];
  for (const map of maps) {
    await map.set('late', {});
    await askUntil(async () => (await indexesOf(map)).every(({ replacesId }) => !replacesId));
  }
  await checkAll(t, cluster, ORDER_COUNT);
});

test('a restored backup of 0.11.0 rebuilds its indexes', async (t) => {
  const folder = temporaryFolder(t);
  const dataDir = path.join(folder, 'restored');
  await Cluster.restore(unpackRelease(folder).backup, dataDir);
  await using cluster = await Cluster.open({ ...options, dataDir });
  await checkAll(t, cluster, ORDER_COUNT);
});

test('an export of 0.11.0 is imported with all items, and reports its failed indexes', async (t) => {
  await using cluster = await Cluster.open({ ...options, nodes: 1 });
  const { exported } = unpackRelease(temporaryFolder(t));
  t.like(await cluster.import(exported, { onBadLine() {} }), { badCount: 3 });
  await checkAll(t, cluster, ORDER_COUNT);
});

test('a table of 0.11.0 rebuilds its indexes, and locks out the writers of that release', async (t) => {
  await using server = await startOwnServer();
  await unpackRelease(temporaryFolder(t)).createTable(server, 'old');
  await using store = await storeOn(server, 'old');
  await checkAll(t, store, TABLE_ORDER_COUNT);
  t.regex(await catalogRecordOf(clientOf(server.url), 'old', 'orders'), /^Format 6: \{/);
  const users = store.map('users');
  await askUntil(async () => (await indexesOf(users)).every(({ replacesId }) => !replacesId));
  await t.throwsAsync(users.set('eve', { emails: { address: 'bob@example.com' } }), violation);
  await using other = await storeOn(server, 'old');
  t.true((await indexesOf(other.map('orders'))).every(({ isWhole }) => isWhole));
});
