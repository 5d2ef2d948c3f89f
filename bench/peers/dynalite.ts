/**
 * Benchmarks dynalite, a single-process DynamoDB emulator on LevelDB, through the AWS SDK with
 * strongly consistent reads.
 */
import http from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { createDataset } from '../harness/dataset.ts';
import { IN_FLIGHT } from '../harness/phase.ts';
import { runAsTrial } from '../harness/trial.ts';
import { clientOf, type Entry, importClient, measure, type PeerOptions } from './client.ts';
import { freePorts, retryUntilSuccess, startServer } from './servers.ts';

const TABLE = 'bench';

interface DynamoDb {
  createTable(request: object): Promise<unknown>;
  describeTable(request: object): Promise<{ readonly Table: { readonly TableStatus: string } }>;
  putItem(request: object): Promise<unknown>;
  batchWriteItem(request: object): Promise<unknown>;
  getItem(
    request: object,
  ): Promise<{ readonly Item?: { readonly value: { readonly B: Uint8Array } } }>;
  destroy(): void;
}

interface DynamoDbModule {
  readonly DynamoDB: new (options: object) => DynamoDb;
}

async function createTable(db: DynamoDb): Promise<void> {
  await db.createTable({
    TableName: TABLE,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [{ AttributeName: 'key', AttributeType: 'B' }],
    KeySchema: [{ AttributeName: 'key', KeyType: 'HASH' }],
  });
  await retryUntilSuccess(async () => {
    const { Table } = await db.describeTable({ TableName: TABLE });
    if (Table.TableStatus !== 'ACTIVE') throw new Error('The dynalite table is not active yet');
  });
}

function itemOf({ key, value }: Entry<Uint8Array>): object {
  return { key: { B: key }, value: { B: value } };
}

await runAsTrial(async ({ keys, seconds }: PeerOptions) => {
  const { DynamoDB } = await importClient<DynamoDbModule>('@aws-sdk/client-dynamodb');
  const dataset = createDataset(keys);
  const [port] = await freePorts(1);
  const folder = os.tmpdir();
  const script = fileURLToPath(import.meta.resolve('dynalite/cli.js'));
  const parameters = ['--host', '127.0.0.1', '--port', String(port), '--createTableMs', '0'];
  const pid = await startServer(
    process.execPath,
    [script, ...parameters, '--path', path.join(folder, 'db')],
    { folder, port: port! },
  );
  const db = new DynamoDB({
    endpoint: `http://127.0.0.1:${port}`,
    region: 'local',
    credentials: { accessKeyId: 'bench', secretAccessKey: 'bench' },
    requestHandler: { httpAgent: new http.Agent({ keepAlive: true, maxSockets: IN_FLIGHT }) },
  });
  await createTable(db);
  const client = clientOf(dataset, dataset.keys, {
    put: (key, value) => db.putItem({ TableName: TABLE, Item: itemOf({ key, value }) }),
    putMany: (entries) => {
      const requests = entries.map((entry) => ({ PutRequest: { Item: itemOf(entry) } }));
      return db.batchWriteItem({ RequestItems: { [TABLE]: requests } });
    },
    get: async (key) => {
      const request = { TableName: TABLE, Key: { key: { B: key } }, ConsistentRead: true };
      return (await db.getItem(request)).Item?.value.B;
    },
  });
  const measurements = await measure({ client, seconds, pids: [pid] });
  db.destroy();
  return measurements;
});
