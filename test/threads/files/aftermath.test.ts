/** Tests a store after a disk error, and existing files at the path of a joining node. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { string } from '../../../lib/index.ts';
import {
  addressOf,
  keysOf,
  openThreads,
  type ThreadCluster,
} from '../../helpers/cluster/cluster-threads.ts';
import { faultyThreads, injectFault, limitDisk } from '../../helpers/cluster/thread-faults.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** Background writes are disabled, so only the test's writes can fail. */
const options = {
  nodes: 3,
  threads: 1,
  partitions: 16,
  requestTimeoutMs: 30_000,
  steward: 'off',
  background: { gossipMs: 50 },
} as const;

/** The next status that is reported for a node's store. */
async function nextStatus({ events }: ThreadCluster, id: string): Promise<string | null> {
  const event = await events.next((event) => event.type === 'store' && event.node === id);
  return event.type === 'store' ? event.status : null;
}

test('after a disk error, a store is reported as suspect until it reopens and accepts writes', async (t) => {
  const threads = await openThreads(t, options, faultyThreads);
  const { cluster, host } = threads;
  const bucket = cluster.bucket('b', { codec: string });
  const keys = keysOf('key', 200);
  const textFor = (key: string) => key.repeat(200);
  await Promise.all(keys.map((key) => bucket.put(key, textFor(key), { w: 3 })));
  // The records have filled all free pages of the file. So there is no space for the new
  // incarnation that a suspect store begins.
  await limitDisk(host, 0, addressOf(cluster, 'a'), 1);
  await injectFault(host, 0, 'disk-error');
  const own = await threads.bucketAt('a', 'b');
  own.put('k', 'v').catch(() => {});
  t.is(await nextStatus(threads, 'a'), 'suspect');
  await cluster.node('a').restart();
  t.is(await nextStatus(threads, 'a'), 'suspect', 'its disk is still full');
  await limitDisk(host, 0, addressOf(cluster, 'a'), null);
  await cluster.node('a').restart();
  t.is(await nextStatus(threads, 'a'), 'suspect');
  await cluster.node('a').restart();
  t.is(await nextStatus(threads, 'a'), 'recovered');
  for (const key of keys) t.is((await bucket.get(key, { r: 3 })).value, textFor(key));
});

test('a joining node renames existing files at its path instead of using or deleting them', async (t) => {
  const dataDir = quickFolder(t);
  const { cluster, events } = await openThreads(t, { ...options, dataDir });
  const bucket = cluster.bucket('b', { codec: string });
  await bucket.put('k', 'v', { w: 3 });
  const found = fs.readFileSync(path.join(dataDir, 'a.db'));
  fs.writeFileSync(path.join(dataDir, 'd.db'), found);
  const change = await cluster.plan().join('d').commit();
  await change.done;
  t.deepEqual(fs.readFileSync(path.join(dataDir, 'd.db.removed-1')), found);
  t.deepEqual(
    events.all.filter(({ type }) => type === 'store'),
    [],
  );
  t.is((await bucket.get('k', { r: 3 })).value, 'v');
});
