/**
 * One program for a folder on this machine, and for a table of DynamoDB that many machines share. The variable TABLE
 * chooses; `AWS_ENDPOINT_URL` leads to another server than AWS, such as `npx ringlet serve`.
 *
 * Run it with `npx node examples/anywhere.ts`. It needs the packages `@aws-sdk/client-dynamodb` and
 * `@aws-sdk/client-dynamodb-streams`.
 */
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../lib/adapters/jobs.ts'; // In a program of your own: from 'ringlet/jobs'.
import { Cluster, type MapStore } from '../lib/index.ts'; // In a program of your own: from 'ringlet'.
import { openTable } from '../lib/table/table-store.ts'; // In a program of your own: from 'ringlet/dynamodb'.

const table = process.env.TABLE;
const store: MapStore = table
  ? await openTable({ client: new DynamoDBClient({}), table, create: true })
  : await Cluster.open({ dataDir: './anywhere' });

const stock = store.map<number>('stock');
const orders = store.map<{ tea: string }>('orders', { indexes: { tea: 'tea' } });
const mails = new JobQueue<string>(store, 'mails');

/** The stock, the order and its mail change in one step. */
async function sell(customer: string, tea: string): Promise<void> {
  const mail = mails.prepare();
  await store.transaction(
    [[stock, tea], [orders, customer], mail.item],
    ([left = 0, order, job]) => {
      if (left === 0) return [left, order, job]; // Sold out: all stays as it is.
      return [left - 1, { tea }, mail.add(customer, job)];
    },
  );
}

await orders.clear();
await stock.set('green', 2);
await Promise.all(['ann', 'bob', 'cem'].map((customer) => sell(customer, 'green')));
console.log(await stock.get('green'), await orders.count({ index: 'tea', equals: 'green' })); // 0 2

const sent: string[] = [];
const stop = new AbortController();
const work = mails.work((customer) => sent.push(customer), { signal: stop.signal });
await mails.drain();
stop.abort();
await work;
console.log(sent.length); // 2
await store.close();
