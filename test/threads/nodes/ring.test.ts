/**
 * Nodes join, leave and are replaced on real threads and files. No request fails, and no
 * acknowledged write is lost.
 */
import fs from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import type { RingPlan } from '../../../lib/cluster/ring/ring-plan.ts';
import type { RingTransfer } from '../../../lib/cluster/ring/ring-progress.ts';
import type { ClusterOptions } from '../../../lib/core/config/cluster-options.ts';
import { Cluster, connect, string } from '../../../lib/index.ts';
import { openThreads, type ThreadCluster } from '../../helpers/cluster/cluster-threads.ts';
import {
  CrashedCluster,
  isConverged,
  problemsWith,
  untilConverged,
} from '../../helpers/crash/crashed-cluster.ts';
import { loggedWrite } from '../../helpers/crash/logged-write.ts';
import { WriteLog } from '../../helpers/crash/write-log.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const options: ClusterOptions = {
  nodes: 4,
  threads: 2,
  partitions: 16,
  requestTimeoutMs: 30_000,
  background: { gossipMs: 50, idleProbeMs: 200, antiEntropyMs: 500 },
};
const keys = Array.from({ length: 64 }, (_, index) => `key${index}`);

const buckets = { codec: string };

/** Eight clients that write through two nodes until a ring change is complete. */
async function changeUnderLoad(
  t: ExecutionContext,
  { cluster, host }: ThreadCluster,
  log: WriteLog,
  plan: RingPlan,
): Promise<void> {
  using remote = await connect(await host.openClientPort());
  const clients = [cluster, remote].map((client) => client.bucket('b', buckets));
  const { epoch } = cluster.ring();
  let isOver = false;
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    for (let round = 0; !isOver || round < 2; round++) {
      for (let index = writer; index < keys.length; index += 8) {
        const value = `${epoch}.${round}.${index}`;
        const outcome = await loggedWrite(clients[writer % 2]!, log, keys[index]!, value);
        if (outcome !== 'stored') t.fail(outcome);
      }
    }
  });
  const change = await plan.commit();
  await change.done;
  isOver = true;
  await Promise.all(writers);
  t.is((await change.progress()).stage, 'done');
  t.true((await change.transfers()).every(({ state }) => state === 'done'));
  t.deepEqual(
    cluster.ring().members.map(({ id }) => id),
    [...cluster.nodeIds],
  );
}

test.serial(
  'rebalancing: no write fails or is lost while nodes join, leave and are replaced under load [slow]',
  async (t) => {
    t.timeout(120_000);
    const settings = { ...options, dataDir: quickFolder(t) };
    const log = new WriteLog();
    const threads = await openThreads(t, settings);
    const { cluster } = threads;
    const changes: [plan: (plan: RingPlan) => RingPlan, ids: string[]][] = [
      [(plan) => plan.join('e', { weight: 2, rack: 'r' }), ['a', 'b', 'c', 'd', 'e']],
      [(plan) => plan.leave('b').setWeight('c', 2), ['a', 'c', 'd', 'e']],
      [(plan) => plan.replace('a', 'new'), ['c', 'd', 'e', 'new']],
    ];
    for (const [plan, ids] of changes) {
      await changeUnderLoad(t, threads, log, plan(cluster.plan()));
      t.deepEqual(cluster.nodeIds, ids);
    }
    await cluster.close();

    const { cluster: again } = await openThreads(t, settings);
    const ids = ['c', 'd', 'e', 'new'];
    t.deepEqual(again.nodeIds, ids);
    const departed = again.ring().history.filter(({ type }) => type === 'depart');
    t.deepEqual(departed.map(({ node }) => node).sort(), ['a', 'b']);
    // The files of nodes that have left are deleted.
    const files = fs.readdirSync(settings.dataDir).filter((name) => name.endsWith('.db'));
    t.deepEqual(
      files.sort(),
      ids.map((id) => `${id}.db`),
    );
    const report = await untilConverged(again);
    t.true(isConverged(report), JSON.stringify(report));
    const bucket = again.bucket('b', buckets);
    for (const key of keys)
      t.deepEqual(problemsWith(log, key, (await bucket.get(key)).siblings), []);
  },
);

