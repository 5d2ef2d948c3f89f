/** Errors name the actual cause, and a remedy that works. */
import { AsyncResource } from 'node:async_hooks';
import test from 'ava';
import { tableError } from '../../../lib/dynamodb/maps/table-errors.ts';
import { Cluster, json } from '../../../lib/index.ts';

test('the JSON codec suggests Buffer.from() only where it keeps the contents', (t) => {
  const { buffer } = Uint8Array.of(1);
  for (const body of [new Uint8Array(buffer), buffer, new DataView(buffer), new Blob(['a'])])
    t.throws(() => json().encode({ body }), { message: /Buffer\.from/ });
  t.throws(() => json().encode(Float32Array.of(0.5)), { message: /plain object or array/ });
});

test("a call that inherits a transaction's async context is told to bind its own", async (t) => {
  await using cluster = await Cluster.open({
    nodes: 1,
    threads: 0,
    durability: 'memory',
  });
  const tasks: (() => Promise<unknown>)[] = [
    () => cluster.transaction(async () => {}),
    () => cluster.map('m').set('k', 1),
  ];
  for (const task of tasks) {
    await t.throwsAsync(
      cluster.transaction(async () => task()),
      { message: /AsyncResource\.bind/ },
    );
    const bound = AsyncResource.bind(task);
    await cluster.transaction(async () => bound());
  }
});

test('a DynamoDB transaction over 4 MB is told that its reads count', (t) => {
  const cause = Object.assign(new Error('Collection size cannot exceed 4 MB in a transaction'), {
    name: 'ValidationException',
    $metadata: { httpStatusCode: 400 },
  });
  t.regex(
    tableError('transaction', 't', cause, true).message,
    /fewer or smaller items.*only reads/,
  );
});
