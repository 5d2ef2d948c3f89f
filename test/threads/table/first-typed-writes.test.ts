/** Tests the requests with which a table records a key type. */
import test from 'ava';
import { recordedKeyTypeOf } from '../../../lib/maps/api/internal.ts';
import { environmentOfMap } from '../../../lib/maps/api/public/cluster-map.ts';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { InterceptedClient } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

test('concurrent first writes share the requests for the record', async (t) => {
  await using server = await startOwnServer();
  const { client, operations } = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'first', { client, indexDelayMs: 60_000 });
  const open = (name: string) => store.map(name, { keyType: 'number' });
  // A transaction also asks for the type of the keys that it only reads. It repeats that once a second, so
  // those requests are counted separately.
  let askedCount = 0;
  environmentOfMap(open('sets')).items.indexes.keyTypeOf = async () => {
    askedCount++;
    return null;
  };
  const startMs = performance.now();
  const bursts = {
    sets: (keys: number[]) => Promise.all(keys.map((key) => open('sets').set(key, 1))),
    transaction: (keys: number[]) =>
      store.transaction(
        keys.map((key) => [open('transaction'), key] as const),
        () => keys,
      ),
  };
  for (const [name, burst] of Object.entries(bursts)) {
    const costOf = async (keys: number[]) => {
      operations.length = 0;
      await burst(keys);
      return operations.filter((operation) => operation !== 'Query').length;
    };
    const [first, second] = [await costOf(upTo(50)), await costOf(upTo(100).slice(50))];
    // The catalog record is read and written twice: once to create it, and once for the type.
    t.is(first - second, 4, name);
  }
  t.true(askedCount >= 1 && askedCount <= 1 + (performance.now() - startMs) / 1000);
});

test('a sample that arrives during a drop records no type', async (t) => {
  await using server = await startOwnServer();
  const intercepted = new InterceptedClient(server.url);
  const { client } = intercepted;
  await using store = await storeOn(server, 'late', { client });
  const holdQueries = () => {
    const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    intercepted.intercept = async (operation, _body, send) => {
      if (operation === 'Query') {
        started.resolve();
        await released.promise;
      }
      return send();
    };
    return { started: started.promise, release: released.resolve };
  };
  const samples = holdQueries();
  for (const name of ['dropped', 'kept']) await store.map(name, { keyType: 'number' }).set(1, 1);
  const listing = holdQueries();
  const dropping = store.map('dropped').drop();
  await listing.started;
  intercepted.intercept = (_operation, _body, send) => send();
  samples.release();
  // The sample of this map was started last.
  await askUntil(() => recordedKeyTypeOf(store.map('kept')));
  listing.release();
  t.is(await dropping, 1);
  t.is(await recordedKeyTypeOf(store.map('dropped')), null);
});
