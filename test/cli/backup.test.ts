/** Tests `ringlet backup` on closed and running clusters, and the retention of old backups. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { backup } from '../../lib/cli/backup.ts';
import { exportDirectory } from '../../lib/cli/export.ts';
import { Cluster } from '../../lib/index.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { parseReplication } from '../../lib/terminal/options.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { lockDirectory } from '../../workers/storage/directory/directory-lock.ts';
import { runBriefly } from '../helpers/command/command.ts';
import { FollowedCluster } from '../helpers/follow/followed-cluster.ts';
import { archivedItems, unpackCluster } from '../helpers/migration/archived-cluster.ts';
import { snapshotOf } from '../helpers/store/data-folder.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const lines: string[] = [];
const say = (line = '') => void lines.push(line);
const session = {
  output: { ...createOutput(false), say, remark: say },
  signal: new AbortController().signal,
};

async function teasIn(dataDir: string) {
  await using cluster = await Cluster.open({ dataDir, threads: 1 });
  const found: [unknown, unknown][] = [];
  for await (const entry of cluster.map('teas').entries()) found.push(entry);
  return Object.fromEntries(found);
}

test('backup works on a running or closed cluster, and --keep deletes the oldest backups', async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  const cluster = await Cluster.open({ dataDir, nodes: 3, threads: 1, durability: 'normal' });
  const teas = cluster.map<number>('teas');
  await teas.set('green', 2);
  const old = ['2020-01-01T00-00-00Z', '2020-01-02T00-00-00Z', 'notes'];
  for (const name of old) {
    fs.mkdirSync(path.join(target, name), { recursive: true });
    fs.copyFileSync(path.join(dataDir, 'cluster.json'), path.join(target, name, 'cluster.json'));
  }
  t.is(await backup(dataDir, target, { keep: 2 }, session), ExitStatus.Ok);
  const names = fs.readdirSync(target).sort();
  t.deepEqual([names.length, names[0], names[2]], [3, old[1], 'notes']);
  t.true(lines.includes(`Deleted old backups: ${old[0]}`));
  await teas.set('black', 4);
  await cluster.close();

  const copy = path.join(parent, 'copy');
  t.is(await backup(dataDir, copy, {}, session), ExitStatus.Ok);
  t.deepEqual(await teasIn(copy), { green: 2, black: 4 });
  t.deepEqual(await teasIn(path.join(target, names[1]!)), { green: 2 });

  // An interrupted backup is neither counted nor recommended.
  fs.mkdirSync(path.join(target, '2999-01-01T00-00-00Z'));
  await t.throwsAsync(backup(target, copy, {}, session), {
    message: new RegExp(`holds 2 backups and is not .* The latest is ".*${names[1]}"\\.$`),
  });
  await t.throwsAsync(backup(parent, copy, {}, session), {
    message: /is not a Ringlet data directory/,
  });
  await t.throwsAsync(backup(dataDir, copy, { keep: 2 }, session), {
    message: /is a data directory/,
  });
  await t.throwsAsync(backup(dataDir, copy, {}, session), { code: 'RINGLET_DATADIR' });
});

test("--keep never deletes the source or another cluster's backups, and warns about the latter", async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  const lost = path.join(target, '2020-01-01T00-00-00Z');
  for (const one of [lost, dataDir]) await (await Cluster.open({ dataDir: one, nodes: 1 })).close();
  t.is(await backup(dataDir, target, { keep: 1 }, session), ExitStatus.Ok);
  t.true(lines.some((line) => /1 backup of another .* is 2020-01-01T00-00-00Z/.test(line)));
  await backup(lost, target, { keep: 1 }, session);
  t.is(fs.readdirSync(target).length, 3);
});

test('a new volume with system entries can hold a cluster, a backup and a restore', async (t) => {
  const volumes = [quickFolder(t), quickFolder(t), quickFolder(t)] as const;
  const directories = ['lost+found', '.fseventsd', 'System Volume Information', '$RECYCLE.BIN'];
  const files = ['.DS_Store', 'Thumbs.db'];
  for (const volume of volumes) {
    for (const name of directories) fs.mkdirSync(path.join(volume, name));
    for (const name of files) fs.writeFileSync(path.join(volume, name), '');
  }
  {
    await using cluster = await Cluster.open({ dataDir: volumes[0], nodes: 1, threads: 0 });
    await cluster.map('teas').set('green', 2);
    await cluster.backup(volumes[1]);
  }
  t.is(await backup(volumes[1], volumes[2], {}, session), ExitStatus.Ok);
  t.deepEqual(await teasIn(volumes[2]), { green: 2 });
  t.true([...directories, ...files].every((name) => fs.existsSync(path.join(volumes[2], name))));
});

test("the temporary copy of older data is created in the backup's target directory [slow]", async (t) => {
  const [dataDir, target] = [unpackCluster(quickFolder(t), 6), quickFolder(t)];
  let names: string[] = [];
  const remark = (line: string) => {
    if (line.includes('temporary copy')) names = fs.readdirSync(target);
  };
  await backup(dataDir, target, { keep: 1 }, { ...session, output: { ...session.output, remark } });
  t.regex(names.join(), /^ringlet-\w{6}$/);
  t.is(fs.readdirSync(target).length, 1);
});

test('a backup inside its own data directory causes a warning', async (t) => {
  const dataDir = path.join(quickFolder(t), 'data');
  await (await Cluster.open({ dataDir, nodes: 1, threads: 0 })).close();
  const remarks: string[] = [];
  const output = { ...session.output, remark: (line: string) => void remarks.push(line) };
  await backup(dataDir, `${dataDir}-beside`, {}, { ...session, output });
  t.deepEqual(remarks, []);
  await backup(dataDir, path.join(dataDir, 'inside'), {}, { ...session, output });
  t.regex(remarks.join(), /^Warning: The backup is inside the data directory/);
});

test('a backup that is missing a node exits with 1, and retention keeps the last complete backup', async (t) => {
  const [parent, target] = [quickFolder(t), quickFolder(t)];
  const nodes = [...'abc'].map((id) => ({ id, folder: path.join(parent, id) }));
  await (await Cluster.open({ nodes, threads: 0 })).close();
  const run = () => backup(nodes[0]!.folder, target, { keep: 1 }, session);
  t.is(await run(), ExitStatus.Ok);
  const [complete] = fs.readdirSync(target);
  fs.rmSync(nodes[2]!.folder, { recursive: true });
  t.deepEqual([await run(), await run()], [ExitStatus.Failed, ExitStatus.Failed]);
  t.is(fs.readdirSync(target).length, 2);
  t.true(fs.existsSync(path.join(target, complete!, 'c.db')));
});

test('an export that may miss the keys of a node that is down exits with 1', async (t) => {
  const parent = quickFolder(t);
  const nodes = [...'abc'].map((id) => ({ id, folder: path.join(parent, id) }));
  await (await Cluster.open({ nodes, threads: 0 })).close();
  const given = { bucket: [], replication: parseReplication('3,2,2') };
  const run = (name: string) =>
    exportDirectory(nodes[0]!.folder, path.join(parent, name), given, session);
  t.is(await run('complete.jsonl'), ExitStatus.Ok);
  fs.rmSync(nodes[2]!.folder, { recursive: true });
  t.is(await run('partial.jsonl'), ExitStatus.Failed);
});

test('restoring a backup does not exempt it from retention', async (t) => {
  const [target, restored] = [quickFolder(t), quickFolder(t)];
  await using cluster = await Cluster.open({ dataDir: quickFolder(t), nodes: 3, threads: 0 });
  await cluster.map('teas').set('green', 2);
  const first = await cluster.backup(target, { keep: 1 });
  t.is(await backup(first.path, restored, {}, session), ExitStatus.Ok);
  t.deepEqual(await teasIn(restored), { green: 2 });
  t.deepEqual((await cluster.backup(target, { keep: 1 })).removed, [path.basename(first.path)]);
});

test.serial('no cluster is created in a directory that holds backups', async (t) => {
  const [dataDir, target, other] = [quickFolder(t), quickFolder(t), quickFolder(t)];
  await (await Cluster.open({ dataDir, nodes: 1, threads: 0 })).close();
  await backup(dataDir, target, { keep: 3 }, session);
  const names = fs.readdirSync(target);
  const message = new RegExp(`holds 1 backup and .* The latest is ".*${names[0]}"`);
  for (const options of [
    { dataDir: target },
    { dataDir: target, shared: true },
    { dataDir: other, nodes: [{ id: 'a', folder: target }] },
  ]) {
    const open = async () => (await Cluster.open({ ...options, threads: 0 })).close();
    await t.throwsAsync(open, { code: 'RINGLET_DATADIR', message });
  }
  t.regex((await runBriefly(['start', '--background', '--data', target])).stderr, message);
  t.deepEqual([fs.readdirSync(target), fs.readdirSync(other)], [names, []]);

  // An existing cluster still opens if backups are stored inside its directory.
  fs.cpSync(target, dataDir, { recursive: true });
  t.deepEqual(await teasIn(dataDir), {});
  fs.rmSync(path.join(dataDir, 'cluster.json'));
  await t.throwsAsync(teasIn(dataDir), { code: 'RINGLET_STORE_CORRUPT' });
});

test.serial('no cluster is created in the target of a continuous backup', async (t) => {
  const followed = new FollowedCluster(t, { threads: 0, requestTimeoutMs: 60_000 });
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  await t.throwsAsync(teasIn(followed.target), { code: 'RINGLET_DATADIR_LOCKED' });
  follower.close();
  await t.throwsAsync(teasIn(followed.target), {
    message: /is the target of a continuous backup.*latest"/,
  });
});

test.serial('the message of a backup names its source and its target', async (t) => {
  await using cluster = await Cluster.open({ dataDir: quickFolder(t), nodes: 1, threads: 0 });
  const { path: source } = await cluster.backup(quickFolder(t), { keep: 1 });
  const restored = fs.realpathSync(quickFolder(t));
  await backup(source, restored, {}, session);
  t.true(lines.at(-1)!.startsWith(`Backed up ${source} to ${restored} (`));
});

const backUp = (source: string, target: string) => backup(source, target, {}, session);

test.serial('backup and export do not migrate the data of an earlier release [slow]', async (t) => {
  const [source, target] = [unpackCluster(quickFolder(t), 6), quickFolder(t)];
  const before = snapshotOf(source);
  t.is(await backUp(source, target), ExitStatus.Ok);
  const file = path.join(quickFolder(t), 'all.jsonl');
  t.is(await exportDirectory(source, file, { bucket: [] }, session), ExitStatus.Ok);
  t.deepEqual(snapshotOf(source), before);
  t.deepEqual(await teasIn(target), archivedItems());

  const lock = lockDirectory(fs.realpathSync(source));
  t.is(await backUp(source, quickFolder(t)).finally(() => lock.close()), ExitStatus.Ok);
});

test.serial('a backup of a continuous backup is a consistent snapshot [slow]', async (t) => {
  const followed = new FollowedCluster(t, { threads: 0, requestTimeoutMs: 60_000 });
  await followed.write({ green: 1 });
  const follower = await followed.follow();
  const staging = fs.realpathSync(followed.latest);
  await followed.write({ green: 2 });
  await follower.pass();
  const target = quickFolder(t);
  t.is(await backUp(followed.latest, target), ExitStatus.Ok);
  t.deepEqual(await teasIn(target), { green: 2 });
  // The other copy is not a snapshot while a pass is updating it.
  await t.throwsAsync(backUp(staging, quickFolder(t)), { message: /staging copy/ });
});
