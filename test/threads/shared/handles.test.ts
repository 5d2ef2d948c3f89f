/** Tests several handles of a shared directory within one process. */
import { once } from 'node:events';
import path from 'node:path';
import { Worker } from 'node:worker_threads';
import { Cluster } from '../../../lib/index.ts';
import test from '../../helpers/runner/serial.ts';
import { SharedProcess, sharedOptions } from '../../helpers/shared/shared-process.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

test('several Cluster handles in one process share the nodes until the last one is closed', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { ...sharedOptions, dataDir };
  // Both begin at the same time, and neither goes through a socket.
  const opened = await Promise.all([Cluster.open(options), Cluster.open(options)]);
  t.teardown(() => Promise.all(opened.map((cluster) => cluster.close())));
  const [first, second] = opened;
  for (const cluster of [first, second]) t.truthy(await cluster.client());
  await first.map('items').set('a', 1);
  const trace = await first.trace(() => first.map('items').set('b', 1));
  t.true(trace.spans.length > 0);
  const underWay = first.map('items').get('a');
  const changes = first.map('items').watch().next();
  await first.close();
  t.is(await underWay, 1);
  t.like(await changes, { done: true });
  await t.throwsAsync(first.map('items').get('a'), { code: 'RINGLET_CLOSED' });
  await t.throwsAsync(first.map('items').set('a', 2), { code: 'RINGLET_CLOSED' });
  await t.throwsAsync(first.stats(), { code: 'RINGLET_CLOSED' });
  t.is(await second.map('items').get('a'), 1);
  const third = await Cluster.open(options);
  await second.close();
  t.is(await third.map('items').get('a'), 1);
  await third.close();
  // The directory is now unlocked, so it can be opened exclusively.
  await using alone = await Cluster.open({ ...options, shared: false });
  t.is(await alone.map('items').get('a'), 1);
  await t.throwsAsync(Cluster.open(options), { code: 'RINGLET_DATADIR_LOCKED' });
});

test('a client process is rejected if its options conflict with the shared data directory', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const options = { ...sharedOptions, dataDir };
  await SharedProcess.start(t, options);
  const foreign = {
    code: 'RINGLET_DATADIR_FOREIGN',
    message: /created with `nodes` set to a, b, c/,
  };
  await t.throwsAsync(Cluster.open({ ...options, nodes: 5 }), foreign);
  await using cluster = await Cluster.open(options);
  await cluster.map('items').set('a', 1);
  const inMemory = Cluster.open({ ...options, durability: 'memory' });
  await t.throwsAsync(inMemory, { code: 'RINGLET_OPTION_INVALID', message: /durability/ });
});

test('failover: threads that share a data directory continue when the host thread exits', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const threads = [1, 2].map(
    () =>
      new Worker(new URL('../../helpers/shared/shared-thread.ts', import.meta.url), {
        workerData: dataDir,
      }),
  );
  t.teardown(() => Promise.all(threads.map((thread) => thread.terminate())));
  await Promise.all(threads.map((thread) => once(thread, 'message')));
  await using cluster = await Cluster.open({ ...sharedOptions, dataDir });
  const items = cluster.map<string>('items');
  t.is(await items.get('thread'), 'here');
  // Either thread may be the host.
  await threads[0]!.terminate();
  // A write that is sent before the exit is detected would be in doubt, whereas a read is retried.
  t.is(await items.get('thread'), 'here');
  await items.set('after', 'the first');
  const closed = once(threads[1]!, 'message');
  threads[1]!.postMessage('close');
  await closed;
  await threads[1]!.terminate();
  t.is(await items.get('after'), 'the first');
  t.truthy(await cluster.client());
});
