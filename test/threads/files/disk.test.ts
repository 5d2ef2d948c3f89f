/**
 * Tests disks that fill up while nodes are running. Writes are rejected with a definite error, and
 * the nodes restart to serve reads.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { MessageChannel, receiveMessageOnPort } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import type { RunningCluster } from '../../../lib/cluster/cluster.ts';
import { Cluster, string } from '../../../lib/index.ts';
import type { NodeStats, ThreadNotice } from '../../../workers/transport/thread-messages.ts';
import {
  keysOf,
  openThreads,
  outcomeOf,
  type ThreadCluster,
} from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, injectFault } from '../../helpers/cluster/thread-faults.ts';
import { askUntil, WAIT_MS_MAX } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { fillDisk, mountSmallDisk, removeSmallDisk } from '../../helpers/store/small-disk.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** Background writes are disabled, so that a client write is the first to fail. */
const options = { nodes: 8, threads: 1, requestTimeoutMs: 30_000, steward: 'off' } as const;

/**
 * Writes that a node has received fail with a definite error. Those that reach it after it has
 * stopped are lost, and their callers cannot know the outcome.
 */
function checkRefusals(t: ExecutionContext, outcomes: readonly string[]): void {
  const [refused, lost] = ['RINGLET_DISK_FULL definite', 'RINGLET_NODE_STOPPED indefinite'];
  t.true(outcomes.includes(refused!), `The outcomes were ${[...new Set(outcomes)].join(', ')}.`);
  t.deepEqual(
    [...new Set(outcomes)].filter((outcome) => outcome !== refused && outcome !== lost),
    [],
  );
}

/** Waits for anti-entropy and hinted handoff to finish, because both write in the background. */
async function untilCompared(cluster: RunningCluster<NodeStats>): Promise<void> {
  const countOwed = async () => {
    const nodes = (await cluster.stats()).flatMap((thread) => thread.nodes);
    return nodes.map(({ counters }) => counters.owedCount + counters.hintCount);
  };
  await askUntil(countOwed, (counts) => counts.every((count) => count === 0));
}

/**
 * Writes until every node has failed, and returns the reasons. One burst may not reach all nodes,
 * because clients avoid a slow coordinator, and a node can restart before another one fails.
 */
async function untilAllFailed({ cluster, events }: ThreadCluster): Promise<string[]> {
  const bucket = cluster.bucket('other', { codec: string, replication: { r: 1, w: 1 } });
  const failures = () => events.all.filter((event) => event.type === 'down');
  await askUntil(
    async () => {
      await Promise.all(keysOf('key', 50).map((key) => outcomeOf(bucket.set(key, key))));
      return new Set(failures().map(({ node }) => node));
    },
    (failed) => failed.size === cluster.nodeIds.length,
  );
  return failures().map(({ reason }) => reason);
}

test('nodes on a full disk reject writes with a definite error, and are all restarted', async (t) => {
  const opened = await openThreads(t, options, faultyThreads);
  const { cluster, host, events } = opened;
  const bucket = cluster.bucket('b', { codec: string });
  const stored = keysOf('stored', 60);
  await Promise.all(stored.map((key) => bucket.put(key, key, { w: 3 })));
  await untilCompared(cluster);
  await injectFault(host, 0, 'disk-full');
  const refused = keysOf('refused', 200);
  checkRefusals(t, await Promise.all(refused.map((key) => outcomeOf(bucket.put(key, key)))));

  // The number of nodes is higher than the number of deaths after which a thread's nodes stay down.
  for (const reason of await untilAllFailed(opened)) {
    t.regex(reason, /a fault was injected/);
    t.notRegex(reason, /will not be restarted automatically/);
  }
  await askUntil(
    () => events.all.filter(({ type }) => type === 'up'),
    (restarts) => restarts.length >= cluster.nodeIds.length,
  );
  for (const key of stored) t.is((await bucket.get(key, { r: 3 })).value, key);
  for (const key of refused) t.is((await bucket.get(key, { r: 3 })).value, undefined);
  t.is(await outcomeOf(bucket.put('later', 'v', { w: 3 })), 'ok');
});

