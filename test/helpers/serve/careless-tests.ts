/** `node:test` tests without assertions for `careless-store.ts`. */
import test, { after, before } from 'node:test';
import { CreateTableCommand } from '@aws-sdk/client-dynamodb';
import * as store from './careless-store.ts';

before(async () => {
  for (const TableName of ['games', 'users']) {
    await store.db.send(
      new CreateTableCommand({
        TableName,
        BillingMode: 'PAY_PER_REQUEST',
        ProvisionedThroughput: { ReadCapacityUnits: 0, WriteCapacityUnits: 0 },
        AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
        KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
      }),
    );
    for (const id of ['a', 'b']) {
      await store.db.put({ TableName, Item: { id, players: ['ann'], version: 1 } });
    }
  }
});
after(() => store.db.destroy());

const calls = {
  games: () => store.firstPage('games'),
  users: () => store.firstPage('users'),
  loop: store.endlessLoop,
  all: store.allPages,
  page: store.onePage,
  batch: () => store.getMany(['a', 'b']),
  'joins ``` <b>100%</b> [x](y) ::error::': () => store.join('a', 'bob'),
  version: () => store.joinWithVersion('b', 'bob'),
  'shuffles and clears': async () => {
    await store.setPlayers('b', ['ann', 'bob', 'cy']);
    await store.read('b');
    await store.setPlayers('b', ['cy', 'ann', 'bob']);
    await store.setPlayers('b', ['ann']);
    await store.read('b');
    await store.setPlayers('b', []);
  },
};
for (const [name, call] of Object.entries(calls)) {
  test(name, async () => {
    // Some applications take the region as a sign that they run on AWS, and then fail locally.
    if (process.env.REJECTS_REGION && process.env.AWS_REGION) throw new Error('not on AWS');
    await call();
  });
}