test.serial(
  'rebalancing: a membership change that is interrupted by a process kill completes after reopening [slow]',
  async (t) => {
    t.timeout(120_000);
    const settings = { ...options, dataDir: quickFolder(t) };
    const processes = new CrashedCluster(settings, 60);
    await processes.run('once');
    await processes.run('b>f', 0);
    await processes.run('on', 50);
    const { cluster, events } = await openThreads(t, settings);
    if (cluster.nodeIds.includes('b')) {
      await events.next((event) => event.node === 'b' && event.type === 'down');
    }
    t.deepEqual(
      cluster.ring().members.map(({ id }) => id),
      ['a', 'c', 'd', 'f'],
    );
    const report = await untilConverged(cluster);
    t.true(isConverged(report), JSON.stringify(report));
    t.deepEqual(await processes.problemsOf(cluster.bucket('b', { codec: string })), []);
  },
);

test.serial(
  'rebalancing: the data of a removed node is re-replicated, and its files are kept',
  async (t) => {
    const dataDir = quickFolder(t);
    const { cluster } = await openThreads(t, { ...options, dataDir });
    const bucket = cluster.bucket('b', { codec: string });
    await Promise.all(keys.map((key) => bucket.put(key, key, { w: 3 })));
    const change = await cluster.plan().remove('b').commit();
    await t.throwsAsync(change.cancel(), { code: 'RINGLET_RING_CHANGE', message: /b was removed/ });
    await change.done;
    t.deepEqual(cluster.nodeIds, ['a', 'c', 'd']);
    const files = fs.readdirSync(dataDir);
    t.true(files.includes('b.db.removed-1') && !files.includes('b.db'), files.join());
    for (const key of keys) t.is((await bucket.get(key, { r: 3, strict: true })).value, key);
  },
);

test.serial('rebalancing: a paused join can be cancelled without losing data [slow]', async (t) => {
  const { cluster } = await openThreads(t, options);
  const bucket = cluster.bucket('b', { codec: string });
  await Promise.all(keys.map((key) => bucket.put(key, key)));
  const change = await cluster.plan().join('e').commit();
  await change.pause();
  t.like(cluster.ring(), { epoch: 1, pending: [{ type: 'join', node: 'e' }] });
  await change.cancel();
  await t.throwsAsync(change.cancel(), { code: 'RINGLET_RING_CHANGE' });
  await change.done;
  t.deepEqual(cluster.nodeIds, ['a', 'b', 'c', 'd']);
  t.deepEqual(
    cluster.ring().history.map(({ type }) => type),
    ['join', 'leave', 'depart'],
  );
  for (const key of keys) t.is((await bucket.get(key)).value, key);
});

test.serial(
  'rebalancing: a membership change can be monitored and cancelled after the cluster is reopened',
  async (t) => {
    const settings = { ...options, dataDir: quickFolder(t) };
    {
      const { cluster } = await openThreads(t, settings);
      t.is(cluster.transition(), null);
      await cluster.node('d').kill();
      const change = await cluster.plan().join('e').leave('b').commit();
      t.is((await change.progress()).stage, 'agreeing');
      await cluster.close();
      await t.throwsAsync(change.done, { code: 'RINGLET_INTERRUPTED' });
    }
    const { cluster } = await openThreads(t, settings);
    const change = cluster.transition();
    t.is(cluster.transition(), change);
    t.true((await change!.transfers()).some(({ to }) => to === 'e'));
    await change!.cancel();
    await change!.done;
    t.is(cluster.transition(), null);
    t.deepEqual(
      cluster.ring().members.map(({ id, status }) => `${id} ${status}`),
      ['a member', 'b member', 'c member', 'd member'],
    );
  },
);

test.serial(
  'a node that was created but never joined the ring is removed when the cluster is reopened',
  async (t) => {
    const settings = { ...options, dataDir: quickFolder(t) };
    const { host } = await openThreads(t, settings);
    const [address] = host.freeAddresses(1);
    await host.addNode({ address: address!, id: 'e', weight: 1, rack: null });
    await host.close();
    const { cluster } = await openThreads(t, settings);
    t.deepEqual(cluster.nodeIds, ['a', 'b', 'c', 'd']);
    t.false(fs.existsSync(`${settings.dataDir}/e.db`));
  },
);

