/**
 * Tests DynamoDB operations during outages, in races, and at their limits. The cluster is simulated, but the
 * service's backoff uses the real clock. These tests therefore do not share a process with others, which
 * could delay its timers.
 */

import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import { runPeriodically, sleepUnlessAborted } from '../../../lib/emulators/background.ts';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { TableNamespaces } from '../../../lib/emulators/dynamo/table-namespaces.ts';
import { Catalog } from '../../../lib/emulators/dynamo/tables/catalog.ts';
import { ChangeLog } from '../../../lib/emulators/dynamo/tables/change-log.ts';
import type { DynamoCluster } from '../../../lib/emulators/dynamo/tables/dynamo-cluster.ts';
import { sweepExpired } from '../../../lib/emulators/dynamo/tables/expiry-sweep.ts';
import { ItemCounts } from '../../../lib/emulators/dynamo/tables/item-counts.ts';
import { RecentChanges } from '../../../lib/emulators/dynamo/tables/recent-changes.ts';
import { Sequence } from '../../../lib/emulators/dynamo/tables/sequence.ts';
import { mapName } from '../../../lib/emulators/dynamo/tables/table.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { ADDRESS_HEADER } from '../../../lib/emulators/sender.ts';
import {
  atEachMoment,
  endOf,
  openSmallCluster,
  outage,
} from '../../helpers/cluster/interruptions.ts';
import { askUntil, atOnce, within } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { tableRequest } from '../../helpers/serve/simulated-service.ts';

const TableName = 'users';
const stream = { StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' } };
const newIndex = {
  TableName,
  AttributeDefinitions: [{ AttributeName: 'at', AttributeType: 'N' }],
  GlobalSecondaryIndexUpdates: [
    {
      Create: {
        IndexName: 'byTime',
        KeySchema: [{ AttributeName: 'at', KeyType: 'HASH' }],
        Projection: { ProjectionType: 'ALL' },
      },
    },
  ],
};
const expiry = { TableName, TimeToLiveSpecification: { Enabled: true, AttributeName: 'end' } };
const NOT_FOUND = 'ResourceNotFoundException';
const noSignal = new AbortController().signal;
const unavailable = () => new RingletError('RINGLET_UNAVAILABLE', 'too few nodes are up');

const itemOf = (id: string) => ({ id: { S: id }, at: { N: '1' } });

/** A table with the items `a` and `b`. */
async function open(settings: object = {}, isShared = false) {
  const cluster = openSmallCluster({ limits: { keyBytesMax: 8192, watchBytesMax: 5000 } });
  /** Each call is another process, with a catalog of its own. */
  const start = () => {
    const own: DynamoCluster = {
      map: cluster.map.bind(cluster),
      transaction: cluster.transaction.bind(cluster),
      config: { shared: isShared },
    };
    const service = new DynamoService(own, noFaults);
    // An open service would begin requests by the real clock, and disturb the virtual one.
    service.close();
    const begin = (operation: string, request: object = {}) => service.request(operation, request);
    const call = <T = Record<string, unknown>>(operation: string, request: object = {}) =>
      cluster.settle(begin(operation, request)) as Promise<T>;
    return {
      ...{ service, begin, call, catalog: Catalog.of(own) },
      put: (id: string) => call('PutItem', { TableName, Item: itemOf(id) }),
      /** The number of items, or the name of the error. */
      count: (name = TableName, more: object = { ConsistentRead: true }) =>
        call('Scan', { TableName: name, ...more }).then(
          ({ Count }) => Count,
          (error: Error) => error.name,
        ),
      async backups() {
        type Summary = { readonly BackupArn: string; readonly BackupStatus: string };
        return (await call<{ BackupSummaries: Summary[] }>('ListBackups')).BackupSummaries;
      },
    };
  };
  const first = start();
  await first.call('CreateTable', tableRequest(TableName, settings));
  for (const id of ['a', 'b']) await first.put(id);
  const table = await first.catalog.table(TableName);
  /** Advances both clocks, because the service's backoff uses the real one. */
  const until = (isDone: () => unknown) =>
    askUntil(async () => {
      await cluster.runUntilQuiet();
      return isDone();
    });
  return { cluster, start, table, until, ...first };
}

// ------------------------------------------------------------------------------- outages

test('an index backfill resumes automatically after an outage', async (t) => {
  const { cluster, call, count, table, until } = await open();
  await call('UpdateTable', newIndex);
  const isFilling = () => table.record.indexes[0]!.isFilling;
  t.true(isFilling());
  await outage(cluster);
  await until(() => !isFilling());
  t.is(await count(TableName, { IndexName: 'byTime' }), 2);
});

test('an interrupted index backfill is completed by the next process', async (t) => {
  const { cluster, call, start, table } = await open();
  await call('UpdateTable', newIndex);
  const closed = table.close();
  await outage(cluster);
  await atOnce(closed);
  start();
  await cluster.run(200);
  const records = await cluster.settle(listOf(cluster.map('dynamodb tables').values()));
  t.like(records, [{ indexes: [{ isFilling: false }] }]);
});

test("a server's cached table definition is correct after an outage interrupts DeleteTable or UpdateTable", async (t) => {
  const changes = {
    DeleteTable: { TableName },
    UpdateTable: { TableName, DeletionProtectionEnabled: true },
  };
  for (const [operation, request] of Object.entries(changes)) {
    const ends = await atEachMoment(async (interrupt, moment) => {
      const { cluster, begin, catalog, start } = await open();
      await interrupt(cluster, begin(operation, request));
      const recordIn = (one: Catalog) =>
        cluster.settle(
          (async () => (await one.table(TableName)).record)().catch(({ name }) => name),
        );
      t.deepEqual(
        await recordIn(catalog),
        await recordIn(start().catalog),
        `${operation}, ${moment}`,
      );
    });
    t.true(ends.size > 1);
  }
});

test('retrying a transaction after an outage is idempotent, and the stream records it once', async (t) => {
  const update = (id: string) => ({
    Update: {
      ...{ TableName, Key: itemOf(id), UpdateExpression: 'ADD n :one' },
      ExpressionAttributeValues: { ':one': { N: '1' } },
    },
  });
  const request = { ClientRequestToken: 'once', TransactItems: [update('a'), update('b')] };
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, begin, call, put, table } = await open(stream);
    await interrupt(cluster, begin('TransactWriteItems', request));
    await call('TransactWriteItems', request);
    await put('c');
    const changes = await cluster.settle(listOf(table.log.read(0, 100)));
    const afters = [...['a', 'b'].map((id) => ({ ...itemOf(id), n: { N: '1' } })), itemOf('c')];
    t.deepEqual(
      JSON.parse(JSON.stringify(changes.slice(2).map(({ after }) => after))),
      afters,
      moment,
    );
  });
  t.true(ends.size > 1);
});

