/** A restore chooses between `latest` and the timestamped backups in the same target. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { RestorePoints } from '../../../lib/cli/continuous-backup/restore-points.ts';
import { Cluster } from '../../../lib/index.ts';
import { nextBackupPath } from '../../../workers/backup/writer/backup-retention.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** Creates a continuous backup with one restore point. */
async function setUp(t: ExecutionContext): Promise<FollowedCluster> {
  const followed = new FollowedCluster(t);
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  await follower.pass();
  const event = await new Promise((resolve) =>
    new RestorePoints(follower, { keep: 2, everyMs: 1 }, resolve).saveIfDue(),
  );
  t.like(event, { type: 'saved' });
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

test('a restore point is chosen if `latest` is corrupt and has no file checksums', async (t) => {
  const followed = await setUp(t);
  const at = (name: string) => path.join(followed.latest, name);
  const manifest = JSON.parse(fs.readFileSync(at('follow.json'), 'utf8'));
  for (const node of manifest.nodes) node.fileChecksum = undefined;
  fs.writeFileSync(at('follow.json'), JSON.stringify(manifest));
  fs.writeFileSync(at('b.db'), fs.readFileSync(at('b.db')).fill(0));
  const restored = await Cluster.restore(followed.target, quickFolder(t));
  t.like(restored.skipped, [{ kind: 'continuous' }]);
  t.deepEqual(await followed.read(restored.path), { green: 1 });
});
