/** Virtual time passes during a loop of calls that the caches answer. */
import test from 'ava';
import { SimulatedCluster } from '../../lib/simulator.ts';

for (const method of ['get', 'add'] as const) {
  test(`a loop of ${method}() sees a lease expire`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 1 });
    const leases = cluster.map<number>('leases');
    const isFree = async () => (method === 'add' ? leases.add('a', 2) : !(await leases.get('a')));
    const wait = async () => {
      await leases.set('a', 1, { ttlMs: 50 });
      for (let count = 0; count < 50_000; count++) if (await isFree()) return true;
      return false;
    };
    t.true(await cluster.settle(wait()));
  });
}