test('an in-doubt write blocks its stream only until a read has resolved its outcome', async (t) => {
  let readCount = 0;
  const get = async () => {
    if (++readCount <= 2) throw unavailable();
  };
  const cluster = openSmallCluster();
  const log = new ChangeLog({ get } as never, new Sequence(cluster));
  const begin = () => cluster.settle(log.begin('item'));
  const [refused, doubtful, stored] = [await begin(), await begin(), await begin()];
  log.end(stored, null);
  log.end(refused, new RingletError('RINGLET_OVERLOADED', 'no room', { definite: true }));
  t.is(await log.settled(), refused.number);
  log.end(doubtful, new RingletError('RINGLET_TIMEOUT', 'no answer', { definite: false }));
  for (const _ of [1, 2]) await t.throwsAsync(log.settled(), { code: 'RINGLET_UNAVAILABLE' });
  for (const _ of [1, 2]) t.is(await log.settled(), stored.number);
  t.is(readCount, 3);
});

test('a stream can be enabled after outages have failed a write and a read of the change log', async (t) => {
  const { cluster, begin, call, put, table } = await open();
  await outage(cluster, () => void endOf(begin('PutItem', { TableName, Item: itemOf('lost') })));
  await outage(cluster, () => void endOf(table.log.last()));
  await call('UpdateTable', { TableName, ...stream });
  await put('c');
  t.like(await cluster.settle(listOf(table.log.read(0, 100))), [{ after: itemOf('c') }]);
});

test('a restore that an outage interrupts leaves no table, and can be retried', async (t) => {
  const checks: Promise<void>[] = [];
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, begin, call, count, backups, until } = await open();
    await call('CreateBackup', { TableName, BackupName: 'daily' });
    const request = { BackupArn: (await backups())[0]!.BackupArn, TargetTableName: 'again' };
    const end = await interrupt(cluster, begin('RestoreTableFromBackup', request));
    const check = async () => {
      if (end !== 'ok') {
        await until(async () => (await count('again')) === NOT_FOUND);
        await call('RestoreTableFromBackup', request);
      }
      t.is(await count('again'), 2, moment);
    };
    // The checks wait for the real clock concurrently.
    checks.push(check());
  });
  await Promise.all(checks);
  t.true(ends.size > 1);
});

