/**
 * A continuous backup never destroys data, even if its source is lost or one of its copies is in
 * use.
 */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { snapshotOf } from '../../helpers/store/data-folder.ts';
import { fillDisk, mountSmallDisk, removeSmallDisk } from '../../helpers/store/small-disk.ts';

const ended = (message: RegExp) => ({ name: 'FatalBackupError', message });

test.serial(
  'a continuous backup stops writing to a copy that an application has opened',
  async (t) => {
    const followed = new FollowedCluster(t);
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    await followed.write({ own: 7 }, followed.latest);
    await followed.write({ black: 2 });
    await t.throwsAsync(follower.pass(), ended(/this backup has been opened as a cluster/));
    follower.close();
    await t.throwsAsync(followed.follow(), ended(/this backup has been opened as a cluster/));
    t.deepEqual(await followed.read(), { green: 1, own: 7 });
  },
);

test.serial(
  'a continuous backup points `latest` back to a copy that was opened while the link was being switched',
  async (t) => {
    const followed = new FollowedCluster(t);
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    const found = fs.realpathSync(followed.latest);
    await followed.write({ black: 2 });
    await follower.pass();
    await followed.write({ own: 7 }, found);
    await t.throwsAsync(follower.pass(), ended(/this backup has been opened as a cluster/));
    t.deepEqual(await followed.read(), { green: 1, own: 7 });
  },
);

test.serial(
  'the backup is kept if the source is missing, rolled back or a different cluster',
  async (t) => {
    const followed = new FollowedCluster(t);
    const { dataDir } = followed;
    const [older, moved] = [`${dataDir}-older`, `${dataDir}-moved`];
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    fs.cpSync(dataDir, older, { recursive: true });
    await followed.write({ black: 2 });
    await follower.pass();
    const shown = fs.realpathSync(followed.latest);
    const before = snapshotOf(shown);

    fs.renameSync(dataDir, moved);
    await t.throwsAsync(follower.pass(), {
      code: 'RINGLET_DATADIR',
      message: /data": the directory does not contain a cluster/,
    });
    t.false(fs.existsSync(dataDir));

    fs.renameSync(older, dataDir);
    await t.throwsAsync(
      follower.pass(),
      ended(/has lost data that the backup still has \(nodes: a, b, c\)/),
    );

    fs.rmSync(dataDir, { recursive: true });
    await followed.write({});
    await t.throwsAsync(follower.pass(), ended(/now contains a different cluster/));
    follower.close();
    await t.throwsAsync(followed.follow(), ended(/a backup of another cluster/));
    t.is(fs.realpathSync(followed.latest), shown);
    // Many tools omit the link when they copy a target.
    fs.unlinkSync(followed.latest);
    await t.throwsAsync(followed.follow(), ended(/a backup of another cluster/));
    t.deepEqual(snapshotOf(shown), before);
  },
);

test.serial(
  'stores that restarted empty do not replace the backup, however many commits they have',
  async (t) => {
    const followed = new FollowedCluster(t);
    await using cluster = await followed.open();
    await cluster.map('teas').set('green', 1);
    const follower = await followed.follow();
    for (const id of cluster.nodeIds) await cluster.node(id).kill();
    for (const id of cluster.nodeIds) await cluster.node(id).wipe();
    for (const id of cluster.nodeIds) await cluster.node(id).restart();
    for (let count = 0; count < 50; count++) await cluster.map('teas').set('black', count);
    await t.throwsAsync(follower.pass(), ended(/has lost data that the backup still has/));
    t.deepEqual(await followed.read(), { green: 1 });
  },
);

test.serial(
  'targets that could lose data are rejected, and a target that has disappeared is not recreated',
  async (t) => {
    const followed = new FollowedCluster(t);
    const { dataDir, target, parent } = followed;
    const other = path.join(parent, 'other');
    await followed.write({ green: 1 });
    await followed.write({}, other);
    await t.throwsAsync(followed.follow(other), { message: /other": it is a data directory/ });
    await t.throwsAsync(followed.follow(path.join(dataDir, 'in')), {
      message: /in": it is inside the data directory/,
    });
    await t.throwsAsync(followed.follow(parent), { message: /it contains the data directory/ });
    t.false(fs.existsSync(path.join(dataDir, 'in')));

    const follower = await followed.follow();
    await t.throwsAsync(followed.follow(), {
      message: /copy": another backup process is writing to it/,
    });
    fs.renameSync(target, `${target}-moved`);
    await t.throwsAsync(follower.pass(), ended(/copy": the target directory was deleted/));
    follower.close();
    await t.throwsAsync(followed.follow(), {
      message: /the backup that was here before is missing\. Mount its disk/,
    });
    t.false(fs.existsSync(target));
    // The target is not a data directory, and opening it must not create an empty cluster.
    await t.throwsAsync(Cluster.open({ dataDir: `${target}-moved`, threads: 0 }), {
      code: 'RINGLET_STORE_CORRUPT',
    });
  },
);

const disk = mountSmallDisk('8m');
test.after.always(() => {
  if (disk !== null) removeSmallDisk(disk);
});

const mountTest = needing('the right to mount', disk !== null, test.serial);

mountTest(
  'a continuous backup stays intact on a full disk, and resumes when space is available',
  async (t) => {
    const followed = new FollowedCluster(t);
    await using cluster = await followed.open();
    await cluster.map('teas').set('green', 1);
    const follower = await followed.follow(path.join(disk!, 'copy'));
    const { latestPath } = follower.paths;
    fillDisk(disk!);
    // The first node gets a part of its rows.
    fs.truncateSync(path.join(disk!, 'fill'), fs.statSync(path.join(disk!, 'fill')).size - 20_000);
    const long = 'x'.repeat(100_000);
    await cluster.map('teas').set('long', long);
    await t.throwsAsync(follower.pass(), { code: 'RINGLET_DISK_FULL', message: /copy": no space/ });
    t.deepEqual(await followed.read(latestPath), { green: 1 });
    fs.rmSync(path.join(disk!, 'fill'));
    await follower.pass();
    t.deepEqual(await followed.read(latestPath), { green: 1, long });
  },
);
