/**
 * Tests the data directory: its names, links and lock, and the settings that are fixed at creation.
 */

import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { isRingletError } from '../../../lib/core/errors.ts';
import { Cluster } from '../../../lib/index.ts';
import { CopyWriter } from '../../../workers/storage/backup/writer/copy-writer.ts';
import type { ClusterShape } from '../../../workers/storage/directory/cluster-file.ts';
import {
  type DataDirectory,
  openDataDirectory,
} from '../../../workers/storage/directory/data-directory.ts';
import {
  LABEL_FILE,
  labelTemporary,
  removeAbandonedDirectories,
  touchFiles,
} from '../../../workers/storage/directory/held-directory.ts';
import type { ShapeOptions } from '../../../workers/storage/directory/matching-cluster.ts';
import { HighWaterMarkFile } from '../../../workers/storage/store/high-water-mark.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';
import { SyncedFiles, writeImage } from '../../helpers/store/synced-files.ts';

const options: ShapeOptions = {
  shape: {
    seed: 42,
    partitions: 64,
    nodes: [
      { id: 'a', weight: 1, rack: null },
      { id: 'b', weight: 1, rack: null },
    ],
    replicationFactor: 2,
  },
  asked: [],
};

test('a new data directory has owner-only permissions and persists its cluster ID and settings', (t) => {
  const folder = path.join(temporaryFolder(t), 'some', 'data');
  const first = openDataDirectory(folder, options);
  t.is(first.shape.seed, 42);
  t.regex(first.clusterId, /^[0-9a-f]{32}$/);
  t.true(first.bootId.length > 0);
  t.deepEqual(first.filesOf('a'), {
    storePath: path.join(first.path, 'a.db'),
    markPath: path.join(first.path, 'marks', 'a.mark'),
  });
  t.throws(() => first.filesOf('../a'), { code: 'RINGLET_NODE_ID' });
  if (process.platform !== 'win32') {
    t.is(fs.statSync(folder).mode & 0o777, 0o700);
    for (const entry of fs.readdirSync(folder, { withFileTypes: true })) {
      const mode = fs.statSync(path.join(folder, entry.name)).mode & 0o777;
      t.is(mode, entry.isDirectory() ? 0o700 : 0o600, entry.name);
    }
  }
  first.close();

  const again = openDataDirectory(folder, {
    ...options,
    shape: { ...options.shape, seed: 43, partitions: 128 },
  });
  t.is(again.clusterId, first.clusterId);
  t.deepEqual(again.shape, options.shape, 'omitted options keep their stored values');
  again.close();
});

test('opening a data directory tolerates another process creating it concurrently', (t) => {
  const { mkdirSync } = fs;
  const folder = path.join(temporaryFolder(t), 'some', 'data');
  const made: unknown[] = [];
  fs.mkdirSync = ((name: string, options: fs.MakeDirectoryOptions) => {
    if (!name.endsWith('marks')) made.push(mkdirSync(name, options));
    return mkdirSync(name, options);
  }) as typeof fs.mkdirSync;
  try {
    openDataDirectory(folder, options).close();
  } finally {
    fs.mkdirSync = mkdirSync;
  }
  t.is(made.length, 2);
});

test('a temporary data directory is removed on close', (t) => {
  const directory = openDataDirectory(null, options);
  fs.writeFileSync(directory.filesOf('a').storePath, 'x');
  t.true(fs.existsSync(directory.path));
  directory.close();
  t.false(fs.existsSync(directory.path));
});

test('the temporary directory of a killed process is cleaned up by another process', async (t) => {
  const parent = temporaryFolder(t);
  const module = new URL('../../../workers/storage/directory/held-directory.ts', import.meta.url);
  const program = `
    import { openTemporaryDirectory } from ${JSON.stringify(module)};
    openTemporaryDirectory();
    process.kill(process.pid, 'SIGKILL');
  `;
  const env = { ...process.env, TMPDIR: parent, TEMP: parent };
  spawnSync(process.execPath, ['--input-type=module', '--eval', program], { env });
  t.is(fs.readdirSync(parent).length, 1);
  await removeAbandonedDirectories(parent);
  t.deepEqual(fs.readdirSync(parent), []);
});

