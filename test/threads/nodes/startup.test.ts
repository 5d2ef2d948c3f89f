/** Tests clusters that fail to open. The error has a code, and nothing is left to keep the process alive. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, isRingletError } from '../../../lib/index.ts';
import { runChild, threadPreload } from '../../helpers/cluster/cluster-process.ts';
import test from '../../helpers/runner/serial.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

async function openInChild(
  t: ExecutionContext,
  dataDir: string,
  environment: Record<string, string> = {},
): Promise<string> {
  const options = JSON.stringify({ dataDir, nodes: 3, threads: 3 });
  const { code, stdout, stderr } = await runChild('open', [options], [], environment);
  t.is(stderr, '');
  t.is(code, 0);
  return stdout;
}

test('opening fails and releases the lock if a store file belongs to another cluster', async (t) => {
  const [own, other] = [temporaryFolder(t), temporaryFolder(t)];
  for (const dataDir of [own, other]) await (await Cluster.open({ dataDir, nodes: 3 })).close();
  fs.copyFileSync(path.join(other, 'b.db'), path.join(own, 'b.db'));
  t.regex(await openInChild(t, own), /^RINGLET_DATADIR_FOREIGN true .*b\.db/);

  const error = await t.throwsAsync(Cluster.open({ dataDir: own, nodes: 3 }));
  t.true(isRingletError(error, 'RINGLET_DATADIR_FOREIGN'), 'the lock was also released');
});

test('opening fails if another process has locked the data directory', async (t) => {
  const dataDir = temporaryFolder(t);
  await using cluster = await Cluster.open({ dataDir, nodes: 3 });
  const stdout = await openInChild(t, cluster.dataDir);
  t.regex(stdout, new RegExp(`^RINGLET_DATADIR_LOCKED true .*locked by process ${process.pid}`));
});

test('opening waits up to lockTimeoutMs for a locked data directory', async (t) => {
  const dataDir = temporaryFolder(t);
  const first = await Cluster.open({ dataDir, nodes: 1 });
  const code = 'RINGLET_DATADIR_LOCKED';
  await t.throwsAsync(Cluster.open({ dataDir, lockTimeoutMs: 60 }), { code });
  const link = path.join(temporaryFolder(t), 'link');
  fs.symlinkSync(dataDir, link);
  await t.throwsAsync(Cluster.open({ dataDir: link }), {
    code: 'RINGLET_DATADIR_LINK',
    message: /symbolic link to a directory that is in use\. .* already open in this process/,
  });
  const second = Cluster.open({ dataDir: link, lockTimeoutMs: 60_000 });
  await first.close();
  await (await second).close();
});

test('surplus worker threads exit if the cluster has fewer nodes than threads', async (t) => {
  const dataDir = temporaryFolder(t);
  await (await Cluster.open({ dataDir, nodes: 1 })).close();
  const { code, stderr } = await runChild('openAndClose', [
    JSON.stringify({ dataDir, threads: 3 }),
  ]);
  t.is(stderr, '');
  t.is(code, 0);
});

test('opening fails with the cause if a worker thread throws while loading', async (t) => {
  const environment = threadPreload("throw new Error('this thread is broken');");
  const stdout = await openInChild(t, temporaryFolder(t), environment);
  t.regex(stdout, /^RINGLET_NODE_STOPPED \w+ Worker thread \d exited: this thread is broken/);
});

test('opening fails if a worker thread never responds', async (t) => {
  const environment = threadPreload('for (;;);');
  const options = JSON.stringify({ nodes: 2, threads: 2, controlTimeoutMs: 300 });
  const { code, stdout } = await runChild('open', [options], [], environment);
  t.regex(stdout, /^RINGLET_NODE_STOPPED \w+ Worker thread \d exited: .*did not respond/);
  t.is(code, 0);
});
