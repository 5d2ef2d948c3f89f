/** Searches `server.ts` for an order that is charged twice: `npx ringlet sim workload.ts`. */
import { CreateTableCommand, DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { defineWorkload } from '../../lib/benchmarking/define-workload.ts'; // In your application, import from 'ringlet/bench'.

export default defineWorkload({
  instances: 2,
  async setup() {
    await new DynamoDBClient().send(
      new CreateTableCommand({
        TableName: 'orders',
        KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
        AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
        BillingMode: 'PAY_PER_REQUEST',
      }),
    );
    return { orderCount: 0 };
  },
  start: ({ load }) => load('./server.ts'),
  operations: {
    charge: {
      async run({ state }) {
        const id = ++state.orderCount;
        const response = await fetch(`http://localhost:3000/orders/${id}/charge`, {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ cents: 500 }),
        });
        if (!response.ok) return;
        const { charged } = (await response.json()) as { charged: number };
        if (charged !== 500)
          throw new Error(`Order ${id} was charged ${charged} cents instead of 500`);
      },
    },
  },
});
