/**
 * Uses fault injection to expose a counter that is not idempotent. DynamoDB can apply a write and
 * still respond with an error. The AWS SDK then retries automatically, so some visits are counted
 * twice. Tests against a fault-free server never reveal this bug. See `docs/testing.md`.
 *
 * Run it with `npx node examples/retries.ts`.
 * It requires `@aws-sdk/client-dynamodb`.
 */
import {
  CreateTableCommand,
  DynamoDBClient,
  GetItemCommand,
  UpdateItemCommand,
} from '@aws-sdk/client-dynamodb';
import { serve } from '../lib/emulators/serve.ts'; // In your application, import from 'ringlet/serve'.
import { Cluster } from '../lib/index.ts'; // In your application, import from 'ringlet'.

const cluster = await Cluster.open({ nodes: 3, limits: { keyBytesMax: 8192 } });
const server = await serve(cluster, { port: 0 });

const credentials = { accessKeyId: 'any', secretAccessKey: 'any' };
const client = new DynamoDBClient({ endpoint: server.url, region: 'any', credentials });
const TableName = 'pages';
const Key = { path: { S: '/' } };
await client.send(
  new CreateTableCommand({
    TableName,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [{ AttributeName: 'path', AttributeType: 'S' }],
    KeySchema: [{ AttributeName: 'path', KeyType: 'HASH' }],
  }),
);

// Apply every write, but respond to 10% of them with an error.
await server.setFaults({ lostAnswers: 0.1 });
for (let id = 0; id < 50; id++) {
  const update = new UpdateItemCommand({
    TableName,
    Key,
    // Adding to a number is not idempotent, but adding to a set is.
    UpdateExpression: 'ADD visits :one, visitors :visitor',
    ExpressionAttributeValues: { ':one': { N: '1' }, ':visitor': { SS: [`visitor ${id}`] } },
  });
  await client.send(update);
}
const { Item } = await client.send(new GetItemCommand({ TableName, Key, ConsistentRead: true }));
console.log(Item?.visits?.N); // 55
console.log(Item?.visitors?.SS?.length); // 50
client.destroy();
await server.close();
await cluster.close();
