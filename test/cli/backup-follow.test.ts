/** Tests `ringlet backup --follow` in a separate process. */

import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { suite } from '../faults/follow/suite.ts';
import { runSuite } from '../faults/supervisor/suite.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { FollowedCluster } from '../helpers/follow/followed-cluster.ts';
import { FollowerProcess } from '../helpers/follow/follower-process.ts';

test('restore points are saved after changes, a signal triggers a final pass, and the backup can be restored', async (t) => {
  const followed = new FollowedCluster(t);
  const { dataDir, target, latest } = followed;
  const old = '2020-01-01T00-00-00Z';
  fs.mkdirSync(path.join(target, old), { recursive: true });
  await followed.write({ green: 1 });
  fs.copyFileSync(path.join(dataDir, 'cluster.json'), path.join(target, old, 'cluster.json'));
  const follower = new FollowerProcess(dataDir, target, '--keep', '2', '--every', '1s');
  t.teardown(() => follower.end('SIGKILL'));
  const first = await follower.next('saved');
  const restored = path.join(followed.parent, 'restored');
  t.like(await runBriefly(['backup', latest, restored]), { status: 0 });
  t.deepEqual(await followed.read(restored), { green: 1 });

  await using cluster = await followed.open();
  await cluster.map('teas').delete('green');
  const second = await follower.next('saved');
  t.deepEqual([first.removed, second.removed], [[], [old]]);
  t.deepEqual(await followed.read(first.path), { green: 1 });

  await cluster.map('teas').set('black', 2);
  t.is(await follower.end('SIGTERM'), 0);
  t.like(follower.events.all.at(-1), { type: 'ended', path: latest });
  t.deepEqual(await followed.read(), { black: 2 });
});

test('another backup with `keep` is rejected in a target with restore points', async (t) => {
  const followed = new FollowedCluster(t);
  const { dataDir, target } = followed;
  await followed.write({ green: 1 });
  const follower = new FollowerProcess(dataDir, target, '--keep', '24');
  t.teardown(() => follower.end('SIGKILL'));
  const saved = await follower.next('saved');
  await follower.end('SIGTERM');

  const before = fs.readdirSync(target);
  t.like(await runBriefly(['backup', dataDir, target, '--keep', '1']), { status: 1 });
  t.true(fs.existsSync(saved.path!));
  await using cluster = await followed.open();
  await t.throwsAsync(cluster.backup(target, { keep: 1 }), { code: 'RINGLET_SUSPICIOUS_CALL' });
  t.deepEqual(fs.readdirSync(target), before);
});

test('retention keeps a restore point that was written to, and deletes the others [slow]', async (t) => {
  const followed = new FollowedCluster(t);
  const { dataDir, target } = followed;
  await followed.write({ green: 1 });
  const follower = new FollowerProcess(dataDir, target, '--keep', '1', '--every', '1s');
  t.teardown(() => follower.end('SIGKILL'));
  const used = await follower.next('saved');
  await followed.write({ white: 2 }, used.path);

  await followed.write({ green: 3 });
  const unused = await follower.next('saved');
  await followed.write({ green: 4 });
  const last = await follower.next('saved');
  t.deepEqual([unused.removed, last.removed], [[], [path.basename(unused.path!)]]);
  t.is(follower.events.all.filter(({ type }) => type === 'undeleted').length, 1);
  t.deepEqual(await followed.read(used.path), { green: 1, white: 2 });
});

test('`backup --follow` waits if it starts before the application has created the cluster [slow]', async (t) => {
  const followed = new FollowedCluster(t);
  const follower = new FollowerProcess(followed.dataDir, followed.target);
  const mistyped = new FollowerProcess(`${followed.dataDir}a`, `${followed.target}-2`);
  t.teardown(() => Promise.all([follower.end('SIGKILL'), mistyped.end('SIGKILL')]));
  await Promise.all([follower.next('waiting'), mistyped.next('waiting')]);
  t.is(await mistyped.end('SIGTERM'), 1);
  t.regex(mistyped.stderr, /Nothing was backed up/);
  await followed.write({ green: 1 });
  await follower.next('following');
  t.is(await follower.end('SIGTERM'), 0);
  t.deepEqual(await followed.read(), { green: 1 });
});

test('`backup --follow` reports invalid options and unusable directories', async (t) => {
  const followed = new FollowedCluster(t);
  const { dataDir, target } = followed;
  const run = (...words: string[]) => runBriefly(['backup', dataDir, target, '--follow', ...words]);
  const expect = async (status: number, message: RegExp, ...words: string[]) => {
    const result = await run(...words);
    t.is(result.status, status);
    t.regex(result.stderr, message);
  };
  fs.mkdirSync(path.join(dataDir, 'photos'), { recursive: true });
  await expect(2, /data" is not a Ringlet data directory/);
  await expect(2, /--every needs/, '--every', '1h');
  await expect(2, /with its unit/, '--keep', '2', '--every', '1');
  t.false(fs.existsSync(target));
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  await expect(2, /copy": another backup process is writing to it\. Stop that process/);
  t.regex((await runBriefly(['inspect', target])).stderr, /Use ".*latest" instead/);
  follower.close();
  await followed.write({}, followed.latest);
  await expect(
    1,
    /^ringlet: The continuous backup cannot use ".*copy.*": this backup has been opened as a cluster/,
  );
});

test('the backup is a consistent snapshot after the application and its directory are destroyed under load [slow]', async (t) => {
  const options = { seed: 27, rounds: 1 };
  const { problems, counts } = await runSuite(suite, options, t.log);
  t.deepEqual(problems, []);
  t.truthy(counts.get('links restored'));
});
