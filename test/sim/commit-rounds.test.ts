/** Tests that a commit waits for one round of fsyncs, also while earlier commits store their deferred writes. */
import test from 'ava';
import { SimulatedCluster } from '../../lib/simulator.ts';

const FSYNC_MS = 80;
const CALL_COUNT = 20;

function callsOf(cluster: SimulatedCluster) {
  const plain = cluster.map<number>('plain');
  const tagged = cluster.map<{ tag: number }>('tagged', { indexes: { byTag: 'tag' } });
  const transfer = (n: number, id: number | string) =>
    cluster.transaction(
      [
        [plain, `from ${id}`],
        [plain, `to ${id}`],
      ],
      () => [-n, n],
    );
  const many = (call: (at: number) => Promise<unknown>) =>
    Promise.all(Array.from({ length: 100 }, (_, at) => call(at)));
  return {
    'an indexed insert': (n: number) => tagged.set(`new ${n}`, { tag: n }),
    'a change of an indexed field': (n: number) => tagged.set('one', { tag: n }),
    'a transaction on the same keys': (n: number) => transfer(n, 'one'),
    'an indexed insert and a query for it': async (n: number) => {
      await tagged.set(`new ${n}`, { tag: n });
      return (await tagged.first({ index: 'byTag', equals: n }))!.key;
    },
    'a transaction or a plain write, in turn': (n: number) =>
      n % 2 === 0 ? transfer(n, n) : plain.set('one', n),
    '100 concurrent transactions': (n: number) => many((at) => transfer(n, `${n} ${at}`)),
  };
}

for (const name of Object.keys(callsOf(SimulatedCluster.open({ seed: 1 })))) {
  test(`the time of one fsync suffices for ${name}`, async (t) => {
    const cluster = SimulatedCluster.open({ seed: 1, nodes: 5, readsDirectly: true });
    for (const id of 'abcde') cluster.node(id).slowDisk(FSYNC_MS);
    const call = callsOf(cluster)[name as keyof ReturnType<typeof callsOf>];
    await cluster.settle<unknown>(call(0));
    await cluster.run(1000);
    const startMs = cluster.nowMs;
    for (let n = 1; n <= CALL_COUNT; n++) await cluster.settle<unknown>(call(n));
    const rounds = (cluster.nowMs - startMs) / CALL_COUNT / FSYNC_MS;
    // Each fsync takes a random time, so under load an intent can find the previous one of a node still running.
    t.true(rounds < (name.includes('concurrent') ? 1.6 : 1.2), `${rounds} rounds`);
  });
}
