/**
 * A continuous backup keeps up with its source through writes, restarts, membership changes and
 * failures.
 */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { inspectNode, surveyDirectory } from '../../../workers/storage/inspect/inspect.ts';
import { FollowedCluster } from '../../helpers/follow/followed-cluster.ts';
import { askUntil } from '../../helpers/runner/ask-until.ts';
import { snapshotOf } from '../../helpers/store/data-folder.ts';
import { planFolders, unmount } from '../../helpers/store/several-folders.ts';

test.serial(
  'a continuous backup stays incremental across buffer flushes, node restarts and reopening the source',
  async (t) => {
    const followed = new FollowedCluster(t, { limits: { bufferCountMax: 16 } });
    await followed.write({ green: 1 });
    const first = await followed.follow();
    const second = await followed.follow(path.join(followed.parent, 'second'));
    t.deepEqual(await followed.read(), { green: 1 });
    const many = Object.fromEntries(Array.from({ length: 100 }, (_, index) => [`${index}`, index]));
    {
      await using cluster = await followed.open();
      for (const [key, value] of Object.entries(many)) await cluster.map('teas').set(key, value);
      await cluster.node('b').restart();
      await cluster.map('teas').delete('green');
      t.is((await first.pass()).status, 'advanced');
      t.deepEqual(await followed.read(), many);
    }
    first.close();
    await followed.write({ black: 2 });
    await followed.write({ white: 3 });
    await followed.follow();
    await second.pass();
    const all = { ...many, black: 2, white: 3 };
    t.deepEqual([await followed.read(), await followed.read(second.paths.latestPath)], [all, all]);
    t.deepEqual(followed.missed, []);
  },
);

test.serial(
  'a continuous backup writes nothing without new commits, even if cluster.json was rewritten',
  async (t) => {
    const followed = new FollowedCluster(t);
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    const file = path.join(followed.dataDir, 'cluster.json');
    fs.writeFileSync(file, JSON.stringify(JSON.parse(fs.readFileSync(file, 'utf8'))));
    const snapshot = () => [follower.paths.copiesPath, followed.dataDir].map(snapshotOf);
    const before = snapshot();
    t.is((await follower.pass()).status, 'unchanged');
    t.deepEqual(snapshot(), before);
  },
);

test.serial('a truncated store file is detected in the backup and in the source', async (t) => {
  const followed = new FollowedCluster(t);
  const text = 'x'.repeat(1700);
  const items = Object.fromEntries(Array.from({ length: 200 }, (_, index) => [index, text]));
  {
    await using cluster = await followed.open();
    await Promise.all(Object.keys(items).map((key) => cluster.map('teas').set(key, text)));
  }
  const follower = await followed.follow();
  const saved = path.join(followed.parent, 'saved');
  t.true(await follower.saveSnapshot(saved, new AbortController().signal));
  t.deepEqual(await followed.read(saved), items);

  await followed.write({ green: 2 });
  await follower.pass();
  t.deepEqual(await followed.read(), { ...items, green: 2 });
  fs.truncateSync(path.join(followed.latest, 'b.db'), 100_000);
  await t.throwsAsync(follower.pass(), { message: /files of the backup are missing/ });

  fs.truncateSync(path.join(followed.dataDir, 'a.db'), 100_000);
  const survey = surveyDirectory(followed.dataDir)!;
  const { problems } = await inspectNode(survey, survey.nodes[0]!, new AbortController().signal);
  t.is(problems.length, 1);
  t.deepEqual(await followed.read(followed.dataDir), { ...items, green: 2 });
});

test.serial(
  'a continuous backup that has missed commits reports the gap and makes a full copy',
  async (t) => {
    const followed = new FollowedCluster(t);
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    const marks = path.join(followed.dataDir, 'marks');
    for (const name of fs.readdirSync(marks)) {
      if (name.startsWith('follower-')) fs.rmSync(path.join(marks, name));
    }
    await followed.write({ black: 2 });
    const shown = fs.realpathSync(followed.latest);
    await follower.pass();
    t.deepEqual(followed.missed, ['a', 'b', 'c']);
    t.deepEqual(
      [await followed.read(shown), await followed.read()],
      [{ green: 1 }, { green: 1, black: 2 }],
    );
  },
);

