/** Tests that the cost of gossip for each node does not grow with the cluster. */
import test from 'ava';
import { MessageKind } from '../../lib/core/protocol/messages.ts';
import { World } from '../../lib/simulator/model-host/world/world.ts';

test('a ring change costs each of 100 nodes a few messages and writes', (t) => {
  let messageCount = 0;
  const world = new World({
    seed: 1,
    nodes: 100,
    observer: {
      onMessage: ({ message }) => {
        if (message.kind === MessageKind.GossipState) messageCount++;
      },
    },
  });
  const writeCounts = world.nodes.map(() => 0);
  for (const node of world.nodes) {
    const { notes } = world.store(node);
    const put = notes.put.bind(notes);
    notes.put = (...args) => {
      if (args[1] === 'ring') writeCounts[node]!++;
      return put(...args);
    };
  }
  const request = { type: 'adjust', address: world.nodes[7]!, weight: 2, rack: null } as const;
  const settings = { timeoutMs: 1_000, signal: null };
  world.clients[0]!.startChangeRing(
    [{ id: 1, request }],
    settings,
    () => {},
    (error) => t.fail(error.message),
  );
  world.runUntil(3_000);
  t.is(world.ring.epoch, 2);
  t.true(world.isRingSettled);
  t.true(messageCount < 30 * world.nodes.length, `${messageCount} messages`);
  t.true(
    writeCounts.every((count) => count > 0 && count < 15),
    `writes: ${writeCounts}`,
  );
});
