/** Root uses a data directory that belongs to another user. These tests are skipped without root. */
import { spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { openPrivateFile } from '../../../workers/system/sync-files.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { FollowerProcess } from '../../helpers/follow/follower-process.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import { fillFolders, setItems, unhurried } from '../../helpers/store/several-folders.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

const rootTest = needing('root', process.geteuid?.() === 0, test);

const USER_ID = 4321;

function giveToUser(directory: string): string {
  spawnSync('chown', ['-R', `${USER_ID}:${USER_ID}`, directory]);
  return directory;
}

const userDirectory = (t: ExecutionContext) => giveToUser(temporaryFolder(t));

/** The entries that the user could not open if the process were killed now. */
function foreignEntries(directory: string): string[] {
  return fs.readdirSync(directory, { recursive: true, encoding: 'utf8' }).filter((name) => {
    const status = fs.lstatSync(path.join(directory, name), { throwIfNoEntry: false });
    // The next host replaces the socket without opening it.
    if (status === undefined || status.isSocket() || name.endsWith('.new')) return false;
    return status.uid !== USER_ID || status.gid !== USER_ID;
  });
}

rootTest(
  'all files of a cluster and of its backup belong to the owner of the directory',
  async (t) => {
    const [dataDir, backup] = [userDirectory(t), userDirectory(t)];
    {
      await using cluster = await Cluster.open({ dataDir, nodes: 3, shared: true, ...unhurried });
      await setItems(cluster, 1);
      t.deepEqual(foreignEntries(dataDir), []);
      await cluster.backup(backup);
      t.deepEqual(foreignEntries(backup), []);
    }
    t.deepEqual(foreignEntries(dataDir), []);
  },
);

rootTest('the directories that `recover` creates belong to the owner of the cluster', async (t) => {
  const { folders } = await fillFolders(t, ['a', 'b', 'c']);
  const [first = '', second = ''] = folders;
  const root = path.dirname(path.dirname(first));
  fs.rmSync(path.dirname(second), { recursive: true });
  for (const name of fs.readdirSync(root)) giveToUser(path.join(root, name));
  const move = `c=${path.join(root, 'disk4', 'shop')}`;
  t.like(await runCommand(['recover', first, '--yes', '--folder', move]), { status: 0 });
  t.deepEqual(foreignEntries(root), []);
});

rootTest('the files of a continuous backup belong to the owner of its target [slow]', async (t) => {
  const [dataDir, target] = [userDirectory(t), userDirectory(t)];
  await (await Cluster.open({ dataDir, nodes: 1, threads: 0 })).close();
  const follower = new FollowerProcess(dataDir, target, '--keep', '1');
  t.teardown(() => follower.end('SIGKILL'));
  await follower.next('saved');
  t.is(await follower.end('SIGTERM'), 0);
  // The owner of a symbolic link does not affect access.
  t.deepEqual(foreignEntries(target), ['latest']);
});

rootTest('opening a hard-linked file as root does not change its owner', (t) => {
  const original = path.join(temporaryFolder(t), 'original');
  fs.writeFileSync(original, '');
  const link = path.join(userDirectory(t), 'a.db-log0');
  fs.linkSync(original, link);
  fs.closeSync(openPrivateFile(link));
  t.is(fs.statSync(original).uid, 0);
});