test('cleanup removes only temporary directories that are unlocked and whose process has exited', async (t) => {
  const parent = temporaryFolder(t);
  const open = (name: string) => openDataDirectory(path.join(parent, name), options);
  const label = (name: string, text: string) =>
    fs.writeFileSync(path.join(parent, name, LABEL_FILE), text);
  const left = async () => {
    await removeAbandonedDirectories(parent);
    return fs.readdirSync(parent).sort();
  };
  // No process has a pid as high as this.
  const gone = 2 ** 31 - 1;
  const used = open('ringlet-opened');
  for (const name of ['ringlet-copied', 'ringlet-living', 'ringlet-normal', 'ringlet-no-name']) {
    open(name).close();
  }
  label('ringlet-opened', `ringlet-opened ${gone} 1`);
  label('ringlet-copied', `ringlet-opened ${gone} 1`);
  label('ringlet-no-name', `ringlet-no-name ${gone} 1`);
  labelTemporary(path.join(parent, 'ringlet-living'));
  const all = fs.readdirSync(parent).sort();
  t.deepEqual(await left(), all);

  used.close();
  t.deepEqual(
    await left(),
    all.filter((name) => name !== 'ringlet-opened'),
  );
  // This simulates a container restart, after which another process has the same PID.
  label('ringlet-living', `ringlet-living ${process.pid} 1`);
  const isTold = fs.existsSync('/proc/self/stat');
  t.is((await left()).includes('ringlet-living'), !isTold);
  await t.notThrowsAsync(removeAbandonedDirectories(path.join(parent, 'nowhere')));
});

test('cleanup keeps a temporary directory that was later opened by its path', async (t) => {
  const parent = temporaryFolder(t);
  const directory = path.join(parent, 'ringlet-killed');
  fs.mkdirSync(directory);
  fs.writeFileSync(path.join(directory, LABEL_FILE), `ringlet-killed ${2 ** 31 - 1} 1`);
  openDataDirectory(directory, options).close();
  await removeAbandonedDirectories(parent);
  t.true(fs.existsSync(directory));
});

test.serial(
  'cleanup keeps a temporary directory that is opened by its path just before cleanup locks it',
  async (t) => {
    const parent = temporaryFolder(t);
    const directory = path.join(parent, 'ringlet-killed');
    const label = path.join(directory, LABEL_FILE);
    openDataDirectory(directory, options).close();
    fs.writeFileSync(label, `ringlet-killed ${2 ** 31 - 1} 1`);
    // The directory is opened and closed right after the cleanup has read its label.
    const { readFileSync } = fs;
    t.teardown(() => Object.assign(fs, { readFileSync }));
    const readThenOpen = (...given: Parameters<typeof readFileSync>) => {
      const content = readFileSync(...given);
      if (given[0] !== label) return content;
      Object.assign(fs, { readFileSync });
      openDataDirectory(directory, options).close();
      return content;
    };
    Object.assign(fs, { readFileSync: readThenOpen });
    await removeAbandonedDirectories(parent);
    t.false(fs.existsSync(label));
    t.true(fs.existsSync(path.join(directory, 'cluster.json')));
  },
);

test('a process that opens a temporary directory during its cleanup does not lose its files', async (t) => {
  const parent = temporaryFolder(t);
  const directory = path.join(parent, 'ringlet-killed');
  openDataDirectory(directory, options).close();
  fs.writeFileSync(path.join(directory, LABEL_FILE), `ringlet-killed ${2 ** 31 - 1} 1`);
  const removal = removeAbandonedDirectories(parent);
  while (fs.existsSync(path.join(directory, 'cluster.json'))) await setImmediate();
  let opened: DataDirectory | null = null;
  while (opened === null) {
    try {
      opened = openDataDirectory(directory, options);
    } catch (error) {
      t.true(isRingletError(error, 'RINGLET_DATADIR_LOCKED'), String(error));
      await setImmediate();
    }
  }
  await removal;
  t.true(fs.existsSync(path.join(directory, 'cluster.json')));
  t.throws(() => openDataDirectory(directory, options), {
    code: 'RINGLET_DATADIR_LOCKED',
    message: /already open in this process.*globalThis\.cluster/,
  });
  opened.close();
});

