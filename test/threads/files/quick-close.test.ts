/** Tests the options that close a cluster without a flush, and the tools that read such a directory. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { type CloseProgress, Cluster } from '../../../lib/index.ts';
import { hasLogs } from '../../../workers/storage/wal/write-ahead-log.ts';
import { runBriefly, runCommand } from '../../helpers/command/command.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const keptLogs = (dataDir: string): boolean => hasLogs(path.join(dataDir, 'a.db'));

for (const [durability, shared] of [
  ['full', false],
  ['normal', true],
] as const) {
  test(`close({ flush }) overrides flushOnClose (durability ${durability}, shared: ${shared})`, async (t) => {
    const dataDir = quickFolder(t);
    const cases = [
      [false, undefined],
      [undefined, false],
      [false, true],
      [undefined, undefined],
    ];
    for (const [index, [flushOnClose, flush]] of cases.entries()) {
      await using cluster = await Cluster.open({
        dataDir,
        nodes: 3,
        durability,
        shared,
        flushOnClose,
      });
      t.is(await cluster.map('teas').count(), index);
      await cluster.map('teas').set(`tea ${index}`, index);
      const reports: CloseProgress[] = [];
      await cluster.close({ flush, onProgress: (progress) => reports.push(progress) });
      t.is(keptLogs(dataDir), index < 2);
      if (index < 2) t.deepEqual(reports.at(-1), { flushedCount: 0, totalCount: 0 });
    }
  });
}

test('an invalid `flush` leaves the cluster open, and an in-memory cluster accepts a valid one', async (t) => {
  await using cluster = await Cluster.open({ durability: 'memory', threads: 0 });
  await t.throwsAsync(cluster.close({ flush: 'no' as never }), {
    code: 'RINGLET_OPTION_INVALID',
    message: /flush: got "no", expected true or false/,
  });
  await cluster.map('teas').set('green', 1);
  await cluster.close({ flush: false });
});

test('a quickly closed directory can be inspected, followed and backed up', async (t) => {
  const followed = new FollowedCluster(t, { flushOnClose: false });
  await followed.write({ green: 1 });
  t.true(keptLogs(followed.dataDir));
  const inspected = await runBriefly(['inspect', followed.dataDir]);
  t.is(inspected.status, 0);
  t.notRegex(inspected.stdout, /not closed/);

  const follower = await followed.follow();
  t.deepEqual(await followed.read(), { green: 1 });
  await followed.write({ black: 2 });
  await follower.pass();
  t.deepEqual(await followed.read(), { green: 1, black: 2 });
  t.deepEqual(followed.missed, []);

  const backup = path.join(followed.parent, 'backup');
  t.like(await runBriefly(['backup', followed.dataDir, backup]), { status: 0 });
  t.deepEqual(await followed.read(backup), { green: 1, black: 2 });
});

test('a copy of a quickly closed directory without its logs and marks is rejected', async (t) => {
  const followed = new FollowedCluster(t, { flushOnClose: false });
  await followed.write({ green: 1 });
  const copy = quickFolder(t);
  for (const name of ['cluster.json', 'a.db', 'b.db', 'c.db'])
    fs.copyFileSync(path.join(followed.dataDir, name), path.join(copy, name));
  await t.throwsAsync(followed.read(copy), { code: 'RINGLET_STORE_ROLLED_BACK' });
});

test('`ringlet serve --no-flush-on-close` keeps its logs on SIGTERM', async (t) => {
  const dataDir = quickFolder(t);
  const { status } = await runCommand(
    ['serve', '--port', '0', '--data', dataDir, '--no-flush-on-close'],
    {
      signalAfter: { text: 'Press Ctrl-C', signal: 'SIGTERM' },
    },
  );
  t.is(status, 0);
  t.true(keptLogs(dataDir));
});

test('a background cluster closes quickly, and its successor applies its own flushOnClose', async (t) => {
  const dataDir = quickFolder(t);
  const start = ['start', '--background', '--port', '0', '--data', dataDir, '--no-flush-on-close'];
  const stop = () => runCommand(['stop', '--data', dataDir]);
  t.teardown(stop);
  t.like(await runCommand(start), { status: 0 });
  t.like(await stop(), { status: 0 });
  t.true(keptLogs(dataDir));

  t.like(await runCommand(start), { status: 0 });
  await using cluster = await Cluster.open({ dataDir, shared: true, requestTimeoutMs: 60_000 });
  await cluster.map('teas').set('green', 1);
  t.like(await stop(), { status: 0 });
  t.is(await cluster.map('teas').get('green'), 1);
  await cluster.close();
  t.false(keptLogs(dataDir));
});
