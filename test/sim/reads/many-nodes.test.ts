/** Counts the messages of direct reads and writes in a cluster with many nodes. */
import test from 'ava';
import { MessageKind } from '../../../lib/core/protocol/messages.ts';
import { keysUpTo, ReadFixture } from '../../helpers/cluster/read-fixture.ts';
import { listOf } from '../../helpers/runner/list-of.ts';

const NODE_COUNT = 64;
const keys = keysUpTo(200);
const entries = keys.map((key) => [key, key] as const);

async function openFilled() {
  const fixture = await ReadFixture.open({ seed: 1, nodes: NODE_COUNT, partitions: 2048 });
  const map = fixture.cluster.map<string>('m');
  await fixture.replicate([map.setMany(entries)]);
  return { fixture, map };
}

test('a page of a large ring takes one request for each node [slow]', async (t) => {
  const { fixture, map } = await openFilled();
  for (const reverse of [false, true]) {
    const page = await fixture.measure(() => listOf(map.values({ limit: 5, reverse })));
    t.deepEqual(page.result, (reverse ? keys.toReversed() : keys).slice(0, 5));
    t.true(page.requests.length <= NODE_COUNT, `${page.requests.length} requests`);
    t.is(page.peerRequests.length, 0);
  }
  t.deepEqual(await fixture.settle(listOf(map.keys())), keys);
  const batch = await fixture.measure(() => map.getMany(keys.slice(0, 4)));
  t.deepEqual(batch.result, keys.slice(0, 4));
  t.true(batch.requests.length <= 8);
});

test('each acknowledged commit reaches a few witnesses instead of all nodes [slow]', async (t) => {
  const { fixture, map } = await openFilled();
  const writeAll = () => fixture.replicate(keys.map((key) => map.set(key, key)));
  await writeAll();
  fixture.forget();
  await writeAll();
  const told = fixture.sent.flatMap(({ message }) =>
    message.kind === MessageKind.DirectPut ? message.commits : [],
  );
  const byCommit = Map.groupBy(told, ({ node, commitNumber }) => `${node} ${commitNumber}`);
  t.true(byCommit.size > NODE_COUNT / 2);
  for (const { length } of byCommit.values())
    t.true(length >= 3 && length <= 7, `${length} witnesses`);
});
