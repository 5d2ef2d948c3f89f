/**
 * Runs the same application on a local data directory or on a DynamoDB table that many machines
 * share. See `docs/migrate-to-dynamodb.md`.
 *
 * Run it with `npx node examples/anywhere.ts`.
 * It requires `@aws-sdk/client-dynamodb` and `@aws-sdk/client-dynamodb-streams`.
 *
 * By default it uses the directory `./anywhere`. To use DynamoDB, set `TABLE` to a table name. Set
 * `AWS_ENDPOINT_URL` as well to use a local server such as `npx ringlet serve` instead of AWS.
 */
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { JobQueue } from '../lib/adapters/jobs.ts'; // In your application, import from 'ringlet/jobs'.
import { openTable } from '../lib/dynamodb/maps/table-store.ts'; // In your application, import from 'ringlet/dynamodb'.
import { Cluster, type MapStore } from '../lib/index.ts'; // In your application, import from 'ringlet'.

const table = process.env.TABLE;
const store: MapStore = table
  ? await openTable({ client: new DynamoDBClient({}), table, create: true })
  : await Cluster.open({ dataDir: './anywhere' });

const stock = store.map<number>('stock');
const orders = store.map<{ tea: string }>('orders').withIndexes({ tea: 'tea' });
const mails = new JobQueue<string>(store, 'mails');

/** Atomically decrements the stock, records the order and enqueues a confirmation email. */
async function sell(customer: string, tea: string): Promise<void> {
  const mail = mails.prepare();
  await store.transaction(
    [[stock, tea], [orders, customer], mail.item],
    ([left = 0, order, job]) => {
      if (left === 0) return [left, order, job]; // Sold out: change nothing.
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