const badNames = {
  empty: '',
  'a NUL byte': 'a\0b',
  'a space at the end': '/tmp/ringlet ',
  'a line feed at the start': '\n/tmp/ringlet',
  'a URI': 'file:data?vfs=unix-none',
  'the SQLite name :memory:': ':memory:',
};

for (const [title, name] of Object.entries(badNames)) {
  test(`an invalid data directory name is rejected: ${title}`, (t) => {
    const error = t.throws(() => openDataDirectory(name, options), {
      code: 'RINGLET_DATADIR_NAME',
    });
    t.true(error?.message.includes(JSON.stringify(name)));
  });
}

test.serial('opening a data directory fails if SQLITE_USE_URI is set', (t) => {
  process.env.SQLITE_USE_URI = '1';
  try {
    t.throws(() => openDataDirectory(null, options), { code: 'RINGLET_DATADIR_NAME' });
  } finally {
    delete process.env.SQLITE_USE_URI;
  }
});

test('a data path that is a file or cannot be created is reported in the error', (t) => {
  const file = path.join(temporaryFolder(t), 'file');
  fs.writeFileSync(file, '');
  for (const name of [file, path.join(file, 'below'), '/proc/ringlet/data']) {
    const error = t.throws(() => openDataDirectory(name, options), { code: 'RINGLET_DATADIR' });
    t.true(error?.message.includes(JSON.stringify(name)), name);
  }
});

test('a read-only data directory is rejected', (t) => {
  const folder = temporaryFolder(t);
  fs.chmodSync(folder, 0o500);
  try {
    const isRoot = process.getuid?.() === 0;
    if (isRoot) t.notThrows(() => openDataDirectory(folder, options).close());
    else t.throws(() => openDataDirectory(folder, options), { code: 'RINGLET_DATADIR' });
  } finally {
    fs.chmodSync(folder, 0o700);
  }
});

test('a data directory opened through a symbolic link shares the lock of its real path', (t) => {
  const folder = fs.realpathSync(temporaryFolder(t));
  const data = path.join(folder, 'data');
  fs.mkdirSync(data);
  fs.symlinkSync(data, path.join(folder, 'link'));
  const locked = { code: 'RINGLET_DATADIR_LOCKED' } as const;
  for (const name of ['link', `link${path.sep}`]) {
    const opened = openDataDirectory(path.join(folder, name), options);
    t.is(opened.path, data);
    t.throws(() => openDataDirectory(data, options), locked);
    opened.close();
  }
  fs.symlinkSync(path.join(folder, 'nowhere'), path.join(folder, 'broken'));
  t.throws(() => openDataDirectory(path.join(folder, 'broken'), options), {
    code: 'RINGLET_DATADIR',
    message: /broken.*no such file/,
  });
});

test('touchFiles refreshes the access time of every file in a temporary directory', (t) => {
  const directory = temporaryFolder(t);
  fs.mkdirSync(path.join(directory, 'marks'));
  const files = ['a.db', 'marks/a.mark'].map((name) => path.join(directory, name));
  for (const file of files) {
    fs.writeFileSync(file, '');
    fs.utimesSync(file, 1, 1);
  }
  touchFiles(directory);
  for (const file of [...files, directory]) t.true(fs.statSync(file).atimeMs > 1e12);
});

test('with create: false, opening a missing cluster fails and creates nothing', async (t) => {
  const dataDir = path.join(temporaryFolder(t), 'data');
  const missing = {
    code: 'RINGLET_DATADIR',
    message: /does not contain a cluster.* its disk is mounted/,
  } as const;
  for (const shared of [false, true]) {
    await t.throwsAsync(Cluster.open({ dataDir, shared, create: false }), missing);
    t.false(fs.existsSync(dataDir));
  }
  // A mount point without its disk.
  fs.mkdirSync(dataDir);
  await t.throwsAsync(Cluster.open({ dataDir, create: false }), missing);
  t.deepEqual(fs.readdirSync(dataDir), []);
  await t.throwsAsync(Cluster.open({ create: false }), { code: 'RINGLET_OPTION_INVALID' });
  openDataDirectory(dataDir, options).close();
  t.notThrows(() => openDataDirectory(dataDir, { ...options, create: false }).close());
});

