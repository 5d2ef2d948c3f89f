/** How the web UI assesses the partitions, links and nodes of a large cluster, and logs its events. */
import test from 'ava';
import type { NamedPeerStats } from '../../../actors/node.ts';
import { ActivityLog } from '../../../lib/local-cluster/web-ui/activity-log.ts';
import { findCutOff, LinkWatch } from '../../../lib/local-cluster/web-ui/link-watch.ts';
import { assessNodes, sortByUrgency } from '../../../lib/local-cluster/web-ui/node-health.ts';
import { partitionsByHealth } from '../../../lib/local-cluster/web-ui/partition-health.ts';
import type { ClusterView } from '../../../lib/local-cluster/web-ui/view.ts';
import type { TimedEvent } from '../../../lib/simulator/internal.ts';

const ids = Array.from({ length: 300 }, (_, index) => `n${index}`);
const zone = { name: 'east', nodes: ids.slice(0, 100) };

test('web UI: the health of a partition counts the running replicas that can reach each other', (t) => {
  const states: Record<string, string> = { x: 'down', y: 'down', z: 'paused' };
  const nodes = [...'abcdxyz'].map((id) => ({ id, state: states[id] ?? 'running' }));
  const owners = ['abc', 'abz', 'abd', 'axy', 'adx', 'abxy', 'xyz'].map((text) => [...text]);
  t.deepEqual(partitionsByHealth({ owners, nodes, sides: [[...'abcxyz'], ['d']] }), {
    healthy: [0],
    degraded: [1, 2],
    'no-majority': [3, 4, 5],
    offline: [6],
  });
});

test('web UI: only the links in use are examined, and a slow node does not mark its peers', async (t) => {
  const nodes = ids.map((id, index) => {
    const peer = ids.at(index - 1)!;
    const verdict = peer === 'n200' ? 'slow' : 'up';
    // Nothing confirms the response time that n250 has measured.
    const replyMs = ['n200', 'n201', 'n250'].includes(id) ? 500 : 1;
    const peers = [{ id: peer, verdict, replyMs, latestReplyMs: replyMs } as NamedPeerStats];
    return { id, state: 'running' as const, peers };
  });
  const sides = [zone.nodes, ids.slice(100)];
  const examined = new Set<string>();
  const watch = new LinkWatch({ counters: async () => [] });
  const read = () =>
    watch.read(nodes, {
      faults: [
        { type: 'partition', groups: sides },
        { type: 'link', from: 'n200', to: 'n199', settings: { latencyMs: 500 } },
      ],
      sides,
      roundTripMs(a, b) {
        examined.add(`${a} ${b}`);
        return 0;
      },
    });
  t.deepEqual([await read(), await read()], [[], []], 'a brief fault is not shown');
  const links = await read();
  t.true(examined.size <= ids.length);
  t.deepEqual(
    links.map((link) => link.nodes.join()),
    ['n199,n200', 'n200,n201'],
  );

  const cutOff = findCutOff(ids, links, sides);
  const views = nodes.map((node) => ({ ...node, isCutOff: cutOff.has(node.id) }));
  const view = { nodes: views, zones: [zone], sides, links } as unknown as ClusterView;
  t.deepEqual(
    sortByUrgency(assessNodes(view), view)
      .slice(0, 102)
      .map(({ node, condition }) => `${node.id} ${condition}`),
    ['n200 degraded', ...zone.nodes.map((id) => `${id} isolated`), 'n100 healthy'],
  );
});

test('web UI: the same event on many nodes is one entry of the event log', (t) => {
  const earlier = [
    ...zone.nodes.map((node) => ({ type: 'pause', node })),
    ...['n1', 'n2'].map((node) => ({ type: 'resume', node })),
    ...zone.nodes.map(() => ({ type: 'wipe', node: 'n3' })),
  ] as TimedEvent[];
  const log = new ActivityLog(
    { follow: () => ({ earlier, stop() {} }) },
    { nowMs: 0, wallMs: 0 },
    () => [zone],
  );
  t.deepEqual(
    log.readChanged()!.map(({ text }) => text),
    [
      'Each of 100 nodes (east) is paused (frozen)',
      'Node n1 has resumed',
      'Node n2 has resumed',
      ...zone.nodes.map(() => 'Node n3 was wiped'),
    ],
  );
});
