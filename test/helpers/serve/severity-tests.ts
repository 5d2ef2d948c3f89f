/** `node:test` tests for `severity-store.ts`. If `BREAKS_TESTS` is set, most of them fail. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import test, { after, before } from 'node:test';
import { CreateTableCommand } from '@aws-sdk/client-dynamodb';
import * as store from './severity-store.ts';

const { db, TableName, key, add, ...calls } = store;

before(async () => {
  const NonKeyAttributes = Array.from({ length: 21 }, (_, at) => `field${at}`);
  await db.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: ['p', 's'].map((name) => ({ AttributeName: name, AttributeType: 'S' })),
      KeySchema: [
        { AttributeName: 'p', KeyType: 'HASH' },
        { AttributeName: 's', KeyType: 'RANGE' },
      ],
      GlobalSecondaryIndexes: [
        {
          IndexName: 'wide',
          KeySchema: [{ AttributeName: 's', KeyType: 'HASH' }],
          Projection: { ProjectionType: 'INCLUDE', NonKeyAttributes },
        },
      ],
    }),
  );
  await db.put({ TableName, Item: { ...key('root'), revision: 1, field20: 1 } });
  const { Items } = await db.scan({ TableName, IndexName: 'wide' });
  assert.deepEqual(Items, [{ ...key('root'), field20: 1 }]);
});
after(() => db.destroy());

for (const [name, call] of Object.entries(calls)) {
  test(name, async () => {
    if (process.env.BREAKS_TESTS && name !== 'exists') throw new Error('no fixture');
    const id = randomUUID();
    await add(id);
    const result = await call(id);
    if (name.startsWith('broken')) assert.equal((result as unknown[]).length, 2);
  });
}