test('symbolic and hard links inside a data directory are rejected', (t) => {
  const folder = temporaryFolder(t);
  const data = path.join(folder, 'data');
  openDataDirectory(data, options).close();
  for (const name of ['a.db', 'b.db-wal', 'marks/a.mark', 'cluster.json', 'ringlet.lock']) {
    const other = path.join(folder, path.basename(name));
    const inside = path.join(data, name);
    if (fs.existsSync(inside)) fs.renameSync(inside, other);
    else fs.writeFileSync(other, '');
    for (const link of [fs.symlinkSync, fs.linkSync]) {
      link(other, inside);
      t.throws(() => openDataDirectory(data, options), { code: 'RINGLET_DATADIR_LINK' }, name);
      fs.rmSync(inside);
    }
    if (name === 'cluster.json' || name === 'ringlet.lock') fs.renameSync(other, inside);
  }
  t.notThrows(() => openDataDirectory(data, options).close());
});

test('a process cannot open a data directory twice at the same time', (t) => {
  const folder = temporaryFolder(t);
  const first = openDataDirectory(folder, options);
  for (let attempt = 0; attempt < 2; attempt++) {
    const error = t.throws(() => openDataDirectory(folder, options), {
      code: 'RINGLET_DATADIR_LOCKED',
    });
    t.true(error?.message.includes(String(process.pid)));
  }
  first.close();
  openDataDirectory(folder, options).close();
});

