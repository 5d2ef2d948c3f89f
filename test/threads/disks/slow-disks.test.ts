/**
 * Tests disks whose calls are slow, hang or fail. Most of these tests replace functions of
 * `fs.promises`.
 */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { runCommand } from '../../helpers/command/command.ts';
import { askUntil, within } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import test from '../../helpers/runner/serial.ts';
import {
  eventsOf,
  fillFolders,
  isNews,
  setInTheEnd,
  unhurried,
  unmount,
  valuesOf,
} from '../../helpers/store/several-folders.ts';

/** Delays the results of a function for all paths in a directory, until `release` is called. */
function holdBack(t: ExecutionContext, name: 'rmdir' | 'access' | 'rm', folder: string) {
  const original = fs.promises[name];
  const [called, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  fs.promises[name] = (file: fs.PathLike, option?: unknown) =>
    original(file, option as undefined).finally(() => {
      if (!String(file).startsWith(folder)) return;
      called.resolve();
      return released.promise;
    });
  const release = () => {
    Object.assign(fs.promises, { [name]: original });
    released.resolve();
  };
  t.teardown(release);
  return { untilCalled: () => within(called.promise, () => name), release };
}

test('a running cluster and an opening cluster both continue without a disk that hangs', async (t) => {
  const [one, two] = [await fillFolders(t, ['ac', 'b']), await fillFolders(t, ['ac', 'b'])];
  const lock = path.join(two.folders[0]!, 'ringlet.lock');
  fs.rmSync(lock);
  await using running = await Cluster.open(one.options);
  // Both wait at the same time, because it takes seconds until a disk counts as hanging.
  const holds = [one, two].map(({ folders }) => holdBack(t, 'rmdir', folders[0]!));
  await using opened = await Cluster.open(two.options);
  t.false(fs.existsSync(lock));
  for (const cluster of [running, opened]) {
    t.like(await eventsOf(cluster).next(isNews('folder', 'hanging')), { node: 'a' });
    t.false(cluster.node('a').isUp);
    await setInTheEnd(cluster, 2);
  }
  for (const { release } of holds.toReversed()) release();
  for (const cluster of [running, opened]) {
    await askUntil(() => cluster.nodeIds.every((id) => cluster.node(id).isUp));
    t.deepEqual(await valuesOf(cluster), [2]);
  }
});

test('a directory that disappears again while it is being reattached is not recreated', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  const mount = unmount(folders[0]!);
  await using cluster = await Cluster.open(options);
  const access = holdBack(t, 'access', folders[0]!);
  mount();
  await access.untilCalled();
  unmount(folders[0]!);
  // Each health check starts with this call, so the next call shows that the current check has finished.
  const nextLook = holdBack(t, 'rmdir', folders[0]!);
  access.release();
  await nextLook.untilCalled();
  nextLook.release();
  t.false(fs.existsSync(folders[0]!));
  t.false(cluster.node('a').isUp);
});

test('a mount point stays empty if its disk is unmounted while cluster.json is being written', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  // Writing the file starts by removing any incomplete temporary file.
  const removal = holdBack(t, 'rm', folders[0]!);
  const opening = Cluster.open(options);
  await removal.untilCalled();
  unmount(folders[0]!);
  fs.mkdirSync(folders[0]!);
  removal.release();
  await using cluster = await opening;
  await eventsOf(cluster).next(isNews('folder', 'missing'));
  t.deepEqual(fs.readdirSync(folders[0]!), []);
});

/** Replaces `cluster.json` with a named pipe, so that every read of it blocks in the kernel. */
function blockReads(t: ExecutionContext, folder: string): () => void {
  const file = path.join(folder, 'cluster.json');
  fs.renameSync(file, `${file}.kept`);
  execFileSync('mkfifo', [file]);
  const release = () => {
    if (!fs.existsSync(`${file}.kept`)) return;
    const writer = fs.openSync(file, 'r+');
    fs.renameSync(`${file}.kept`, file);
    fs.closeSync(writer);
  };
  t.teardown(release);
  return release;
}

const pipeTest = needing('named pipes', process.platform !== 'win32', test);

pipeTest('a cluster opens without a disk that hangs on reads, and uses it later', async (t) => {
  const fill = () => fillFolders(t, ['a', 'b', 'c']);
  const [listed, found, shared, waiting] = [await fill(), await fill(), await fill(), await fill()];
  // The pool has four threads, so the last case has to wait for the others.
  const releases = [listed, found, shared].map(({ folders }) => blockReads(t, folders[0]!));
  const clusters = await Promise.all([
    Cluster.open(listed.options),
    Cluster.open({ dataDir: found.folders[1], ...unhurried }),
    Cluster.open({ ...shared.options, shared: true, create: false }),
  ]);
  t.teardown(async () => void (await Promise.all(clusters.map((cluster) => cluster.close()))));
  for (const cluster of clusters) {
    t.like((await cluster.disks()).folders[0], { status: 'hanging' });
    await setInTheEnd(cluster, 2);
  }
  for (const release of releases) release();
  for (const cluster of clusters) {
    await askUntil(() => cluster.node('a').isUp);
    t.deepEqual(await valuesOf(cluster), [2]);
  }

  // If the only directory that is given hangs, the application's thread keeps running.
  const release = blockReads(t, waiting.folders[0]!);
  const opening = Cluster.open({ dataDir: waiting.folders[0], ...unhurried });
  await setInTheEnd(clusters[0]!, 3);
  release();
  await using opened = await opening;
  t.deepEqual(await valuesOf(opened), [1]);
});

/** Makes a function fail for all paths that start with `prefix`. */
function failWith(t: ExecutionContext, name: 'stat' | 'statfs', prefix: string, code: string) {
  const original = fs.promises[name] as (...parameters: unknown[]) => Promise<unknown>;
  const error = Object.assign(new Error(`${code}: injected`), { code });
  const failing = (file: unknown, ...rest: unknown[]) =>
    String(file).startsWith(prefix) ? Promise.reject(error) : original(file, ...rest);
  Object.assign(fs.promises, { [name]: failing });
  t.teardown(() => void Object.assign(fs.promises, { [name]: original }));
}

test('a file system that cannot report its free space is still considered healthy', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  failWith(t, 'statfs', folders[0]!, 'ENOSYS');
  await using cluster = await Cluster.open(options);
  t.like((await cluster.disks()).folders[0], { status: 'ok' });
});

test('an I/O error in a running cluster is reported as a failing disk', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  await using cluster = await Cluster.open(options);
  failWith(t, 'stat', path.join(folders[0]!, 'cluster.json'), 'EIO');
  const event = await eventsOf(cluster).next(({ type }) => type === 'folder');
  t.like(event, { status: 'failing', detail: 'EIO: injected' });
});

test('a directory that cannot be read is reported with the reason, and is not recreated', async (t) => {
  const { folders, options } = await fillFolders(t, ['a', 'b', 'c']);
  unmount(folders[0]!);
  fs.symlinkSync(folders[0]!, folders[0]!);
  const { status, stderr } = await runCommand(['recover', folders[1]!, '--yes']);
  t.is(status, 2);
  t.regex(stderr, /Node a cannot stay in .*too many symbolic links/);
  await using cluster = await Cluster.open(options);
  t.like((await cluster.disks()).folders[0], { status: 'failing' });
});
