/** `ringlet start --port`: the AWS SDK and ioredis use a cluster while the REPL injects faults. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import {
  CreateTableCommand,
  DynamoDBClient,
  GetItemCommand,
  PutItemCommand,
} from '@aws-sdk/client-dynamodb';
import test, { type ExecutionContext } from 'ava';
import { Redis } from 'ioredis';
import { commandLine } from '../helpers/command/command.ts';
import { settingsOf } from '../helpers/serve/client-settings.ts';

/** Starts the REPL with three nodes and both servers, and connects a client to each server. */
async function start(t: ExecutionContext) {
  const [node, ...args] = commandLine(['start', '--nodes', '3', '--zones', '3', '--port', '0']);
  const child = spawn(node!, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => child.kill());
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const readUntil = async (pattern: RegExp): Promise<RegExpExecArray> => {
    for (let line = await lines.next(); !line.done; line = await lines.next()) {
      const match = pattern.exec(line.value);
      if (match !== null) return match;
    }
    throw new Error(`The REPL exited before it printed ${pattern}.`);
  };
  const [, url, redisUrl] = await readUntil(/^DynamoDB (\S+) {2}Redis (\S+)$/);
  const dynamo = new DynamoDBClient({ ...settingsOf(url!), maxAttempts: 1 });
  const redis = new Redis(redisUrl!, { retryStrategy: () => null });
  t.teardown(() => {
    dynamo.destroy();
    redis.disconnect();
  });
  const type = (command: string, reply: RegExp) => {
    child.stdin.write(`${command}\n`);
    return readUntil(reply);
  };
  const setFaults = async (faults: object) => {
    const request = { method: 'PUT', headers: { 'content-type': 'application/json' } };
    const response = await fetch(`${url}/ringlet/faults`, {
      ...request,
      body: JSON.stringify(faults),
    });
    t.is(response.status, 200, await response.text());
  };
  return { child, dynamo, redis, type, setFaults };
}

test('DynamoDB and Redis clients fail and recover as the REPL kills and restarts nodes', async (t) => {
  const { child, dynamo, redis, type } = await start(t);
  const TableName = 'users';
  await dynamo.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
      KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
    }),
  );
  // The key has DynamoDB's maximum length, which exceeds a cluster's default limit.
  const Item = { id: { S: 'k'.repeat(2048) } };
  const get = new GetItemCommand({ TableName, Key: Item, ConsistentRead: true });
  await type('kill b', /b killed/);
  await dynamo.send(new PutItemCommand({ TableName, Item }));
  await redis.set('tea', 'green');
  await type('status', /^Zones: zone-1 \(a\), zone-2 \(b\), zone-3 \(c\)$/);
  await type('kill c', /c killed/);
  await t.throwsAsync(dynamo.send(get), { name: 'InternalServerError' });
  await t.throwsAsync(redis.get('tea'));
  await type('restart c', /c restarted/);
  t.deepEqual((await dynamo.send(get)).Item, Item);
  t.is(await redis.get('tea'), 'green');
  const exited = once(child, 'exit');
  child.stdin.write('quit\n');
  t.deepEqual(await exited, [0, null], 'open connections do not keep the REPL running');
});

test("the fault endpoint removes its own faults and keeps the REPL's", async (t) => {
  const { redis, type, setFaults } = await start(t);
  const stateOf = async (id: string) => (await type('status', new RegExp(`^${id} +(\\w+)`)))[1];
  await type('kill b', /b killed/);
  await setFaults({ killed: ['b', 'c'], cutOff: ['a'], latencyMs: 1, staleReads: 1 });
  await setFaults({});
  t.not(await stateOf('b'), 'running');
  t.is(await redis.set('tea', 'green'), 'OK');

  await setFaults({ killed: ['c'] });
  await type('restart c', /c restarted/);
  await type('kill c', /c killed/);
  await setFaults({});
  t.not(await stateOf('c'), 'running');

  await type('restart c', /c restarted/);
  await type('link a c latencyMs=150', /link/);
  await type('link c a latencyMs=150', /link/);
  await setFaults({});
  const startMs = performance.now();
  await redis.set('tea', 'black');
  t.true(performance.now() - startMs >= 299, 'the links are still slow');
});
