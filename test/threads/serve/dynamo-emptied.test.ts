/** A server whose tables were emptied, or deleted and created again, behaves as a new one. */
import test from 'ava';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import type { FaultOptions } from '../../../lib/emulators/fault-options.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster } from '../../../lib/index.ts';

const cluster = await Cluster.open({
  nodes: 1,
  threads: 1,
  durability: 'memory',
  requestTimeoutMs: 30_000,
});
const options: FaultOptions = { burstSeconds: 1 };
const service = new DynamoService(cluster, { ...noFaults, isOn: true, options });

test.after.always(async () => {
  service.close();
  await cluster.close();
});

const TableName = 'orders';
const create = {
  TableName,
  ProvisionedThroughput: { ReadCapacityUnits: 1, WriteCapacityUnits: 1000 },
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
};
const Key = { id: { S: 'order' } };

async function find(): Promise<unknown> {
  const answer = await service.request('GetItem', { TableName, Key, ConsistentRead: true });
  return (answer as { readonly Item?: unknown }).Item;
}

/** Sends a transaction, by default always with the same idempotency token. */
const transact = (Item: object, ClientRequestToken = 'order-1') =>
  service.request('TransactWriteItems', {
    TransactItems: [{ Put: { TableName, Item } }],
    ClientRequestToken,
  });

test.serial(
  'a ClientRequestToken can be reused after its table is cleared or recreated',
  async (t) => {
    await service.request('CreateTable', create);
    await transact(Key);
    await service.clear();
    await transact(Key);
    t.deepEqual(await find(), Key, 'after the tables were emptied');
    await service.request('DeleteTable', { TableName });
    await service.request('CreateTable', create);
    const other = { ...Key, sum: { N: '2' } };
    await transact(other);
    t.deepEqual(await find(), other, 'after the table was created again');
    await t.throwsAsync(transact(Key), { name: 'IdempotentParameterMismatchException' });
    // An identical retry is still accepted.
    await transact(other);
  },
);

test.serial('clearing the server also deletes table backups', async (t) => {
  const list = async () => {
    const answer = await service.request('ListBackups', {});
    return (answer as { readonly BackupSummaries: object[] }).BackupSummaries.length;
  };
  for (const BackupName of ['first', 'second']) {
    await service.request('CreateBackup', { TableName, BackupName });
    t.is(await list(), 1);
    await service.clear();
    t.is(await list(), 0);
  }
});

test.serial(
  'an idempotent transaction retry may reorder attributes and set members, but not list elements',
  async (t) => {
    await transact(
      { ...Key, tags: { SS: ['new', 'paid'] }, sum: { M: { a: { N: '1' }, b: { N: '2' } } } },
      'any',
    );
    const again = {
      sum: { M: { b: { N: '2' }, a: { N: '1' } } },
      tags: { SS: ['paid', 'new'] },
      ...Key,
    };
    await t.notThrowsAsync(transact(again, 'any'));
    const list = (...parts: string[]) => ({ ...Key, list: { L: parts.map((S) => ({ S })) } });
    await transact(list('a', 'b'), 'list');
    await t.throwsAsync(transact(list('b', 'a'), 'list'), {
      name: 'IdempotentParameterMismatchException',
    });
  },
);

test.serial(
  'clearing the server resets the consumed throughput, even of a table that never had an item',
  async (t) => {
    await service.request('DeleteTable', { TableName });
    await service.request('CreateTable', create);
    // This request consumes three minutes of the table's read capacity.
    const TransactItems = Array.from({ length: 100 }, (_, index) => ({
      Get: { TableName, Key: { id: { S: `${index}` } } },
    }));
    await service.request('TransactGetItems', { TransactItems });
    const error = await t.throwsAsync(find());
    t.is(error?.name, 'ProvisionedThroughputExceededException');
    await service.clear();
    await t.notThrowsAsync(find());
  },
);
