/** The exact values of a node's counters, which vary with timing on real threads. */
import test from 'ava';
import { string } from '../../../lib/core/base/codecs.ts';
import { SimulatedCluster } from '../../../lib/simulator/model-host/simulated-cluster.ts';
import { keysOf, outcomeOf } from '../../helpers/cluster/cluster-threads.ts';

test('each write is coordinated once and stored on every replica', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3, seed: 1 });
  const bucket = cluster.bucket('b', { codec: string });
  await cluster.settle(Promise.all(keysOf('key', 20).map((key) => bucket.put(key, key, { w: 3 }))));
  const nodes = ['a', 'b', 'c'].map((id) => cluster.node(id).stats()!);
  t.is(
    nodes.reduce((sum, { counters }) => sum + counters.putCount, 0),
    20,
  );
  for (const { counters, store } of nodes) {
    t.is(counters.recordCount, 20);
    // The count includes the node's own metadata.
    t.true(store.putCount >= 20);
  }
});

test('backpressure: a paused node accepts as many requests as its mailbox holds, and rejects the rest', async (t) => {
  const limits = { mailboxCountMax: 16, clientHeldCountMax: 0 };
  const cluster = SimulatedCluster.open({ nodes: 1, seed: 1, limits });
  const bucket = cluster.bucket('b', { codec: string });
  const node = cluster.node('a');
  node.pause();
  const puts = keysOf('key', 30).map((key) => outcomeOf(bucket.put(key, key)));
  await cluster.settle(Promise.race(puts));
  node.resume();
  const outcomes = await cluster.settle(Promise.all(puts));
  t.is(outcomes.filter((outcome) => outcome === 'ok').length, 16);
  t.is(outcomes.filter((outcome) => outcome === 'RINGLET_OVERLOADED definite').length, 14);
  t.is(node.stats()!.mailboxRefusedCount, 14);
});
