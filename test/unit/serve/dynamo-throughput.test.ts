/** Tests the throughput limits of tables with a manual clock. */
import test from 'ava';
import type { SecondaryIndex } from '../../../lib/emulators/dynamo/tables/secondary-index.ts';
import type { Table } from '../../../lib/emulators/dynamo/tables/table.ts';
import {
  CapacityCharge,
  type ConsumedCapacity,
  type RequestKind,
} from '../../../lib/emulators/dynamo/throughput.ts';
import type { FaultOptions } from '../../../lib/emulators/fault-options.ts';

const TableName = 'orders';
const indexOf = (name: string, writeUnits: number) =>
  ({ kind: 'global', id: name, name, readUnits: 1, writeUnits }) as unknown as SecondaryIndex;
const tableOf = (more: object = {}) => {
  const units = { billingMode: 'PROVISIONED', readUnits: 1, writeUnits: 5 };
  return { record: { name: TableName, indexes: [], ...units, ...more } } as unknown as Table;
};

/** Returns helpers that send requests and count how many succeed before one is throttled. */
function openTable(options: FaultOptions, table = tableOf()) {
  let timeMs = 1000;
  const send = (
    kind: RequestKind,
    consumed?: Omit<ConsumedCapacity, 'TableName'>,
    index?: string,
  ) => {
    const charge = CapacityCharge.begin(kind, options, () => timeMs)!;
    const refusal = charge.reserve(table, index);
    if (refusal === null) charge.settle(consumed && { TableName, ...consumed });
    return refusal;
  };
  const countWrites = () => {
    let count = 0;
    while (count < 10_000 && send('Write') === null) count++;
    return count;
  };
  const wait = (seconds: number) => {
    timeMs += seconds * 1000;
  };
  return { send, countWrites, wait };
}

test("throttling: a table's capacity refills every second, and accumulates for up to burstSeconds", (t) => {
  for (const [burstSeconds, saved] of [
    [0, 5],
    [0.5, 5],
    [60, 300],
  ] as const) {
    const { countWrites, wait } = openTable({ burstSeconds });
    t.is(countWrites(), saved, 'the burst capacity starts full');
    wait(0.4);
    t.is(countWrites(), 2);
    wait(1);
    t.is(countWrites(), 5);
    wait(3600);
    t.is(countWrites(), saved);
  }
});

test('throttling: a request can overdraw the capacity, and later ones are throttled until it refills', (t) => {
  const { send, countWrites, wait } = openTable({ burstSeconds: 0 });
  t.is(send('Write', { CapacityUnits: 20 }), null);
  wait(3);
  t.is(countWrites(), 0);
  wait(1);
  t.is(countWrites(), 5);
  // Reads have their own token bucket.
  t.is(send('Read', { CapacityUnits: 0.5 }), null);
  t.is(send('Read', { CapacityUnits: 0.5 }), null);
  t.deepEqual(send('Read'), {
    reason: 'TableReadProvisionedThroughputExceeded',
    resource: 'arn:aws:dynamodb:ddblocal:000000000000:table/orders',
  });
});

test('throttling: a global index has its own capacity, and throttles table writes when it is exhausted', (t) => {
  const table = tableOf({ indexes: [indexOf('byDay', 1), indexOf('unlimited', 0)] });
  const { send, wait } = openTable({ burstSeconds: 0 }, table);
  const without = { CapacityUnits: 1 };
  const GlobalSecondaryIndexes = { byDay: { CapacityUnits: 2 }, unlimited: { CapacityUnits: 9 } };
  t.is(send('Write', without), null);
  t.is(send('Write', { CapacityUnits: 12, GlobalSecondaryIndexes }), null);
  const refusal = {
    reason: 'IndexWriteProvisionedThroughputExceeded',
    resource: 'arn:aws:dynamodb:ddblocal:000000000000:table/orders/index/byDay',
  };
  t.deepEqual(send('Write', without), refusal);
  wait(1);
  t.deepEqual(send('Write', without), refusal);
  wait(1);
  t.is(send('Write', without), null);
  const read = { CapacityUnits: 1, GlobalSecondaryIndexes: { byDay: { CapacityUnits: 1 } } };
  t.is(send('Read', read, 'byDay'), null);
  t.is(send('Read', read, 'byDay')?.reason, 'IndexReadProvisionedThroughputExceeded');
  t.is(send('Read', without), null, 'the table has its own capacity');
});

test('throttling: an on-demand table and its indexes are limited to their maximum throughput', (t) => {
  const onDemand = { MaxReadRequestUnits: -1, MaxWriteRequestUnits: 3 };
  const byDay = { ...indexOf('byDay', 0), onDemand: { MaxReadRequestUnits: 1 } };
  const table = tableOf({ billingMode: 'PAY_PER_REQUEST', onDemand, indexes: [byDay] });
  const { send, countWrites, wait } = openTable({ burstSeconds: 0 }, table);
  t.is(countWrites(), 3);
  t.is(send('Write')?.reason, 'TableWriteMaxOnDemandThroughputExceeded');
  wait(1);
  t.is(countWrites(), 3);
  const readThrice = (index?: string) => [1, 2, 3].map(() => send('Read', undefined, index)).at(-1);
  t.is(readThrice(), null, '-1 removes the maximum');
  t.is(readThrice('byDay')?.reason, 'IndexReadMaxOnDemandThroughputExceeded');
  // A table keeps its on-demand maximums in provisioned mode, but they no longer apply.
  t.is(openTable({ burstSeconds: 0 }, tableOf({ onDemand })).countWrites(), 5);
});

test('throttling: no limit applies to on-demand tables without maximums, or without burstSeconds', (t) => {
  const table = tableOf({ billingMode: 'PAY_PER_REQUEST' });
  t.is(openTable({ burstSeconds: 0 }, table).countWrites(), 10_000);
  t.is(CapacityCharge.begin('Write', {}), null);
});