test.serial('nodes that join or leave the source also join or leave the backup', async (t) => {
  const followed = new FollowedCluster(t);
  await using cluster = await followed.open();
  await cluster.map('teas').set('green', 1);
  const follower = await followed.follow();
  await (await cluster.plan().join('d').leave('a').commit()).done;
  await cluster.map('teas').set('black', 2);
  await askUntil(async () => (await follower.pass()).status === 'advanced');
  const stores = fs.readdirSync(followed.latest).filter((name) => name.endsWith('.db'));
  t.deepEqual(stores.sort(), ['b.db', 'c.db', 'd.db']);
  t.deepEqual(await followed.read(), { green: 1, black: 2 });
});

test.serial(
  'the backup continues without a node whose files are missing, and marks that node as behind',
  async (t) => {
    const followed = new FollowedCluster(t);
    await using cluster = await followed.open();
    await cluster.map('teas').set('green', 1);
    const follower = await followed.follow();
    await cluster.node('b').wipe();
    await cluster.node('b').kill();
    for (const name of ['b.db', 'marks/b.mark'])
      fs.rmSync(path.join(followed.dataDir, name), { force: true });
    await cluster.map('teas').set('black', 2);
    t.like(await follower.pass(), { status: 'waiting' });
    await askUntil(async () => (await follower.pass()).status === 'advanced');
    t.like(followed.events.at(-1), { type: 'absent', node: 'b' });
    t.deepEqual(await followed.read(), { green: 1, black: 2 });
    const survey = surveyDirectory(followed.latest)!;
    const { opening } = await inspectNode(survey, survey.nodes[1]!, new AbortController().signal);
    t.is(opening.status, 'rolled-back');

    await cluster.node('b').restart();
    await askUntil(async () => (await follower.pass()).status === 'advanced');
    t.deepEqual(followed.events.at(-1), { type: 'back', node: 'b' });
  },
);

test.serial(
  'a checkpoint applies a long write-ahead log to the tables of the backup',
  async (t) => {
    const followed = new FollowedCluster(t, { nodes: 1, durability: 'normal' });
    await using cluster = await followed.open();
    const follower = await followed.follow();
    const teas = cluster.map('teas');
    for (let count = 0; count < 17; count++) await teas.set('long', `${count}`.padEnd(4 << 20));
    await teas.set('long', 'short');
    // The first pass publishes a copy with the whole log, and the third publishes a checkpointed copy.
    for (let count = 0; count < 3; count++) await follower.pass();
    t.false(fs.existsSync(path.join(followed.latest, 'a.db-log0')));
    await teas.set('green', 3);
    await follower.pass();
    t.deepEqual(await followed.read(), { green: 3, long: 'short' });
    t.is(followed.events.filter(({ type }) => type === 'copying').length, 2);
  },
);

test.serial(
  'a backup follows a cluster on two disks, even after the specified directory is lost',
  async (t) => {
    const [folder] = planFolders(t, ['b']).folders;
    const followed = new FollowedCluster(t, {
      nodes: [{ id: 'a' }, { id: 'b', folder }, { id: 'c' }],
    });
    await followed.write({ green: 1 });
    const follower = await followed.follow();
    t.deepEqual(await followed.read(), { green: 1 });
    unmount(followed.dataDir);
    await followed.write({ green: 2, black: 3 });
    await askUntil(async () => (await follower.pass()).status === 'advanced');
    t.deepEqual(follower.absentIds, ['a', 'c']);
    t.deepEqual(await followed.read(), { green: 2, black: 3 });
  },
);

test.serial(
  'a source that is rolled back node by node does not roll back the backup',
  async (t) => {
    const followed = new FollowedCluster(t);
    const old = path.join(followed.parent, 'old');
    await followed.write({ green: 1 });
    fs.cpSync(followed.dataDir, old, { recursive: true });
    await followed.write({ green: 2 });
    const follower = await followed.follow();
    const setBack = (id: string) => {
      for (const file of [`${id}.db`, `marks/${id}.mark`]) {
        fs.copyFileSync(path.join(old, file), path.join(followed.dataDir, file));
      }
    };
    setBack('a');
    for (let count = 0; count < 2; count++) await follower.pass();
    setBack('b');
    await t.throwsAsync(follower.pass(), {
      message: /has lost data that the backup still has \(nodes: [ab], [ab]/,
    });
    t.deepEqual(await followed.read(), { green: 2 });
  },
);
