/** Retention deletes only old backups that provably belong to the same cluster. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import {
  deleteOldBackups,
  newTimedName,
  timedName,
} from '../../../workers/storage/backup/writer/backup-retention.ts';
import { timedNames } from '../../../workers/storage/directory/backup-target.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const OWN = '{"clusterId":"own"}';
const OTHER = '{"clusterId":"other"}';

/** Creates a timestamped directory with one file, and returns its path. */
function addBackup(target: string, timeMs: number, text: string, file = 'cluster.json'): string {
  const backup = path.join(target, timedName(timeMs));
  fs.mkdirSync(backup);
  fs.writeFileSync(path.join(backup, file), text);
  return backup;
}

test('retention neither deletes nor counts backups of another or an unknown cluster', async (t) => {
  const target = quickFolder(t);
  const texts = [OWN, OWN, OTHER, '', '{}', OWN];
  const backups = texts.map((text, at) => addBackup(target, 1000 * at, text));
  const names = backups.map((backup) => path.basename(backup));
  const expected = { removed: [names[0]], foreign: names.slice(2, 5), modified: [], error: null };
  t.deepEqual(await deleteOldBackups(backups[5]!, 2), expected);
  t.deepEqual(timedNames(target), names.slice(1));
  // Two unknown IDs do not prove that the clusters are the same.
  t.like(await deleteOldBackups(backups[4]!, 1), { removed: [] });
  t.deepEqual(timedNames(target), names.slice(1));
});

test('retention deletes an incomplete backup after a day, and only if it belongs to this cluster', async (t) => {
  const target = quickFolder(t);
  addBackup(target, 0, OWN, '_unfinished.db');
  addBackup(target, 1000, OTHER, '_unfinished.db');
  addBackup(target, 2000, 'a store whose cluster.json is lost', 'a.db');
  addBackup(target, 3000, OWN);
  addBackup(target, Date.now() - 3_600_000, OWN, '_unfinished.db');
  const { removed } = await deleteOldBackups(addBackup(target, Date.now(), OWN), 2);
  t.deepEqual(removed, [timedName(0)]);
});

test('after the clock was set back, backups from the future count as the oldest', async (t) => {
  const target = quickFolder(t);
  const futureMs = Date.now() + 3_600_000;
  const backups = [1000, 2000, futureMs].map((timeMs) => addBackup(target, timeMs, OWN));
  t.deepEqual((await deleteOldBackups(backups[1]!, 2)).removed, [timedName(futureMs)]);
});

test('a slow backup does not delete one that started later and finished first', async (t) => {
  const target = quickFolder(t);
  const backups = [1000, 2000, 3000].map((timeMs) => addBackup(target, timeMs, OWN));
  t.deepEqual((await deleteOldBackups(backups[1]!, 2)).removed, [timedName(1000)]);
  t.deepEqual((await deleteOldBackups(backups[1]!, 1)).removed, []);
});

test('retention spares the latest backup that has a node which the newest one lacks', async (t) => {
  const target = quickFolder(t);
  const text = '{"clusterId":"own","members":[{"id":"a"}]}';
  const backups = [0, 1000, 2000].map((timeMs) => addBackup(target, timeMs, text));
  for (const backup of backups.slice(0, 2)) fs.writeFileSync(path.join(backup, 'a.db'), '');
  t.deepEqual((await deleteOldBackups(backups[2]!, 1)).removed, [timedName(0)]);
});

test('a backup behind a symbolic link is not deleted', async (t) => {
  const target = quickFolder(t);
  const moved = addBackup(quickFolder(t), 0, OWN);
  fs.symlinkSync(moved, path.join(target, timedName(0)), 'junction');
  await deleteOldBackups(addBackup(target, 1000, OWN), 1);
  t.deepEqual(fs.readdirSync(moved), ['cluster.json']);
});

