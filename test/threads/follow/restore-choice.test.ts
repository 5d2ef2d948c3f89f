/** A restore chooses between `latest` and the timestamped backups in the same target. */
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { RestorePoints } from '../../../lib/cli/continuous-backup/restore-points.ts';
import { Cluster } from '../../../lib/index.ts';
import { nextBackupPath } from '../../../workers/storage/backup/writer/backup-retention.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** Creates a stopped continuous backup with one restore point. Only one of its copies has the last value. */
async function setUp(
  t: ExecutionContext,
  laterValues: readonly number[] = [],
): Promise<FollowedCluster> {
  const followed = new FollowedCluster(t);
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  await follower.pass();
  const event = await new Promise((resolve) =>
    new RestorePoints(follower, { keep: 2, everyMs: 1 }, resolve).saveIfDue(),
  );
  t.like(event, { type: 'saved' });
  for (const green of laterValues) {
    await followed.write({ green });
    await follower.pass();
  }
  follower.close();
  return followed;
}

test('a scheduled backup is chosen if the continuous backup stopped before it', async (t) => {
  const followed = await setUp(t);
  fs.utimesSync(path.join(followed.latest, 'follow.json'), 1, 1);
  t.like(await Cluster.listBackups(followed.target), [{ kind: 'continuous' }]);
  await using cluster = await followed.open();
  await cluster.map('teas').set('green', 2);
  await cluster.backup(nextBackupPath(followed.target));
  const restored = await Cluster.restore(followed.target, quickFolder(t));
  t.deepEqual(await followed.read(restored.path), { green: 2 });
});

test('the other copy is chosen if `latest` is corrupt and has no file checksums', async (t) => {
  const followed = await setUp(t);
  const at = (name: string) => path.join(followed.latest, name);
  const manifest = JSON.parse(fs.readFileSync(at('follow.json'), 'utf8'));
  for (const node of manifest.nodes) node.fileChecksum = undefined;
  fs.writeFileSync(at('follow.json'), JSON.stringify(manifest));
  fs.writeFileSync(at('b.db'), fs.readFileSync(at('b.db')).fill(0));
  const restored = await Cluster.restore(followed.target, quickFolder(t));
  t.like(restored, { backup: { kind: 'continuous' }, skipped: [{ kind: 'continuous' }] });
  t.deepEqual(await followed.read(restored.path), { green: 1 });
});

for (const [tool, script] of Object.entries({
  rclone: 'rclone copy --config "" . "$0"',
  cp: 'cp -r . "$0"',
  rsync: 'rsync -r . "$0"',
  tar: 'tar chf - . | tar xmf - -C "$0"',
  zip: 'zip -qr ../all.zip . && unzip -q ../all.zip -d "$0"',
})) {
  const toolTest = needing(tool, spawnSync('sh', ['-c', `command -v ${tool}`]).status === 0, test);
  toolTest(`a copy made with ${tool} restores the same data and time [slow]`, async (t) => {
    const followed = await setUp(t, [2, 3]);
    const { time } = (await Cluster.listBackups(followed.target))[0]!;
    const copy = quickFolder(t);
    execFileSync('sh', ['-c', script, copy], { cwd: followed.target, stdio: 'pipe' });
    fs.rmSync(followed.target, { recursive: true });
    t.deepEqual(
      (await Cluster.listBackups(copy)).map(({ kind }) => kind),
      ['continuous', 'timestamped'],
    );
    const restored = await Cluster.restore(copy, quickFolder(t), { at: time });
    t.deepEqual([restored.backup.time, restored.warnings], [time, []]);
    t.deepEqual(await followed.read(restored.path), { green: 3 });
  });
}

test('a stale, foreign or dangling link does not affect the choice [slow]', async (t) => {
  const followed = await setUp(t, [2]);
  const newest = fs.realpathSync(followed.latest);
  const older = path.join(newest, '..', newest.endsWith('a') ? 'b' : 'a');
  for (const linked of [older, followed.dataDir, path.join(followed.parent, 'missing')]) {
    fs.unlinkSync(followed.latest);
    fs.symlinkSync(linked, followed.latest, 'junction');
    for (const source of [followed.target, followed.latest])
      t.like(await Cluster.listBackups(source), [{ path: newest }]);
  }
});

test('a restore warns about newer data that is unreadable, missing or renamed [slow]', async (t) => {
  const followed = await setUp(t, [2]);
  const warnings = async () =>
    (await Cluster.restore(followed.target, quickFolder(t))).warnings.join();
  fs.rmSync(path.join(followed.latest, 'follow.json'));
  fs.unlinkSync(followed.latest);
  t.regex(await warnings(), /may have newer data/);
  fs.rmSync(path.join(followed.target, '.copies'), { recursive: true });
  await using cluster = await followed.open();
  await cluster.backup(path.join(followed.target, 'monday'));
  t.regex(await warnings(), /\.copies.* is missing.*monday" is newer/);
});

test('without the link, a restored source is preferred, but a rolled-back one is not [slow]', async (t) => {
  const followed = await setUp(t);
  const snapshot = quickFolder(t);
  fs.cpSync(followed.dataDir, snapshot, { recursive: true });
  await followed.write({ green: 2 });
  (await followed.follow()).close();
  const passAndRestore = async () => {
    const follower = await followed.openFollower();
    const isAccepted = await follower.pass().then(
      () => true,
      () => false,
    );
    follower.close();
    fs.unlinkSync(followed.latest);
    const restored = await Cluster.restore(followed.target, quickFolder(t));
    return [isAccepted, (await followed.read(restored.path)).green, restored.warnings.length];
  };
  fs.rmSync(followed.dataDir, { recursive: true });
  fs.cpSync(snapshot, followed.dataDir, { recursive: true });
  t.deepEqual(await passAndRestore(), [false, 2, 1]);
  await Cluster.restore(snapshot, followed.dataDir);
  t.deepEqual(await passAndRestore(), [true, 1, 0]);
});
