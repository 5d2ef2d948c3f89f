/**
 * Tests the order in which a watch reports its initial items. An item whose write is in flight delays no other
 * item, and a client that resumes its watch as the manual recommends still receives every message in order.
 */
import test from 'ava';
import { isRingletError } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { endOf, openSmallCluster } from '../helpers/cluster/interruptions.ts';
import { replaceSequencer } from '../helpers/cluster/replace-sequencer.ts';
import { followMessages, openChat } from '../helpers/docs/chat-recipe.ts';
import { upTo } from '../helpers/docs/concurrent-callers.ts';
import { seed } from '../helpers/runner/seed.ts';

const END_ID = 100;
/** The virtual time for which a slow write stays in flight. It is far longer than all other calls of a test together. */
const SLOW_WRITE_MS = 5000;

/** Opens a cluster whose watches can buffer about twenty small changes. */
function openWithSlowWrites() {
  const cluster = openSmallCluster({ requestTimeoutMs: 2 * SLOW_WRITE_MS });
  const { delays } = replaceSequencer(cluster, { watchBytesMax: 5000 });
  /** Starts a write that the nodes store at once, but whose acknowledgment is delayed. */
  const startSlowWrite = async (write: () => Promise<unknown>) => {
    delays.answer = () => SLOW_WRITE_MS;
    const ended = endOf(write());
    await cluster.run(20);
    delays.answer = () => 0;
    return { ended };
  };
  return { cluster, startSlowWrite };
}

test('a write that is in flight during the initial listing delays no other item', async (t) => {
  const { cluster, startSlowWrite } = openWithSlowWrites();
  const map = cluster.map<number>('m');
  for (const key of 'abcd') await cluster.settle(map.set(key, 0));
  const slow = await startSlowWrite(() => map.set('b', 1));
  const received: string[] = [];
  const changes = map.watch({ initial: true });
  const follow = async () => {
    for await (const { key, value, isInitial } of changes)
      received.push(`${key} ${isInitial ? 'is' : 'becomes'} ${value}`);
  };
  const ended = endOf(follow());
  await cluster.run(100);
  // Together, these changes exceed the watch's buffer several times.
  for (const value of upTo(100)) await cluster.settle(map.set('d', value));
  await cluster.run(10);
  const others = ['a is 0', 'c is 0', 'd is 0', ...upTo(100).map((value) => `d becomes ${value}`)];
  t.deepEqual(received, others);
  t.is(await cluster.settle(slow.ended), 'ok');
  await cluster.run(100);
  t.deepEqual(received, [...others, 'b is 1']);
  await changes.return();
  t.is(await cluster.settle(ended), 'ok');
});

test('a resumed watch reads a message that the listing has skipped, and passes a deleted one', async (t) => {
  const { cluster, startSlowWrite } = openWithSlowWrites();
  const chat = await openChat(cluster);
  for (const _ of upTo(6)) await cluster.settle(chat.send('general', 'Hello'));
  await cluster.settle(chat.messages.delete(['general', 5]));
  await startSlowWrite(() => chat.messages.set(['general', 2], 'Edited'));
  const follow = (perWatch: number) => followMessages(chat, { lastId: 0, endId: 6, perWatch });
  for (const ids of await cluster.settle(Promise.all([1, END_ID].map(follow))))
    t.deepEqual(ids, [1, 2, 3, 4, 6]);
});

async function openRoom() {
  const cluster = SimulatedCluster.open({ seed, nodes: 3 });
  const chat = await openChat(cluster);
  const errors: unknown[] = [];
  const onError = async (error: unknown) => {
    if (!isRingletError(error)) throw error;
    errors.push(error);
    await cluster.sleep(50);
  };
  /** Runs ten senders and three clients, and returns the IDs that each client has received. */
  const run = async (onSent: (id: number) => Promise<unknown>) => {
    const send = async () => {
      for (let id = 0; id < END_ID; ) {
        id = (await chat.send('general', 'Hello').catch(onError)) ?? 0;
        await onSent(id);
      }
    };
    const follow = (perWatch: number) =>
      followMessages(chat, { lastId: 0, endId: END_ID, perWatch, onError });
    const all = Promise.all([Promise.all([1, 7, END_ID].map(follow)), ...upTo(10).map(send)]);
    return (await cluster.settle(all, 3_600_000))[0];
  };
  return { cluster, chat, errors, run };
}

test('a resumed watch misses no message that is being edited', async (t) => {
  const { chat, errors, run } = await openRoom();
  const received = await run(
    async (id) => id > 8 && chat.messages.set(['general', id - 8], 'Edited'),
  );
  for (const ids of received) t.deepEqual(ids, upTo(END_ID), `seed ${seed}`);
  t.deepEqual(errors, []);
});

test('a resumed watch misses no message when commits fail in outages', async (t) => {
  const { cluster, errors, run } = await openRoom();
  const received = await run(async (id) => {
    if (id === 0 || id % 15 !== 0) return;
    const nodes = cluster.nodeIds
      .filter((_, at) => at !== (id / 15) % 3)
      .map((one) => cluster.node(one));
    for (const node of nodes) if (node.isUp) node.crash();
    await cluster.sleep(20_000);
    for (const node of nodes) if (!node.isUp) node.restart();
  });
  for (const ids of received) t.deepEqual(ids, upTo(END_ID), `seed ${seed}`);
  t.not(errors.length, 0);
});