test('retention reports a failed deletion with its cause and still deletes the other old backups', async (t) => {
  const target = quickFolder(t);
  const backups = [0, 1000, 2000].map((timeMs) => addBackup(target, timeMs, OWN));
  fs.mkdirSync(path.join(backups[0]!, '_unfinished.db'));
  const { removed, error } = await deleteOldBackups(backups[2]!, 1);
  t.deepEqual(removed, [timedName(1000)]);
  t.regex(error!.message, /is complete, but the old backup "1970.*" could not be deleted: E/);
});

test('backups within one second get distinct names in the right order', (t) => {
  const target = quickFolder(t);
  const names = [5200, 5200, 5200].map((nowMs) => {
    const name = newTimedName(target, nowMs);
    fs.mkdirSync(path.join(target, name));
    return name;
  });
  t.deepEqual(timedNames(target), names);
  t.is(names[0], '1970-01-01T00-00-05Z');
});

test('cluster.backup() with keep deletes old backups, except one that is open', async (t) => {
  const target = quickFolder(t);
  await using cluster = await Cluster.open({ dataDir: quickFolder(t), nodes: 1, threads: 0 });
  await t.throwsAsync(cluster.backup(target, { keep: 0 }), { code: 'RINGLET_OPTION_INVALID' });
  const first = await cluster.backup(target, { keep: 1 });
  await using _restored = await Cluster.open({ dataDir: first.path, threads: 0 });
  const second = await cluster.backup(target, { keep: 1 });
  const markers = new Set<string>();
  const onProgress = ({ copiedBytes, totalBytes }: { copiedBytes: number; totalBytes: number }) => {
    // The last call follows the publication, which removes the marker.
    if (copiedBytes === totalBytes) return;
    const file = path.join(target, timedNames(target).at(-1)!, '_unfinished.db');
    markers.add(JSON.parse(fs.readFileSync(file, 'utf8')).clusterId);
  };
  const third = await cluster.backup(target, { keep: 1, onProgress });
  t.deepEqual([first.removed, second.removed], [[], []]);
  t.deepEqual(third.removed, [path.basename(second.path)]);
  const { clusterId } = JSON.parse(fs.readFileSync(path.join(third.path, 'cluster.json'), 'utf8'));
  t.deepEqual([...markers], [clusterId]);
});

test('retention neither deletes nor counts a backup that was modified or has extra files', async (t) => {
  const target = quickFolder(t);
  await using cluster = await Cluster.open({ dataDir: quickFolder(t), nodes: 1, threads: 0 });
  const backUp = async () => (await cluster.backup(target, { keep: 9 })).path;
  const [browsed, _kept, used, extended] = [
    await backUp(),
    await backUp(),
    await backUp(),
    await backUp(),
  ];
  {
    await using opened = await Cluster.open({ dataDir: used, threads: 0 });
    await opened.map('orders').set('only-here', 1);
  }
  fs.rmSync(path.join(used, 'ringlet.lock'));
  fs.writeFileSync(path.join(extended, 'notes.db'), 'mine');
  fs.writeFileSync(path.join(browsed, '.DS_Store'), '');
  const { removed, modified } = await cluster.backup(target, { keep: 2 });
  t.deepEqual(removed, [path.basename(browsed)]);
  t.deepEqual(modified, [path.basename(used), path.basename(extended)]);
});

test('a backup that is opened while an older one is being deleted is kept', async (t) => {
  const target = quickFolder(t);
  const backups = [0, 1000, 2000].map((timeMs) => addBackup(target, timeMs, OWN));
  const retention = deleteOldBackups(backups[2]!, 1);
  fs.writeFileSync(path.join(backups[1]!, 'ringlet.lock'), '');
  t.like(await retention, { removed: [timedName(0)], modified: [timedName(1000)] });
});

test('retention keeps an old backup that is the source of the new one', async (t) => {
  const target = quickFolder(t);
  const [source, , newest] = [0, 1000, 2000].map((timeMs) => addBackup(target, timeMs, OWN));
  await deleteOldBackups(newest!, 1, source);
  t.deepEqual(timedNames(target), [timedName(0), timedName(2000)]);
});
