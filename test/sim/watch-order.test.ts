/** A client that resumes its watch as the manual recommends misses no message, and receives them in order. */
import test from 'ava';
import { isRingletError } from '../../lib/index.ts';
import { SimulatedCluster } from '../../lib/simulator.ts';
import { followMessages, openChat } from '../helpers/docs/chat-recipe.ts';
import { upTo } from '../helpers/docs/concurrent-callers.ts';
import { seed } from '../helpers/runner/seed.ts';

const END_ID = 100;

async function openRoom() {
  const cluster = SimulatedCluster.open({ seed, nodes: 3, strictMode: true });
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