test('a clear() that an outage interrupts removes all items and backups when it is retried', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, call, count, service, backups } = await open();
    await call('CreateBackup', { TableName, BackupName: 'daily' });
    const id = (await backups())[0]!.BackupArn.split('/backup/')[1]!;
    await interrupt(cluster, service.clear());
    const copies = cluster.map(mapName(id, ''));
    if ((await backups()).length > 0) t.is(await cluster.settle(copies.count()), 2, moment);
    await cluster.settle(service.clear());
    t.is(await count(), 0, moment);
    t.deepEqual(await backups(), [], moment);
    t.is(await cluster.settle(copies.count()), 0, moment);
  });
  t.true(ends.size > 1);
});

test('the cleanup of a deleted table completes when it is retried after an outage', async (t) => {
  const ends = await atEachMoment(async (interrupt, moment) => {
    const { cluster, call, catalog, table } = await open(stream);
    await call('UpdateTable', newIndex);
    await cluster.run(100);
    await call('DeleteTable', { TableName });
    await interrupt(cluster, catalog.clearDropped(noSignal));
    await cluster.settle(catalog.clearDropped(noSignal));
    const { id, indexes } = table.record;
    for (const name of [mapName(id, ''), mapName(id, 'log'), 'dynamodb dropped tables']) {
      t.is(await cluster.settle(cluster.map(name).count()), 0, `${name}, ${moment}`);
    }
    t.false(await cluster.settle(cluster.map(mapName(id, '')).removeIndex(indexes[0]!.id)), moment);
  }, 10);
  t.true(ends.size > 1);
});

test('periodic background work is retried until the cluster is closed', async (t) => {
  const ends = [
    unavailable(),
    null,
    unavailable(),
    new RingletError('RINGLET_CLOSED', 'closed'),
    null,
  ];
  const work = async () => {
    const error = ends.shift();
    if (error) throw error;
  };
  await within(runPeriodically('Testing', work, 0, 0, noSignal), () => ends);
  t.deepEqual(ends, [null]);
});

test('sleepUnlessAborted() resolves immediately when its signal is aborted', async (t) => {
  const stopping = new AbortController();
  const waiting = sleepUnlessAborted(600_000, stopping.signal);
  stopping.abort();
  await t.notThrowsAsync(
    atOnce(Promise.all([waiting, sleepUnlessAborted(600_000, stopping.signal)])),
  );
});

test('the TTL sweep is retried after a failure', async (t) => {
  const second = Promise.withResolvers<void>();
  let sweepCount = 0;
  const all = () => {
    if (++sweepCount === 1) throw unavailable();
    second.resolve();
    return [];
  };
  const stopping = new AbortController();
  void sweepExpired(
    { record: { name: 'users' }, items: { all } } as never,
    () => 0,
    stopping.signal,
  );
  await t.notThrowsAsync(within(second.promise, () => sweepCount));
  stopping.abort();
});

test("a table's items are recounted after a failure and after a concurrent write", async (t) => {
  const stored = [itemOf('a')];
  const during: (() => void)[] = [
    () => {
      throw unavailable();
    },
    () => {
      stored.push(itemOf('b'));
      items.writeCount++;
    },
  ];
  const items = {
    mayHaveItems: true,
    writeCount: 1,
    *all() {
      yield* [...stored];
      during.shift()?.();
    },
  };
  const counts = new ItemCounts({ items, record: { indexes: [] } } as never);
  const read = () => within(counts.read(), () => during);
  await askUntil(async () => (await read()).get('')?.items === 2);
  t.deepEqual(during, []);
});

// ------------------------------------------------------------------------------- races

/**
 * Blocks the scan of a table's items.
 * @returns a function that resumes it
 */
function holdItems({ items }: { readonly items: { all(): AsyncIterable<unknown> } }) {
  const { promise, resolve } = Promise.withResolvers<void>();
  const all = items.all.bind(items);
  items.all = async function* () {
    await promise;
    yield* all();
  };
  return resolve;
}

test('a backup in progress cannot be restored, and deleting it leaves no data behind', async (t) => {
  const { cluster, begin, call, backups, table } = await open();
  const goOn = holdItems(table);
  const made = endOf(begin('CreateBackup', { TableName, BackupName: 'daily' }));
  await cluster.run(20);
  const { BackupArn } = (await backups())[0]!;
  const restored = call('RestoreTableFromBackup', { BackupArn, TargetTableName: 'again' });
  await t.throwsAsync(restored, { message: /not complete/ });
  await call('DeleteBackup', { BackupArn });
  goOn();
  t.is(await cluster.settle(made), 'BackupNotFoundException');
  t.deepEqual(await backups(), []);
  const copies = cluster.map(mapName(BackupArn.split('/backup/')[1]!, ''));
  t.is(await cluster.settle(copies.count()), 0);
});

