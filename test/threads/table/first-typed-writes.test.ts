/** Tests the number of requests with which a table records a key type. */
import test from 'ava';
import { upTo } from '../../helpers/isolation/tuned-cluster.ts';
import { InterceptedClient } from '../../helpers/table/intercepted-client.ts';
import { startOwnServer, storeOn } from '../../helpers/table/table-servers.ts';

test('concurrent first writes share the requests for the record', async (t) => {
  await using server = await startOwnServer();
  const { client, operations } = new InterceptedClient(server.url);
  await using store = await storeOn(server, 'first', { client, indexDelayMs: 60_000 });
  const open = (name: string) => store.map(name, { keyType: 'number' });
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
});
