/** A continuous backup resumes in the same target after its source was restored, and loses nothing. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { backup } from '../../../lib/cli/backup.ts';
import { createOutput } from '../../../lib/terminal/output.ts';
import { lockBackupCopy } from '../../../workers/storage/backup/follow/backup-copy.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { snapshotOf } from '../../helpers/store/data-folder.ts';

const { signal } = new AbortController();
const terminal = { output: { ...createOutput(false), say() {}, remark() {} }, signal };

const methods = {
  'ringlet backup': (from: string, to: string) => backup(from, to, {}, terminal),
  'a file copy': (from: string, to: string) =>
    fs.promises.cp(fs.realpathSync(from), to, { recursive: true }),
};

/** Starts a backup whose restore point has `green`, and whose latest copy also has `black`. */
async function prepare(followed: FollowedCluster) {
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  const point = path.join(followed.target, '2020-01-01T00-00-00Z');
  await follower.saveSnapshot(point, signal);
  await followed.write({ black: 2 });
  await follower.pass();
  fs.rmSync(followed.dataDir, { recursive: true });
  return { follower, point };
}

/** Reads the backups that were saved before restores. */
async function readPreserved(followed: FollowedCluster): Promise<unknown[]> {
  const names = fs.readdirSync(followed.target).filter((name) => /^before-restore-/.test(name));
  const contents: unknown[] = [];
  for (const name of names.sort())
    contents.push(await followed.read(path.join(followed.target, name)));
  return contents;
}

for (const [method, restore] of Object.entries(methods)) {
  test.serial(`the backup resumes after a restore point was restored with ${method}`, async (t) => {
    const followed = new FollowedCluster(t);
    const { follower, point } = await prepare(followed);
    follower.close();
    await restore(point, followed.dataDir);
    const before = snapshotOf(point);
    await followed.write({ white: 3 });
    const resumed = await followed.follow();
    t.deepEqual(await followed.read(), { green: 1, white: 3 });
    await followed.write({ red: 4 });
    await resumed.pass();
    t.deepEqual(await followed.read(), { green: 1, white: 3, red: 4 });
    t.deepEqual(await readPreserved(followed), [{ green: 1, black: 2 }]);
    t.deepEqual(snapshotOf(point), before);

    // A later loss is not mistaken for another restore.
    await using cluster = await followed.open();
    for (const id of cluster.nodeIds) await cluster.node(id).kill();
    for (const id of cluster.nodeIds) await cluster.node(id).wipe();
    for (const id of cluster.nodeIds) await cluster.node(id).restart();
    await t.throwsAsync(resumed.pass(), { message: /has lost data/ });
  });

  test.serial(`the backup keeps running while latest is restored with ${method}`, async (t) => {
    const followed = new FollowedCluster(t);
    const { follower } = await prepare(followed);
    await t.throwsAsync(follower.pass(), { code: 'RINGLET_DATADIR' });
    await restore(followed.latest, followed.dataDir);
    await follower.pass();
    await follower.pass();
    await followed.write({ white: 3 });
    await follower.pass();
    await follower.pass();
    t.deepEqual(await followed.read(), { green: 1, black: 2, white: 3 });
  });
}

test.serial(
  'after a restore, a continuous backup resumes even if its first pass was interrupted',
  async (t) => {
    const followed = new FollowedCluster(t);
    const { follower, point } = await prepare(followed);
    await methods['a file copy'](point, followed.dataDir);
    // The lock keeps the pass from switching the link after it has written its note.
    const lock = await lockBackupCopy(fs.realpathSync(followed.latest));
    t.is((await follower.pass()).status, 'waiting');
    lock!.close();
    follower.close();
    await followed.follow();
    t.deepEqual(await followed.read(), { green: 1 });
    t.deepEqual((await readPreserved(followed))[0], { green: 1, black: 2 });
  },
);

test.serial(
  'after a restore, the previous backup is preserved even if the `latest` link is missing',
  async (t) => {
    const followed = new FollowedCluster(t);
    const { follower, point } = await prepare(followed);
    follower.close();
    fs.unlinkSync(followed.latest);
    await methods['a file copy'](point, followed.dataDir);
    await followed.follow();
    t.deepEqual(await followed.read(), { green: 1 });
    t.deepEqual(await readPreserved(followed), [{ green: 1, black: 2 }]);
  },
);

test.serial(
  'the backup continues if the restored data is opened only after it has resumed',
  async (t) => {
    const followed = new FollowedCluster(t, { limits: { bufferCountMax: 16 } });
    const { follower, point } = await prepare(followed);
    await methods['a file copy'](point, followed.dataDir);
    await follower.pass();
    await follower.pass();
    // The stores take new incarnations and flush their buffers before the follower sees them again.
    const many = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`${index}`, index]));
    await followed.write(many);
    await follower.pass();
    t.deepEqual(await followed.read(), { green: 1, ...many });
  },
);