test('a restore does not overwrite a table that is concurrently created with the same name', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, begin, call, count, backups } = await open();
    await call('CreateBackup', { TableName, BackupName: 'daily' });
    const request = { BackupArn: (await backups())[0]!.BackupArn, TargetTableName: 'again' };
    let created = '';
    const end = await interrupt(cluster, begin('RestoreTableFromBackup', request), async () => {
      created = await endOf(call('CreateTable', tableRequest('again')));
    });
    t.not(end === 'ok', created === 'ok', moment);
    t.is(await count('again'), end === 'ok' ? 2 : 0, moment);
  });
});

test('a stale DeleteTable or UpdateTimeToLive does not affect a recreated table of the same name', async (t) => {
  const changes = { DeleteTable: { TableName }, UpdateTimeToLive: expiry };
  for (const [operation, request] of Object.entries(changes)) {
    // The first server is not told what the second one does.
    const { call, start } = await open();
    const other = start();
    await other.call('DeleteTable', { TableName });
    await other.call('CreateTable', tableRequest(TableName));
    await other.put('c');
    await endOf(call(operation, request));
    const later = start();
    t.is(await later.count(), 1, operation);
    const { TimeToLiveDescription: found } = await later.call('DescribeTimeToLive', { TableName });
    t.deepEqual(found, { TimeToLiveStatus: 'DISABLED' }, operation);
  }
});

test('the index backfill of a deleted table does not affect a recreated table of the same name', async (t) => {
  await atEachMoment(async (interrupt, moment) => {
    const { cluster, call, count, catalog, table } = await open();
    await call('UpdateTable', newIndex);
    await interrupt(
      cluster,
      listOf(table.items.byIndex({ index: table.record.indexes[0]!.id })),
      async () => {
        await call('DeleteTable', { TableName });
        await call('CreateTable', tableRequest(TableName));
      },
    );
    await cluster.run(100);
    await atOnce(table.close());
    t.deepEqual((await cluster.settle(catalog.find(TableName)))!.record.indexes, [], moment);
    t.is(await count(), 0, moment);
  }, 4);
});

test("servers that share a data directory see each other's table changes", async (t) => {
  const { cluster, call, count, service, start, catalog } = await open({}, true);
  const other = start();
  await other.call('UpdateTable', { TableName, DeletionProtectionEnabled: true });
  await t.throwsAsync(call('DeleteTable', { TableName }), { message: /protected/ });
  await cluster.settle(other.service.clear());
  t.is(await count(), 0);

  // Only the other one writes to this table.
  await call('CreateTable', tableRequest('second'));
  await other.call('PutItem', { TableName: 'second', Item: itemOf('a') });
  await other.call('CreateTable', tableRequest('third'));
  await other.call('PutItem', { TableName: 'third', Item: itemOf('a') });
  await cluster.settle(service.clear());
  t.deepEqual([await other.count('second'), await other.count('third')], [0, 0]);

  await cluster.settle(catalog.find(TableName));
  // This change overflows the buffer of a watch.
  const tags = { long: 'x'.repeat(6000) };
  await cluster.settle(other.catalog.update(TableName, (record) => ({ ...record, tags })));
  t.deepEqual((await cluster.settle(catalog.find(TableName)))!.record.tags, tags);
  await other.call('DeleteTable', { TableName: 'second' });
  t.is(await count('second'), NOT_FOUND);
});

test('a ClientRequestToken is rejected while its transaction is in flight, unless the tables were cleared', async (t) => {
  const { cluster, catalog } = await open();
  const { promise, resolve } = Promise.withResolvers<void>();
  const run = (work = async () => {}) =>
    catalog.tokens.run({ token: 'once', digest: '', tables: [] }, work);
  const first = run(() => promise);
  t.is(await cluster.settle(endOf(run())), 'TransactionInProgressException');
  await cluster.settle(catalog.clear());
  t.is(await cluster.settle(endOf(run())), 'ok');
  resolve();
  await cluster.settle(first);
});

// ------------------------------------------------------------------------------- resource cleanup

