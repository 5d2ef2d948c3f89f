/** `ringlet recover` as a user sees it. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { Cluster } from '../../lib/index.ts';
import { findCluster } from '../../workers/storage/directory/cluster-file.ts';
import { openDataDirectory } from '../../workers/storage/directory/data-directory.ts';
import { runCommand } from '../helpers/command/command.ts';
import { MountedDisk } from '../helpers/disks/mounted-disk.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { snapshotOf } from '../helpers/store/data-folder.ts';
import {
  fillFolders,
  planFolders,
  unmount,
  valuesOf,
  writeRound,
} from '../helpers/store/several-folders.ts';
import { mountSmallDisk, removeSmallDisk } from '../helpers/store/small-disk.ts';
import { temporaryFolder } from '../helpers/store/store-fixture.ts';

async function readAll(dataDir: string): Promise<unknown[]> {
  await using cluster = await Cluster.open({ dataDir });
  const { divergedCount, downCount } = await cluster.verify();
  return [divergedCount + downCount, ...(await valuesOf(cluster))];
}

test.serial(
  'recover changes nothing without --yes, and with it rebuilds the lost nodes from the surviving one',
  async (t) => {
    const dataDir = temporaryFolder(t);
    await writeRound({ dataDir, nodes: 3, replication: { w: 3 } }, 1);
    await readAll(dataDir);
    t.like(await runCommand(['recover', dataDir]), {
      status: 0,
      stdout: 'Nothing is lost, so there is nothing to recover.\n',
    });
    for (const file of ['a.db', 'marks/a.mark', 'cluster.json'])
      fs.rmSync(path.join(dataDir, file));
    fs.truncateSync(path.join(dataDir, 'b.db'), 0);
    const before = snapshotOf(dataDir);
    const asked = await runCommand(['recover', dataDir]);
    t.is(asked.status, 1);
    t.regex(
      asked.stdout,
      /^intact +node c\nlost +node a: .*\nlost +node b: .*\nlost +cluster.json is missing/,
    );
    t.regex(asked.stdout, /^missing +possibly the latest writes/m);
    t.regex(
      asked.stdout,
      /^at risk +an unknown number of keys of every bucket and map, including /m,
    );
    t.regex(asked.stderr, /Nothing was changed\. .* with --yes/);
    t.deepEqual(snapshotOf(dataDir), before);
    const { status, stdout } = await runCommand(['recover', dataDir, '--yes', '--json']);
    t.is(status, 0);
    t.like(JSON.parse(stdout), { left: ['c'], mayMissWrites: true, isRecovered: true });
    t.true(fs.existsSync(path.join(dataDir, 'b.db.corrupt-1')));
    t.deepEqual(await readAll(dataDir), [0, 1]);
  },
);

test.serial(
  "recover reports since when writes may be lost, and quarantines the lost disk's files if it returns [slow]",
  async (t) => {
    const { folders, options } = await fillFolders(t, ['ac', 'b']);
    const [first = '', second = ''] = folders;
    const mountFirst = unmount(first);
    await writeRound(options, 2);
    mountFirst();
    // The first directory gets the newer cluster.json, but none of the data.
    const { folderId } = JSON.parse(fs.readFileSync(`${first}/cluster.json`, 'utf8'));
    const news = JSON.parse(fs.readFileSync(`${second}/cluster.json`, 'utf8'));
    fs.writeFileSync(`${first}/cluster.json`, JSON.stringify({ ...news, folderId }));
    const mountSecond = unmount(second);
    const inspected = (await runCommand(['inspect', first])).stdout;
    t.regex(inspected, /^disk:d2 +".*disk2\/shop": b, missing$/m);
    t.regex(inspected, /"items", 40 items \(80 replicas\)/);
    const { status, stdout } = await runCommand(['recover', first, '--yes']);
    t.is(status, 0);
    t.regex(stdout, /^missing +possibly the writes since \d{4}-\d\d-\d\d [\d:]{8} UTC$/m);
    t.deepEqual(await readAll(second), [0, 1]);

    mountSecond();
    t.like(await runCommand(['recover', first, '--yes']), { status: 0 });
    t.true(fs.existsSync(`${second}/b.db.removed-1`));
    t.deepEqual(await readAll(first), [0, 1]);
  },
);

test.serial(
  'recover --folder moves a node to another disk, and rebuilds a lost node in a new directory [slow]',
  async (t) => {
    const dataDir = temporaryFolder(t);
    const [second = '', third = ''] = planFolders(t, ['b', 'b']).folders;
    await writeRound({ dataDir, nodes: 3, partitions: 8 }, 1);
    t.like(await runCommand(['recover', dataDir, '--yes', '--folder', `b=${second}`]), {
      status: 0,
    });
    t.false(fs.existsSync(path.join(dataDir, 'b.db')));
    unmount(second);
    const { status, stdout } = await runCommand([
      'recover',
      dataDir,
      '--yes',
      '--folder',
      `b=${third}`,
    ]);
    t.is(status, 0);
    t.regex(
      stdout,
      /^missing +only writes after .* UTC that reached none of the remaining directories$/m,
    );
    t.false(fs.existsSync(second));
    fs.rmSync(dataDir, { recursive: true });
    await using cluster = await Cluster.open({ dataDir: third });
    t.deepEqual(await valuesOf(cluster), [1]);
  },
);

test.serial(
  'recover rejects a directory that is in use or has no cluster, and an unknown node [slow]',
  async (t) => {
    const dataDir = temporaryFolder(t);
    const refuses = async (reason: RegExp, ...args: string[]) => {
      const { status, stderr } = await runCommand(['recover', dataDir, ...args]);
      t.is(status, 2);
      t.regex(stderr, reason);
    };
    await refuses(/not a Ringlet data directory/);
    {
      await using _cluster = await Cluster.open({ dataDir, nodes: 1 });
      await refuses(/is in use/);
    }
    await refuses(/expected NODE=PATH, where NODE is one of a/, '--folder', 'x=/nowhere');
  },
);

test.serial(
  'an interrupted move of a node leaves it intact in its original directory',
  async (t) => {
    const dataDir = temporaryFolder(t);
    const [folder = ''] = planFolders(t, ['a']).folders;
    await writeRound({ dataDir, nodes: 1 }, 1);
    const shape = findCluster(dataDir)!;
    const directory = openDataDirectory(dataDir, { shape, asked: [] });
    const node = { id: 'a', weight: 1, rack: null, folder };
    await t.throwsAsync(
      directory.directories.addNode(node, () => Promise.reject(new Error('killed'))),
    );
    directory.close();
    t.deepEqual(await readAll(dataDir), [0, 1]);
  },
);

const mountTest = needing('the right to mount', MountedDisk.isPossible('tmpfs'), test.serial);

mountTest(
  "recover --folder copies a node's files from a disk that has become read-only [slow]",
  async (t) => {
    const disk = mountSmallDisk('16m')!;
    t.teardown(() => removeSmallDisk(disk));
    const [first = '', third = ''] = planFolders(t, ['a', 'b']).folders;
    const options = {
      nodes: [
        { id: 'a', folder: first },
        { id: 'b', folder: `${disk}/shop` },
      ],
    };
    await writeRound(options, 1);
    const mount = unmount(first);
    await writeRound(options, 2);
    mount();
    execFileSync('mount', ['-o', 'remount,ro', disk]);
    const { stderr } = await runCommand(['recover', first, '--yes']);
    t.regex(stderr, /is not writable, .* Add --folder b=PATH/);
    t.like(await runCommand(['recover', first, '--yes', '--folder', `b=${third}`]), { status: 0 });
    t.deepEqual(await readAll(first), [0, 2]);
  },
);