test.serial('a join that timed out succeeds when it is retried [slow]', async (t) => {
  // The first request waits for this whole timeout, which must still suffice for the second on a busy
  // machine.
  const { cluster } = await openThreads(t, { ...options, requestTimeoutMs: 3000 });
  const members = [...cluster.nodeIds];
  for (const id of members) await cluster.node(id).pause();
  await t.throwsAsync(cluster.plan().join('e').commit(), { code: 'RINGLET_TIMEOUT' });
  // Messages that waited for these nodes are lost when they restart.
  for (const id of members) await cluster.node(id).restart();
  t.deepEqual(cluster.ring().pending, []);
  const change = await cluster.plan().join('e').commit();
  await change.done;
  t.deepEqual(
    cluster.ring().members.map(({ id, status }) => `${id} ${status}`),
    ['a member', 'b member', 'c member', 'd member', 'e member'],
  );
});

test.serial(
  'rebalancing: partition transfers to a new node can be paused, resumed and cancelled individually [slow]',
  async (t) => {
    const { cluster } = await openThreads(t, options);
    const bucket = cluster.bucket('b', { codec: string });
    await Promise.all(keys.map((key) => bucket.put(key, key)));
    const unblock = await cluster.network.rule(
      'slow',
      { kinds: ['TransferRead'] },
      { type: 'drop' },
    );
    const change = await cluster.plan().join('e').commit();
    const find = async (isWanted: (transfer: RingTransfer) => boolean) => {
      const found = await askUntil(
        () => change.transfers(),
        (transfers) => transfers.some(isWanted),
      );
      return found.find(isWanted)!;
    };
    const stateOf = ({ partition, to }: RingTransfer) =>
      find((transfer) => transfer.partition === partition && transfer.to === to).then(
        (x) => x.state,
      );

    const first = await find(({ state }) => state === 'copying');
    t.like(first, { recordCount: 0, bytes: 0 });
    t.true(cluster.nodeIds.includes(first.source!));
    t.true(await first.pause());
    t.is(await stateOf(first), 'paused');
    const second = await find(({ state }) => state === 'copying');
    t.true(await second.cancel());
    t.is(await stateOf(second), 'comparing');
    t.false(await second.resume());
    await unblock();
    const third = await find(({ recordCount }) => recordCount > 0);
    t.true(third.bytes > 0);
    await find(({ partition, state }) => partition === second.partition && state === 'copied');
    t.is(await stateOf(first), 'paused');
    t.is(cluster.ring().epoch, 1);
    t.true(await first.resume());
    await change.done;
    t.is(await stateOf(first), 'done');
    t.false(await first.pause());
    for (const key of keys) t.is((await bucket.get(key)).value, key);
  },
);

test.serial(
  'a reopened cluster keeps its replication factor, and its default quorums do not exceed its node count',
  async (t) => {
    const dataDir = quickFolder(t);
    const founded = { nodes: 1, replication: { n: 3, r: 1, w: 1 }, dataDir };
    await (await openThreads(t, founded)).cluster.close();
    const { cluster } = await openThreads(t, { dataDir });
    t.like(cluster.config.replication, { n: 3, r: 1, w: 1 });
  },
);

test('the statistics of a large cluster list all peers of each node', async (t) => {
  await using cluster = await Cluster.open({ nodes: 20, durability: 'memory' });
  const [first, killed] = [cluster.nodeIds[0]!, cluster.nodeIds[10]!];
  await cluster.node(killed).kill();
  const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
  for (const { id, peers } of [...nodes, (await cluster.node(first).stats())!]) {
    t.deepEqual(
      peers.map((peer) => peer.id),
      cluster.nodeIds.filter((other) => other !== id),
    );
    t.is(new Set(peers.map((peer) => Object.keys(peer).join())).size, 1);
  }
});
