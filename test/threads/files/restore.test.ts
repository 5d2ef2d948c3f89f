/** `Cluster.restore` chooses an intact backup, and replaces a data directory without losing its data. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../../lib/index.ts';
import { acceptLosses } from '../../../workers/storage/directory/accept-losses.ts';
import { timeOfName } from '../../../workers/storage/directory/backup-target.ts';
import { findCluster } from '../../../workers/storage/directory/cluster-file.ts';
import { beforeFileSteps } from '../../helpers/restore/file-steps.ts';
import { openVersioned, readVersion, writeVersion } from '../../helpers/restore/versioned-data.ts';
import test from '../../helpers/runner/serial.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

/** Creates a cluster with the version `old`, and a scheduled backup of each given version. */
async function setUp(t: ExecutionContext, versions = ['saved'], hasDisks = false) {
  const parent = fs.realpathSync(quickFolder(t));
  const at = (...names: string[]) => path.join(parent, ...names);
  const [dataDir, source] = [at('disks', 'a'), at('backups')];
  const nodes = ['a', 'b', 'c'].map((id) => ({ id, rack: id, folder: at('disks', id) }));
  const options: ClusterOptions = hasDisks ? { nodes } : {};
  await using cluster = await openVersioned(dataDir, options);
  const backups: string[] = [];
  for (const version of versions) {
    await writeVersion(cluster, version);
    backups.push((await cluster.backup(source, { keep: 9 })).path);
  }
  await writeVersion(cluster, 'old');
  return { at, dataDir, source, backups, options };
}

function corrupt(backup: string): void {
  const file = path.join(backup, 'b.db');
  const bytes = fs.readFileSync(file);
  fs.writeFileSync(file, bytes.fill(7, bytes.length / 2));
}

test('a restore keeps unrelated files and the previous data, and can be undone', async (t) => {
  const { dataDir, source } = await setUp(t);
  fs.writeFileSync(path.join(dataDir, 'app.db'), 'unrelated');
  const { ino } = fs.statSync(dataDir);
  const { previousPath, warnings } = await Cluster.restore(source, dataDir);
  t.deepEqual(warnings, []);
  t.is(await readVersion(dataDir), 'saved');
  t.is(fs.readFileSync(path.join(dataDir, 'app.db'), 'utf8'), 'unrelated');
  t.is(fs.statSync(dataDir).ino, ino);
  t.like(await Cluster.listBackups(source), [{ isModified: false, problem: null }]);
  await Cluster.restore(previousPath!, dataDir);
  t.is(await readVersion(dataDir), 'old');
});

test('the newest intact backup is chosen, or the last one before a time [slow]', async (t) => {
  const { dataDir, source, backups } = await setUp(t, ['1', '2', '3', '4', '5']);
  corrupt(backups[4]!);
  await readVersion(backups[3]!);
  fs.rmSync(path.join(backups[2]!, 'c.db'));
  const { skipped, backup } = await Cluster.restore(source, dataDir);
  t.regex(skipped.map(({ problem }) => problem).join(), /node b.*has opened.*c\.db is missing/);
  t.is(await readVersion(dataDir), '2');
  t.like(await Cluster.restore(source, dataDir, { at: backup.time }), { backup });
  await Cluster.restore(source, dataDir, { at: new Date(backup.time.getTime() - 1) });
  t.is(await readVersion(dataDir), '1');
  await t.throwsAsync(Cluster.restore(source, dataDir, { at: new Date(0) }), {
    message: /no backup from 1970.*oldest backup is from 2/,
  });
});

test('a failed restore leaves the old data, or a directory that does not open', async (t) => {
  const { at, dataDir, source, backups } = await setUp(t);
  const names = fs.readdirSync(dataDir);
  const controller = new AbortController();
  const options = { signal: controller.signal, onProgress: () => controller.abort() };
  await t.throwsAsync(Cluster.restore(source, at('new'), options), { code: 'RINGLET_ABORTED' });
  t.is(await readVersion(at('new')), 'unfinished');
  t.is(await readVersion(at('new'), { create: false }), 'unfinished');
  t.is(await readVersion(at('new'), { shared: true }), 'unfinished');
  corrupt(backups[0]!);
  await t.throwsAsync(Cluster.restore(source, dataDir), { code: 'RINGLET_STORE_CORRUPT' });
  t.deepEqual(fs.readdirSync(dataDir), names);
  t.is(await readVersion(dataDir), 'old');
});

test('a future time is accepted if the backups show that the clock was set back', async (t) => {
  const { dataDir, source, backups } = await setUp(t, ['1', '2']);
  const rename = (backup: string, year: string) =>
    fs.renameSync(backup, path.join(source, path.basename(backup).replace(/^\d{4}/, year)));
  rename(backups[0]!, '2900');
  rename(backups[1]!, '2904');
  await Cluster.restore(source, dataDir, { at: new Date('2902-01-01') });
  t.is(await readVersion(dataDir), '1');
});