test("a write fails definitely even if its node's failure notice is read before the reply", async (t) => {
  const { cluster, host } = await openThreads(t, { ...options, nodes: 1 }, faultyThreads);
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('k', 'v');
  await injectFault(host, 0, 'disk-full');
  // A port that is created between two polls is polled last, and so after the client's port.
  await setImmediate();
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => port1.close());
  port2.postMessage(null);
  await once(port1, 'message');
  const outcome = outcomeOf(bucket.put('k', 'w'));
  await new Promise((resolve) => process.nextTick(resolve));
  for (const endpoint of Reflect.get(host.clients, 'endpoints').values()) endpoint.flush();
  const [{ noticePort }] = Reflect.get(host, 'threads').running;
  let notice: ThreadNotice | undefined;
  for (const endMs = performance.now() + WAIT_MS_MAX; performance.now() < endMs; ) {
    notice = receiveMessageOnPort(noticePort)?.message;
    if (notice !== undefined) noticePort.emit('message', notice);
    if (notice?.type === 'node-failed') break;
  }
  t.is(notice?.type, 'node-failed');
  t.is(await outcome, 'RINGLET_DISK_FULL definite');
});

test('with restartNodes: false, a node on a full disk stays down', async (t) => {
  const opened = await openThreads(t, { ...options, restartNodes: false }, faultyThreads);
  const { cluster, host } = opened;
  const bucket = cluster.bucket('b', { codec: string });
  await untilCompared(cluster);
  await injectFault(host, 0, 'disk-full');
  const keys = keysOf('key', 200);
  checkRefusals(t, await Promise.all(keys.map((key) => outcomeOf(bucket.put(key, key)))));
  for (const reason of await untilAllFailed(opened)) {
    t.regex(reason, /will not be restarted automatically/);
  }
  t.false(cluster.nodeIds.some((id) => cluster.node(id).isUp));
});

test('a node that cannot start because of its disk is retried until it starts', async (t) => {
  const dataDir = temporaryFolder(t);
  const { cluster, host, events } = await openThreads(t, { dataDir, nodes: 3, threads: 3 });
  const file = `${dataDir}/b.db`;
  const reasonOf = (type: 'up' | 'down', pattern: RegExp) =>
    events.next((event) => event.type === type && event.node === 'b' && pattern.test(event.reason));
  fs.renameSync(file, `${dataDir}/away`);
  fs.mkdirSync(file);
  await host.terminateThread(1);
  await reasonOf('down', /^the node failed to start and will keep retrying: /);
  fs.rmdirSync(file);
  fs.renameSync(`${dataDir}/away`, file);
  await reasonOf('up', /recovered/);
  t.true(cluster.node('b').isUp);
});

const disk = mountSmallDisk('24m');
test.after.always(() => {
  if (disk !== null) removeSmallDisk(disk);
});

const mountTest = needing('the right to mount', disk !== null, test);

mountTest(
  'on a full disk, an existing cluster opens for reads, and creating a cluster fails with RINGLET_DISK_FULL',
  async (t) => {
    const settings = { nodes: 2, threads: 1, limits: { sharedBytesMax: 0 } };
    const dataDir = `${disk}/data`;
    const before = await Cluster.open({ ...settings, dataDir });
    await before.bucket('b', { codec: string }).put('k', 'v');
    await before.close();
    fillDisk(disk!);
    await using cluster = await Cluster.open({ ...settings, dataDir });
    const bucket = cluster.bucket('b', { codec: string });
    t.is((await bucket.get('k')).value, 'v');
    t.is(await outcomeOf(bucket.put('k', 'w')), 'RINGLET_DISK_FULL definite');
    const code = 'RINGLET_DISK_FULL';
    await t.throwsAsync(Cluster.open({ ...settings, dataDir: `${disk}/new` }), { code });
  },
);
