/**
 * Tests single-replica reads of a stale replica. They need virtual time, because on a busy machine a
 * failover or anti-entropy can update the replica before it is read.
 */
import test from 'ava';
import type { CopyChoice } from '../../lib/maps/contract/store/item-reads.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { listOf } from '../helpers/runner/list-of.ts';

test('a single-replica read may be stale, unlike a default read', async (t) => {
  const cluster = SimulatedCluster.open({ nodes: 3, seed: 1 });
  const users = cluster.map<string>('users');
  await cluster.network.rule('lag', { from: ['a', 'b'], to: ['c'] }, { type: 'hold' });
  const keys = Array.from({ length: 60 }, (_, index) => ['all', `${index}`] as const);
  await cluster.settle(Promise.all(keys.map((key) => users.set(key, 'new', { coordinator: 'a' }))));
  const read = async (options: { copy?: CopyChoice }): Promise<Set<string | undefined>> =>
    new Set(await cluster.settle(Promise.all(keys.map((key) => users.get(key, options)))));

  t.deepEqual(await read({ copy: 'oldest' }), new Set([undefined]));
  t.deepEqual([...(await read({ copy: 'any' }))].sort(), ['new', undefined]);
  t.deepEqual(await cluster.settle(listOf(users.keys({ group: 'all', copy: 'oldest' }))), []);
  t.deepEqual(await read({}), new Set(['new']));
});
