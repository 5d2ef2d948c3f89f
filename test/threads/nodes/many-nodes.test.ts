/** Counts the messages with which the nodes of a large cluster start. */
import { Cluster } from '../../../lib/index.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import test from '../../helpers/runner/serial.ts';

const NODE_COUNT = 100;
/** Periodic messages are rare with these settings, so a slow machine does not add to the counts. */
const background = { gossipMs: 600_000, idleProbeMs: 600_000 };
const options = { nodes: NODE_COUNT, threads: 1, durability: 'memory', background } as const;

test('opening a cluster takes fewer messages than it has pairs of nodes', async (t) => {
  await using cluster = await Cluster.open(options);
  await cluster.map('m').set('key', 1);
  const { messageCount, droppedCount, nodes } = (await cluster.stats())[0]!;
  const sentCount = nodes.reduce((sum, { mailboxCount }) => sum + mailboxCount, messageCount);
  t.true(sentCount < NODE_COUNT * (NODE_COUNT - 1), `${sentCount} messages`);
  t.is(droppedCount, 0);
});

test('a restarting node has room for the replies of all members', async (t) => {
  await using cluster = await Cluster.open({ ...options, limits: { controlCountMax: 64 } });
  const id = cluster.nodeIds[0]!;
  await cluster.node(id).restart();
  const node = await askUntil(
    async () => (await cluster.stats())[0]!.nodes.find((one) => one.id === id)!,
    (stats) => stats.mailboxTakenCount + stats.mailboxRefusedCount >= NODE_COUNT - 1,
  );
  t.is(node.mailboxRefusedCount, 0);
});