test("a server's injected lag is removed from the catalog when it unregisters", async (t) => {
  const { catalog, table } = await open();
  const unfollow = catalog.registerLags(() => ({ readMs: 600_000, tableMs: 600_000, expiryMs: 0 }));
  catalog.delayActivation(TableName);
  t.deepEqual([catalog.isCreating(TableName), table.items.recentChanges.isOn], [true, true]);
  unfollow();
  t.deepEqual([catalog.isCreating(TableName), table.items.recentChanges.isOn], [false, false]);
  t.is(Reflect.get(catalog, 'creating').size, 0);
  t.is(Reflect.get(catalog, 'lags').size, 0, 'the server of this test is closed');
});

test('the TTL sweep stops when its table is deleted or cleared, or when TTL is disabled', async (t) => {
  const off = { TableName, TimeToLiveSpecification: { Enabled: false, AttributeName: 'end' } };
  for (const way of ['delete', 'empty', 'off']) {
    const { cluster, call, service, table } = await open();
    await call('UpdateTimeToLive', expiry);
    const { signal } = Reflect.get(table, 'sweep') as AbortController;
    if (way === 'empty') await cluster.settle(service.clear());
    else if (way === 'off') await call('UpdateTimeToLive', off);
    else await call('DeleteTable', { TableName });
    t.true(signal.aborted, way);
    // The response to a settings change may arrive this late.
    if (way !== 'off') await table.update(table.record);
    t.is(Reflect.get(table, 'sweep'), null, way);
    if (way === 'empty') await call('DeleteTable', { TableName });
  }
});

test('the change history for stale reads is pruned even if there are no reads', (t) => {
  let lagMs = 600_000;
  const late = new RecentChanges(() => lagMs);
  const note = (count: number) => {
    for (let index = 0; index < count; index++) {
      late.record({ partition: Buffer.from('a'), sort: null }, undefined, null);
    }
    return Reflect.get(late, 'changes').length;
  };
  t.is(note(1500), 1500);
  lagMs = 0;
  t.is(note(501), 1);
  t.false(late.isOn);
  t.is(note(0), 0);
});

// ------------------------------------------------------------------------------- limits

test('stream sequence numbers continue in a new range when the reserved range is exhausted', async (t) => {
  const cluster = openSmallCluster();
  const [first, second] = [new Sequence(cluster), new Sequence(cluster)];
  const next = async (sequence: Sequence) => {
    await cluster.settle(sequence.ready());
    return sequence.next();
  };
  await next(first);
  const other = await next(second);
  Reflect.set(first, 'last', other - 3);
  t.true((await next(first)) < other);
  t.true((await next(first)) > other);
});

test('up to 100 server addresses get their own table namespace, and further ones share the default', (t) => {
  let closeCount = 0;
  const openService = () => ({ close: () => closeCount++ }) as never;
  const spaces = new TableNamespaces(openSmallCluster(), openService, (address) => address);
  const at = (index: number) => spaces.of({ [ADDRESS_HEADER]: `server ${index}` });
  const services = Array.from({ length: 99 }, (_, index) => at(index));
  t.is(new Set([spaces.of({}), ...services]).size, 100);
  t.is(at(99), spaces.of({}));
  t.is(at(98), services[98]!);
  spaces.close();
  t.is(closeCount, 100);
});

test('cleanup removes the items of all deleted tables, even if they exceed one batch', async (t) => {
  const { cluster, put, service, catalog } = await open();
  const ids: string[] = [];
  for (let count = 0; count < 5; count++) {
    await put('a');
    ids.push((await catalog.table(TableName)).record.id);
    await cluster.settle(service.clear());
  }
  await cluster.settle(catalog.clearDropped(noSignal));
  for (const id of ids) t.is(await cluster.settle(cluster.map(mapName(id, '')).count()), 0);
});

test('cleanup starts immediately each time the deleted tables add up to 10,000 writes', async (t) => {
  const cluster = openSmallCluster({ limits: { keyBytesMax: 8192 } });
  const service = new DynamoService(cluster, noFaults);
  const catalog = Catalog.of(cluster);
  let clearCount = 0;
  catalog.clearDropped = async () => {
    clearCount++;
    throw unavailable();
  };
  // The first cleanup removes the leftovers of an earlier process.
  await askUntil(() => clearCount === 1);
  const counts: number[] = [];
  for (const writeCount of [9999, 1, 1, 9999]) {
    await cluster.settle(service.request('CreateTable', tableRequest(TableName)));
    // A write counts when it begins and when it ends.
    (await catalog.table(TableName)).items.writeCount = 2 * writeCount;
    await cluster.settle(service.request('DeleteTable', { TableName }));
    counts.push(clearCount);
  }
  service.close();
  t.deepEqual(counts, [1, 2, 2, 3]);
});