test("the lock error reports the owner's PID, and the lock is released when that process dies", async (t) => {
  const folder = temporaryFolder(t);
  const module = new URL('../../../workers/storage/directory/data-directory.ts', import.meta.url)
    .href;
  const program = `
    import { openDataDirectory } from ${JSON.stringify(module)};
    openDataDirectory(${JSON.stringify(folder)}, ${JSON.stringify(options)});
    process.stdout.write('open');
    setInterval(() => {}, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exit = once(child, 'exit');
  await once(child.stdout, 'data');
  const error = t.throws(() => openDataDirectory(folder, options), {
    code: 'RINGLET_DATADIR_LOCKED',
  });
  t.true(error?.message.includes(`process ${child.pid}`));
  child.kill('SIGKILL');
  await exit;
  t.notThrows(() => openDataDirectory(folder, options).close());
});

test('a seed, partition count or node list that differs from the stored one is rejected', (t) => {
  const folder = temporaryFolder(t);
  openDataDirectory(folder, options).close();
  const asked = ['seed', 'partitions', 'nodes'] as const;
  const heavier = [{ id: 'a', weight: 2, rack: null }, options.shape.nodes[1]!];
  const changes: [string, Partial<ClusterShape>][] = [
    ['RINGLET_RING_SIZE', { partitions: 128 }],
    ['RINGLET_DATADIR_FOREIGN', { seed: 8 }],
    [
      'RINGLET_DATADIR_FOREIGN',
      { nodes: [...options.shape.nodes, { id: 'c', weight: 1, rack: null }] },
    ],
    ['RINGLET_DATADIR_FOREIGN', { nodes: heavier }],
  ];
  for (const [code, change] of changes) {
    const shape = { ...options.shape, ...change };
    t.throws(() => openDataDirectory(folder, { shape, asked }), { code });
  }
  openDataDirectory(folder, { ...options, asked }).close();
});

test('a corrupt or newer cluster.json is rejected and left unchanged', (t) => {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'cluster.json');
  openDataDirectory(folder, options).close();
  const sound = fs.readFileSync(file, 'utf8');
  const contents = {
    '': 'RINGLET_STORE_CORRUPT',
    '{"format":1': 'RINGLET_STORE_CORRUPT',
    null: 'RINGLET_STORE_CORRUPT',
    '{"format":1,"clusterId":"x"}': 'RINGLET_STORE_CORRUPT',
    [sound.replace('42', '"42"')]: 'RINGLET_STORE_CORRUPT',
    '{"format":99}': 'RINGLET_FORMAT_NEWER',
  };
  for (const [content, code] of Object.entries(contents)) {
    fs.writeFileSync(file, content);
    const error = t.throws(() => openDataDirectory(folder, options), { code }, content);
    t.true(isRingletError(error));
    t.is(fs.readFileSync(file, 'utf8'), content);
  }
  fs.writeFileSync(file, sound);
  t.notThrows(() => openDataDirectory(folder, options).close());
});

test('a missing cluster.json is not recreated while store files exist', (t) => {
  const folder = temporaryFolder(t);
  const file = path.join(folder, 'cluster.json');
  openDataDirectory(folder, options).close();
  const sound = fs.readFileSync(file);
  fs.rmSync(file);
  fs.writeFileSync(path.join(folder, 'a.db'), '');
  t.throws(() => openDataDirectory(folder, options), {
    code: 'RINGLET_STORE_CORRUPT',
    message: /cluster\.json.*missing/,
  });
  t.false(fs.existsSync(file));
  fs.writeFileSync(file, sound);
  t.notThrows(() => openDataDirectory(folder, options).close());
});

/** Opens the directory as it would be after a power loss. */
function openSurvivor(t: ExecutionContext, files: SyncedFiles, name: string): DataDirectory {
  const disk = path.join(temporaryFolder(t), 'disk');
  writeImage(files.namedImage(), disk);
  return openDataDirectory(path.join(disk, name), options);
}

test.serial('cluster.json is durable once it has been created or saved', async (t) => {
  const parent = temporaryFolder(t);
  const files = new SyncedFiles(t, parent);
  const directory = openDataDirectory(path.join(parent, 'data'), options);
  const found = openSurvivor(t, files, 'data');
  t.is(found.clusterId, directory.clusterId);
  found.close();

  await directory.saveMembers({ ...directory.found, nextAddress: 7 });
  const changed = openSurvivor(t, files, 'data');
  t.is(changed.found.nextAddress, 7);
  changed.close();
  directory.close();
});

test('a finished backup, and the renaming or removal of store files, survive a power loss', async (t) => {
  const parent = temporaryFolder(t);
  const files = new SyncedFiles(t, parent);
  const directory = openDataDirectory(path.join(parent, 'data'), options);
  const copy = new CopyWriter(path.join(parent, 'copy'), directory.directories.cluster);
  for (const target of [directory, copy]) {
    for (const id of ['a', 'b']) {
      fs.writeFileSync(target.filesOf(id).storePath, 'x', { flush: true });
      const mark = new HighWaterMarkFile(target.filesOf(id).markPath);
      mark.write({ commitNumber: 1, incarnation: 7 });
      mark.sync();
      mark.close();
    }
  }
  await copy.publish();
  const names = [...files.namedImage().keys()].filter((name) => name.startsWith('copy'));
  const expected = ['a.db', 'b.db', 'cluster.json', 'marks/a.mark', 'marks/b.mark'];
  const lost = expected.filter((name) => !names.includes(path.join('copy', name)));
  t.deepEqual(lost, []);

  directory.setAside('a');
  directory.removeFiles('b');
  const left = [...files.namedImage().keys()].filter((name) => /^data.*[ab][.]/.test(name));
  t.deepEqual(left.sort(), ['data/a.db.removed-1', 'data/a.db.removed-1.mark']);
  directory.close();
});

test('a new high-water mark file survives a power loss after its first fsync', (t) => {
  const folder = temporaryFolder(t);
  const files = new SyncedFiles(t, folder);
  const mark = new HighWaterMarkFile(path.join(folder, 'a.mark'));
  mark.write({ commitNumber: 1, incarnation: 7 });
  mark.sync();
  mark.close();
  t.deepEqual([...files.namedImage().keys()], ['a.mark']);
});

test('a background write of cluster.json never replaces a later one', async (t) => {
  const folder = temporaryFolder(t);
  const first = openDataDirectory(folder, options);
  const saved = first.saveMembers({ ...first.found, nextAddress: 7 });
  // The write starts in a microtask, and then waits for its fsync.
  await null;
  first.close();
  const second = openDataDirectory(folder, options);
  t.is(second.found.nextAddress, 7);
  second.directories.change({ nextAddress: 8 });
  second.close();
  await saved;
  const third = openDataDirectory(folder, options);
  t.is(third.found.nextAddress, 8);
  third.close();
});
