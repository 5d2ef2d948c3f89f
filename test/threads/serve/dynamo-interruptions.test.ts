/**
 * DynamoDB's operations while nodes are away, while others are quicker, and at their limits. The cluster is simulated, but the service
 * pauses by the real clock. So these tests do not share a process with others, which could keep its timers waiting.
 */

import test from 'ava';
import { RingletError } from '../../../lib/core/errors.ts';
import { runPeriodically, sleepUnlessAborted } from '../../../lib/serve/background.ts';
import { ChangeLog } from '../../../lib/serve/dynamo/changes/change-log.ts';
import { sweepExpired } from '../../../lib/serve/dynamo/changes/expiry-sweep.ts';
import { RecentChanges } from '../../../lib/serve/dynamo/changes/recent-changes.ts';
import { Sequence } from '../../../lib/serve/dynamo/changes/sequence.ts';
import { DynamoService } from '../../../lib/serve/dynamo/service.ts';
import { TableNamespaces } from '../../../lib/serve/dynamo/table-namespaces.ts';
import { Catalog } from '../../../lib/serve/dynamo/tables/catalog.ts';
import type { DynamoCluster } from '../../../lib/serve/dynamo/tables/dynamo-cluster.ts';
import { ItemCounts } from '../../../lib/serve/dynamo/tables/item-counts.ts';
import { mapName } from '../../../lib/serve/dynamo/tables/table.ts';
import { noFaults } from '../../../lib/serve/faults.ts';
import { ADDRESS_HEADER } from '../../../lib/serve/sender.ts';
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
  /** Lets both clocks go on: the service pauses by the real one. */
  const until = (isDone: () => unknown) =>
    askUntil(async () => {
      await cluster.runUntilQuiet();
      return isDone();
    });
  return { cluster, start, table, until, ...first };
}

// ------------------------------------------------------------------------------- outages

test('an index of a table becomes active after an outage, without a request', async (t) => {
  const { cluster, call, count, table, until } = await open();
  await call('UpdateTable', newIndex);
  const isFilling = () => table.record.indexes[0]!.isFilling;
  t.true(isFilling());
  await outage(cluster);
  await until(() => !isFilling());
  t.is(await count(TableName, { IndexName: 'byTime' }), 2);
});

test('the next process finishes an index of a table, without a request', async (t) => {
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

test('a server knows what has become of a table whose change an outage interrupted', async (t) => {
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

test('a transaction that an outage interrupts is sent again, and is in the stream once', async (t) => {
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

test('a change in doubt holds up its stream until a read has found out, and no longer', async (t) => {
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

test('a stream can begin after a write has failed, and goes on after its own first failure', async (t) => {
  const { cluster, begin, call, put, table } = await open();
  await outage(cluster, () => void endOf(begin('PutItem', { TableName, Item: itemOf('lost') })));
  await outage(cluster, () => void endOf(table.log.last()));
  await call('UpdateTable', { TableName, ...stream });
  await put('c');
  t.like(await cluster.settle(listOf(table.log.read(0, 100))), [{ after: itemOf('c') }]);
});

test('a restore that an outage interrupts leaves no table, and can be asked for again', async (t) => {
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
    // They wait for the real clock side by side.
    checks.push(check());
  });
  await Promise.all(checks);
  t.true(ends.size > 1);
});

test('tables and backups are emptied by the next call after an outage', async (t) => {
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

test('what a deleted table has left goes with the next attempt after an outage', async (t) => {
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

test('work in the background is tried again until the cluster is closed', async (t) => {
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

test('a pause ends at once when its work is stopped', async (t) => {
  const stopping = new AbortController();
  const waiting = sleepUnlessAborted(600_000, stopping.signal);
  stopping.abort();
  await t.notThrowsAsync(
    atOnce(Promise.all([waiting, sleepUnlessAborted(600_000, stopping.signal)])),
  );
});

test('items are looked through for their ends again after a failure', async (t) => {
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

test('items are counted anew after a failure, and after a write that came meanwhile', async (t) => {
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

// ------------------------------------------------------------------------------- somebody is quicker

/** Holds up the listing of a table's items. @returns a function that lets it go on */
function holdItems({ items }: { readonly items: { all(): AsyncIterable<unknown> } }) {
  const { promise, resolve } = Promise.withResolvers<void>();
  const all = items.all.bind(items);
  items.all = async function* () {
    await promise;
    yield* all();
  };
  return resolve;
}

test('a backup that is being made cannot be restored, and stays away if it is deleted', async (t) => {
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

test('a restore leaves the table that somebody has given its name meanwhile', async (t) => {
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

test('a change that was meant for a deleted table leaves the next table of its name', async (t) => {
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

test('a table that is deleted while it gets an index leaves the next table of its name', async (t) => {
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

test('servers of a shared folder follow what the others do to tables', async (t) => {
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
  // This change is more than a watch has room for.
  const tags = { long: 'x'.repeat(6000) };
  await cluster.settle(other.catalog.update(TableName, (record) => ({ ...record, tags })));
  t.deepEqual((await cluster.settle(catalog.find(TableName)))!.record.tags, tags);
  await other.call('DeleteTable', { TableName: 'second' });
  t.is(await count('second'), NOT_FOUND);
});

test('a token is refused while its transaction is under way, unless the tables were emptied', async (t) => {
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

// ------------------------------------------------------------------------------- what is taken is given back

test('the lags of a server end with it', async (t) => {
  const { catalog, table } = await open();
  const unfollow = catalog.registerLags(() => ({ readMs: 600_000, tableMs: 600_000, expiryMs: 0 }));
  catalog.delayActivation(TableName);
  t.deepEqual([catalog.isCreating(TableName), table.items.recentChanges.isOn], [true, true]);
  unfollow();
  t.deepEqual([catalog.isCreating(TableName), table.items.recentChanges.isOn], [false, false]);
  t.is(Reflect.get(catalog, 'creating').size, 0);
  t.is(Reflect.get(catalog, 'lags').size, 0, 'the server of this test is closed');
});

test('a table that is deleted, emptied or loses its time to live is no longer looked through', async (t) => {
  const off = { TableName, TimeToLiveSpecification: { Enabled: false, AttributeName: 'end' } };
  for (const way of ['delete', 'empty', 'off']) {
    const { cluster, call, service, table } = await open();
    await call('UpdateTimeToLive', expiry);
    const { signal } = Reflect.get(table, 'sweep') as AbortController;
    if (way === 'empty') await cluster.settle(service.clear());
    else if (way === 'off') await call('UpdateTimeToLive', off);
    else await call('DeleteTable', { TableName });
    t.true(signal.aborted, way);
    // A change of its settings may be answered only now.
    if (way !== 'off') await table.update(table.record);
    t.is(Reflect.get(table, 'sweep'), null, way);
    if (way === 'empty') await call('DeleteTable', { TableName });
  }
});

test('changes that no read can miss any more are forgotten, although nobody reads', (t) => {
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

test('numbers of changes go on in a further range when theirs is used up', async (t) => {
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

test('a hundred servers have tables of their own, and further ones share those of the first', (t) => {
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

test('the items of more deleted tables than are cleared at once all go', async (t) => {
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

test('the items of a deleted table go without a delay after 10,000 writes, again and again', async (t) => {
  const cluster = openSmallCluster({ limits: { keyBytesMax: 8192 } });
  const service = new DynamoService(cluster, noFaults);
  const catalog = Catalog.of(cluster);
  let clearCount = 0;
  catalog.clearDropped = async () => {
    clearCount++;
    throw unavailable();
  };
  // The first time is for what an earlier process has left.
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
