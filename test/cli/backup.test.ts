/** `ringlet backup`: folders at rest and in use, and old copies that go. */
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { backup } from '../../lib/cli/backup.ts';
import { ExitStatus } from '../../lib/cli/terminal/exit.ts';
import { createOutput } from '../../lib/cli/terminal/output.ts';
import { Cluster } from '../../lib/index.ts';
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

test('a folder is copied at rest and in use, and the latest copies are kept', async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  const cluster = await Cluster.open({ dataDir, nodes: 3, threads: 1, durability: 'normal' });
  const teas = cluster.map<number>('teas');
  await teas.set('green', 2);
  const old = ['2020-01-01T00-00-00Z', '2020-01-02T00-00-00Z', 'notes'];
  for (const name of old) {
    fs.mkdirSync(path.join(target, name), { recursive: true });
    fs.writeFileSync(path.join(target, name, 'cluster.json'), '');
  }
  t.is(await backup(dataDir, target, { keep: 2 }, session), ExitStatus.Ok);
  const names = fs.readdirSync(target).sort();
  t.deepEqual([names.length, names[0], names[2]], [3, old[1], 'notes']);
  t.true(lines.includes(`Deleted old backups: ${old[0]}`));
  t.true(lines.some((line) => line.startsWith('The data directory is in use')));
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

test('the new backup stays, whatever the clock says, and those that were broken off do not count', async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  const cluster = await Cluster.open({ dataDir, nodes: 1, threads: 1, durability: 'normal' });
  await cluster.close();
  const late = `${new Date(Date.now() - 3_600_000).toISOString().slice(0, 13)}-00-00Z`;
  const whole = ['2020-01-02T00-00-00Z', '2999-01-01T00-00-00Z'];
  for (const name of ['2020-01-01T00-00-00Z', late, ...whole]) {
    fs.mkdirSync(path.join(target, name), { recursive: true });
  }
  for (const name of whole) fs.writeFileSync(path.join(target, name, 'cluster.json'), '');
  await backup(dataDir, target, { keep: 2 }, session);
  const names = fs.readdirSync(target);
  t.deepEqual([names.length, names[0], names[1]], [3, whole[0], late]);
});

test('a folder in use is first copied to the disk that gets the backup [slow]', async (t) => {
  const parent = quickFolder(t);
  const [dataDir, target] = [path.join(parent, 'data'), path.join(parent, 'backups')];
  await using _cluster = await Cluster.open({ dataDir, nodes: 1, threads: 1 });
  let names: string[] = [];
  const remark = () => {
    names = fs.readdirSync(target);
  };
  await backup(dataDir, target, { keep: 1 }, { ...session, output: { ...session.output, remark } });
  t.regex(names.join(), /^ringlet-\w{6}$/);
  t.is(fs.readdirSync(target).length, 1);
});