test('directories in use, swapped arguments and invalid times are rejected', async (t) => {
  const { at, dataDir, source } = await setUp(t);
  await t.throwsAsync(Cluster.restore(dataDir, source), { message: /holds 1 backup/ });
  await t.throwsAsync(Cluster.restore(dataDir, dataDir), { message: /both the source/ });
  await t.throwsAsync(Cluster.restore(source, dataDir, { at: new Date('?') }), {
    code: 'RINGLET_OPTION_INVALID',
  });
  const tomorrow = new Date(Date.now() + 86_400_000);
  await t.throwsAsync(Cluster.restore(source, dataDir, { at: tomorrow }), {
    code: 'RINGLET_OPTION_INVALID',
    message: /in the future/,
  });
  await using _cluster = await openVersioned(dataDir);
  await t.throwsAsync(Cluster.restore(source, dataDir), { code: 'RINGLET_DATADIR_LOCKED' });
  await t.throwsAsync(Cluster.restore(dataDir, at('new')), { code: 'RINGLET_DATADIR_LOCKED' });
});

test('swapped arguments do not replace a single backup', async (t) => {
  const { at, dataDir, backups } = await setUp(t);
  fs.cpSync(backups[0]!, at('monday'), { recursive: true });
  for (const backup of [backups[0]!, at('monday')])
    await t.throwsAsync(Cluster.restore(dataDir, backup), { message: /it is a backup/ });
  t.is(await readVersion(at('monday')), 'saved');
});

test('a backup that only started at the given time is too late', async (t) => {
  const { dataDir, source, backups } = await setUp(t);
  const at = new Date(timeOfName(path.basename(backups[0]!)));
  await t.throwsAsync(Cluster.restore(source, dataDir, { at }), { message: /no backup from/ });
});

test('the error for an unreadable store names the backup', async (t) => {
  const { dataDir, backups } = await setUp(t);
  const file = path.join(backups[0]!, 'a.db');
  fs.writeFileSync(file, fs.readFileSync(file).fill(7, 200));
  const { message } = await t.throwsAsync(Cluster.restore(backups[0]!, dataDir), {
    code: 'RINGLET_STORE_CORRUPT',
  });
  t.true(message.includes(path.basename(backups[0]!)) && !message.includes('staging'), message);
});

test('a backup without one node is restored with a warning', async (t) => {
  const { at, dataDir } = await setUp(t, []);
  await using cluster = await openVersioned(dataDir);
  await cluster.repair();
  await cluster.node('b').wipe();
  await cluster.backup(at('partial'));
  t.regex(
    (await Cluster.restore(at('partial'), at('new'))).warnings.join(),
    /lacks these nodes.*: b/,
  );
  t.is(await readVersion(at('new')), 'old');
});

test('after a restore, no disk opens the old data, and the nodes can move back [slow]', async (t) => {
  const { at, dataDir, source, options } = await setUp(t, ['saved'], true);
  fs.renameSync(at('disks', 'c'), at('unmounted'));
  await Cluster.restore(source, dataDir);
  fs.renameSync(at('unmounted'), at('disks', 'c'));
  await t.throwsAsync(readVersion(dataDir, options), { message: /--folder/ });
  await t.throwsAsync(readVersion(at('disks', 'b')), { message: /has replaced the cluster/ });
  await t.throwsAsync(readVersion(at('disks', 'c')), { message: /out of date/ });
  const moves = new Map([['b', at('disks', 'b')]]);
  await acceptLosses(dataDir, { cluster: findCluster(dataDir)!, lost: [], foreign: [], moves });
  t.is(await readVersion(at('disks', 'b')), 'saved');
});

test('a restore over several disks can be repeated after any rename has failed [slow]', async (t) => {
  const { at, dataDir, source, options } = await setUp(t, ['saved'], true);
  fs.renameSync(at('disks'), at('original'));
  const outcomes = new Set<string>();
  for (let step = 0; ; step++) {
    fs.rmSync(at('disks'), { recursive: true, force: true });
    fs.cpSync(at('original'), at('disks'), { recursive: true });
    let count = 0;
    {
      using _fault = beforeFileSteps(['renameSync', 'rmSync'], (call) => {
        if (call === 'renameSync') count++;
        if (count > step) throw Object.assign(new Error('no space'), { code: 'ENOSPC' });
      });
      const outcome = await Cluster.restore(source, dataDir).catch(({ code }) => code);
      if (count <= step) break;
      t.is(outcome, 'RINGLET_DISK_FULL');
    }
    outcomes.add(await readVersion(dataDir, options));
    const { previousPath } = await Cluster.restore(source, dataDir);
    t.is(await readVersion(dataDir), 'saved');
    t.deepEqual((await Cluster.restore(previousPath!, dataDir)).warnings, []);
    t.is(await readVersion(dataDir), 'old');
  }
  t.deepEqual([...outcomes], ['old', 'unfinished']);
});

test("a rejected restore keeps SQLite's locks on the stores that this process has open [slow]", async (t) => {
  const { at, dataDir, source } = await setUp(t);
  await Cluster.restore(source, dataDir);
  await using _cluster = await openVersioned(dataDir);
  await t.throwsAsync(Cluster.restore(source, dataDir), { code: 'RINGLET_DATADIR_LOCKED' });
  await t.throwsAsync(Cluster.restore(dataDir, at('new')), { code: 'RINGLET_DATADIR_LOCKED' });
  await Cluster.listBackups(dataDir);
  const reader =
    "new (require('node:sqlite').DatabaseSync)(process.argv[1]).exec('SELECT * FROM meta')";
  const { stderr } = spawnSync(process.execPath, ['-e', reader, path.join(dataDir, 'a.db')]);
  t.regex(String(stderr), /database is locked/);
});
