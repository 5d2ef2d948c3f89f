/** Tests that applications which are built on maps run on a table. */
import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { projectFolder } from '../../helpers/project/project-files.ts';
import { loadRecipe } from '../../helpers/project/recipes.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import test from '../../helpers/runner/serial.ts';
import { InterceptedClient } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

const server = await startOwnServer();
test.after.always(() => server[Symbol.asyncDispose]());

test('examples/anywhere.ts prints the same output on a DynamoDB table as on a data directory [slow]', async (t) => {
  const env = {
    ...process.env,
    TABLE: 'anywhere',
    AWS_ENDPOINT_URL: server.url,
    AWS_REGION: 'local',
    AWS_ACCESS_KEY_ID: 'test',
    AWS_SECRET_ACCESS_KEY: 'test',
  };
  const file = path.join(projectFolder, 'examples/anywhere.ts');
  const { stdout } = await promisify(execFile)(process.execPath, [file], { env, timeout: 60_000 });
  t.is(stdout, '0 2\n2\n');
});

test('the rate limit, checkout and cache recipes work across two stores on one table [slow]', async (t) => {
  const stores = [await storeOn(server, 'recipes'), await storeOn(server, 'recipes')];
  const { RateLimit } = await loadRecipe<typeof import('../../../examples/rate-limit.ts')>(
    t,
    'rate-limit',
  );
  const limits = stores.map((store) => new RateLimit(store, 'requests', 5, 0.001));
  const answers = await Promise.all(
    Array.from({ length: 12 }, (_, at) => limits[at % 2]!.allows('ann')),
  );
  t.is(answers.filter(Boolean).length, 5);

  const { checkOut } = await loadRecipe<typeof import('../../../examples/checkout.ts')>(
    t,
    'checkout',
  );
  await stores[0]!.map('stock').set('tea', 1);
  await stores[0]!.map('carts').setMany(stores.map((_, at) => [`c${at}`, { tea: 1 }]));
  const ends = await Promise.allSettled(stores.map((store, at) => checkOut(store, `c${at}`)));
  t.deepEqual(ends.map(({ status }) => status).sort(), ['fulfilled', 'rejected']);

  const { cached } = await loadRecipe<typeof import('../../../examples/cache.ts')>(t, 'cache');
  const [first, second] = stores.map((store, at) => cached(store.map('cache'), async () => at));
  t.deepEqual([await first!('k'), await second!('k')], [0, 0]);
});

test('`drain` waits for a job that another store added during its scan [slow]', async (t) => {
  const own = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'chain', {
    client: own.client,
    partitions: 2,
    pollMs: 200,
  });
  await using other = await storeOn(server, 'chain');
  const queue = new JobQueue<number>(other, 'steps');
  // The scan misses both jobs: the first is removed before its partition is read, and the second is added
  // after.
  await queue.add(1, { id: 'first' });
  let queryCount = 0;
  const removed = Promise.withResolvers<unknown>();
  own.intercept = async (operation, _body, send) => {
    if (operation !== 'Query' || ++queryCount > 2) return send();
    const isLast = queryCount === 2;
    if (!isLast) removed.resolve(queue.remove('first'));
    await removed.promise;
    const answer = await send();
    if (isLast) await queue.add(2, { id: 'second' });
    return answer;
  };
  let isDrained = false;
  const drained = new JobQueue(store, 'steps').drain().then(() => {
    isDrained = true;
  });
  await askUntil(() => isDrained || queryCount > 2);
  t.false(isDrained);
  await queue.remove('second');
  await drained;
});

test('jobs that are added concurrently keep their order, even if they exceed one transaction', async (t) => {
  await using store = await storeOn(server, 'additions');
  const queue = new JobQueue<number>(store, 'steps');
  const tasks = Array.from({ length: 130 }, (_, at) => at);
  await Promise.all(tasks.map((task) => queue.add(task)));
  t.deepEqual(
    (await listOf(queue.jobs.values())).map(({ task }) => task),
    tasks,
  );
});
