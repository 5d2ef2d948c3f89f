/** The client repeats a map's read on all replicas if its majority has lost records. */
import test from 'ava';
import { VirtualFixture } from '../../helpers/cluster/virtual-fixture.ts';

test('a get fails while only wiped replicas respond, and its trace shows the second read', async (t) => {
  const fixture = new VirtualFixture({ seed: 1, nodes: 3 });
  const { cluster } = fixture;
  const map = cluster.map<string>('m');
  await cluster.settle(map.set('k', 'v'));
  await cluster.run(1000);
  await cluster.network.partition([['a', 'b'], ['c']]);
  for (const id of ['a', 'b']) cluster.node(id).wipe();
  for (const id of ['a', 'b']) cluster.node(id).restart();
  await cluster.run(30_000);
  const get = () => t.throwsAsync(map.get('k', { coordinator: 'a' }));
  const { spans } = await cluster.settle(cluster.trace(get));
  const gets = spans.filter(({ type }) => type === 'get');
  t.like(gets, [{ hasFailed: false }, { hasFailed: true }]);
  await cluster.network.heal();
  await cluster.run(5000);
  t.is(await cluster.settle(map.get('k')), 'v');
});
