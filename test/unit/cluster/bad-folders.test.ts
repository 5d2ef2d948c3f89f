/**
 * Tests invalid data directories and externally modified stores. See
 * `test/helpers/cluster/bad-input.ts`.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import Database from 'better-sqlite3';
import { Cluster, type ClusterOptions, type ErrorCode, string } from '../../../lib/index.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import { refused } from '../../helpers/cluster/bad-input.ts';
import { randomBytes } from '../../helpers/store/filled-store.ts';
import { neverIdle } from '../../helpers/store/never-idle.ts';
import { temporaryFolder } from '../../helpers/store/store-fixture.ts';

/** A small cluster that opens quickly and has files. */
const withFiles: ClusterOptions = { nodes: 3, threads: 1, partitions: 8, durability: 'normal' };

/** Returns the directory of a cluster that was opened, written to and closed cleanly. */
async function createData(t: ExecutionContext): Promise<string> {
  const folder = path.join(temporaryFolder(t), 'data');
  const opened = await Cluster.open({ ...withFiles, dataDir: folder });
  await opened.bucket('b', { codec: string }).put('k', 'kept', { w: 3 });
  await opened.close();
  return folder;
}

async function readBack(folder: string): Promise<string | undefined> {
  await using opened = await Cluster.open({ ...withFiles, dataDir: folder });
  return (await opened.bucket('b', { codec: string }).get('k')).value;
}

/**
 * Returns checksums of the files that a failed open must not change. The stores of other nodes may
 * have been opened and closed.
 */
function checksums(folder: string): number[] {
  return ['a.db', 'cluster.json'].map((name) => crc32(fs.readFileSync(path.join(folder, name))));
}

interface FolderRow {
  readonly title: string;
  readonly code: ErrorCode;
  readonly message: RegExp;
  /**
   * Corrupts an intact directory.
   *
   * @returns a function that undoes it, and the directory to open if it is another one
   */
  readonly spoil: (folder: string) => { readonly dataDir?: string; readonly undo: () => void };
  readonly options?: ClusterOptions;
}

const folderRows: readonly FolderRow[] = [
  {
    title: 'a file',
    code: 'RINGLET_DATADIR',
    message: /cluster\.json": /,
    spoil: (folder) => ({ dataDir: path.join(folder, 'cluster.json'), undo: () => {} }),
  },
  {
    title: 'a folder below a file',
    code: 'RINGLET_DATADIR',
    message: /cluster\.json\/data": .*not a directory/,
    spoil: (folder) => ({ dataDir: path.join(folder, 'cluster.json', 'data'), undo: () => {} }),
  },
  {
    title: 'a store that is a symbolic link',
    code: 'RINGLET_DATADIR_LINK',
    message: /a\.db": it is a symbolic link/,
    spoil: (folder) => {
      const [file, other] = [path.join(folder, 'a.db'), path.join(folder, '../..', 'other.db')];
      fs.renameSync(file, other);
      fs.symlinkSync(other, file);
      return { undo: () => fs.renameSync(other, file) };
    },
  },
  {
    title: 'a store with two names',
    code: 'RINGLET_DATADIR_LINK',
    message: /a\.db": the file has 2 hard links/,
    spoil: (folder) => {
      const other = path.join(folder, '../..', 'other.db');
      fs.linkSync(path.join(folder, 'a.db'), other);
      return { undo: () => fs.rmSync(other) };
    },
  },
  {
    title: 'a newer format',
    code: 'RINGLET_FORMAT_NEWER',
    message: /cluster\.json": the file has format version 99, .* up to 8/,
    spoil: (folder) => {
      const file = path.join(folder, 'cluster.json');
      const text = fs.readFileSync(file, 'utf8');
      fs.writeFileSync(file, text.replace('"format": 8', '"format": 99'));
      return { undo: () => fs.writeFileSync(file, text) };
    },
  },
  {
    title: 'a store of a newer format',
    code: 'RINGLET_FORMAT_NEWER',
    message: /a\.db": the file has format version 99, .* up to 11/,
    spoil: (folder) => setFormat(path.join(folder, 'a.db'), 99, 10),
  },
  {
    title: 'a store of another node',
    code: 'RINGLET_DATADIR_FOREIGN',
    message: /a\.db": the file belongs to node "b"/,
    spoil: (folder) => {
      const file = path.join(folder, 'a.db');
      const saved = fs.readFileSync(file);
      fs.copyFileSync(path.join(folder, 'b.db'), file);
      return { undo: () => fs.writeFileSync(file, saved) };
    },
  },
  {
    title: 'a description that cannot be read',
    code: 'RINGLET_STORE_CORRUPT',
    message: /cluster\.json": the file is corrupt/,
    spoil: (folder) => {
      const file = path.join(folder, 'cluster.json');
      const text = fs.readFileSync(file, 'utf8');
      fs.writeFileSync(file, text.slice(0, 40));
      return { undo: () => fs.writeFileSync(file, text) };
    },
  },
  {
    title: 'other partitions than before',
    code: 'RINGLET_RING_SIZE',
    message: /cluster\.json": .*`partitions` set to 8, but the options specify 16/,
    spoil: () => ({ undo: () => {} }),
    options: { partitions: 16 },
  },
  {
    title: 'another seed than before',
    code: 'RINGLET_DATADIR_FOREIGN',
    message: /cluster\.json": .*`seed` set to \d+, but the options specify 1/,
    spoil: () => ({ undo: () => {} }),
    options: { seed: 1 },
  },
  {
    title: 'other nodes than before',
    code: 'RINGLET_DATADIR_FOREIGN',
    message: /cluster\.json": .*`nodes` set to a, b, c, but the options specify /,
    spoil: () => ({ undo: () => {} }),
    options: { nodes: 2 },
  },
];

function setFormat(file: string, format: number, former: number): { undo: () => void } {
  const write = (version: number) => {
    const database = new Database(file);
    database.pragma(`user_version = ${version}`);
    database.pragma('wal_checkpoint(TRUNCATE)');
    database.close();
  };
  write(format);
  return { undo: () => write(former) };
}

test.serial(
  'an invalid, foreign or mismatched data directory is rejected and left unchanged [slow]',
  async (t) => {
    const folder = await createData(t);
    for (const { title, code, message, spoil, options } of folderRows) {
      const { dataDir = folder, undo } = spoil(folder);
      const before = checksums(folder);
      const act = () => Cluster.open({ ...withFiles, dataDir, ...options });
      await refused(t, { code, message, act });
      t.deepEqual(checksums(folder), before, title);
      undo();
    }
    t.is(await readBack(folder), 'kept');
  },
);

/** The entry point that child processes import. */
const ENTRY = new URL('../../../lib/index.ts', import.meta.url).href;

/** Runs a program in another process, and waits for its first output. */
async function startProgram(program: string): Promise<ChildProcess> {
  const child = spawn(
    process.execPath,
    ['--no-warnings', '--input-type=module', '--eval', program],
    { stdio: ['ignore', 'pipe', 'inherit'] },
  );
  await once(child.stdout, 'data');
  return child;
}

async function kill(child: ChildProcess): Promise<void> {
  const exit = once(child, 'exit');
  child.kill('SIGKILL');
  await exit;
}

test.serial(
  'RINGLET_DATADIR_LOCKED: another process holds the directory until killed, and its writes survive a deleted WAL [slow]',
  async (t) => {
    const folder = await createData(t);
    const program = `
      import { Cluster, string } from ${JSON.stringify(ENTRY)};
      const options = ${JSON.stringify({ ...withFiles, ...neverIdle, dataDir: folder })};
      const cluster = await Cluster.open(options);
      const bucket = cluster.bucket('b', { codec: string });
      const { context } = await bucket.get('k');
      await bucket.put('k', 'written by the child', { context, w: 3 });
      process.stdout.write('open');
      setInterval(() => {}, 1000);`;
    const child = await startProgram(program);
    t.teardown(() => child.kill('SIGKILL'));
    await refused(t, {
      code: 'RINGLET_DATADIR_LOCKED',
      message: new RegExp(`data": the data directory is locked by process ${child.pid}`),
      act: () => Cluster.open({ ...withFiles, dataDir: folder }),
    });
    await kill(child);
    t.true(fs.existsSync(path.join(folder, 'a.db-wal')));
    fs.rmSync(path.join(folder, 'a.db-wal'));
    t.is(await readBack(folder), 'written by the child');
    t.is(await readBack(folder), 'written by the child');
  },
);

test.serial(
  'RINGLET_STORE_ROLLED_BACK: a single-node cluster does not open after its log was deleted [slow]',
  async (t) => {
    const folder = path.join(temporaryFolder(t), 'data');
    const alone: ClusterOptions = { ...neverIdle, nodes: 1, dataDir: folder };
    const program = `
    import { Cluster, string } from ${JSON.stringify(ENTRY)};
    const cluster = await Cluster.open(${JSON.stringify(alone)});
    await cluster.bucket('b', { codec: string }).put('k', 'acknowledged');
    process.stdout.write('stored');
    setInterval(() => {}, 1000);`;
    const child = await startProgram(program);
    await kill(child);
    const log = path.join(folder, 'a.db-log0');
    const content = fs.readFileSync(log);
    fs.rmSync(log);
    await refused(t, {
      code: 'RINGLET_STORE_ROLLED_BACK',
      message:
        /a\.db" has lost commits .*: the file ends at commit \d+, but commit \d+ was completed/,
      act: () => Cluster.open(alone),
    });
    fs.writeFileSync(log, content);
    await using cluster = await Cluster.open(alone);
    t.is((await cluster.bucket('b', { codec: string }).get('k')).value, 'acknowledged');
  },
);

interface TamperRow {
  readonly title: string;
  readonly status: 'rolled-back' | 'quarantined';
  readonly tamper: (file: string, earlier: Buffer) => void;
}

const tamperRows: readonly TamperRow[] = [
  {
    title: 'an older copy was put back, without its log',
    status: 'rolled-back',
    tamper: (file, earlier) => {
      fs.writeFileSync(file, earlier);
      for (const suffix of logSuffixes) fs.rmSync(file + suffix);
    },
  },
  { title: 'the file is gone', status: 'rolled-back', tamper: (file) => fs.rmSync(file) },
  {
    title: 'random bytes',
    status: 'quarantined',
    tamper: (file) => fs.writeFileSync(file, randomBytes(20_000)),
  },
  { title: 'no bytes', status: 'quarantined', tamper: (file) => fs.truncateSync(file) },
  {
    title: 'another application’s database',
    status: 'quarantined',
    tamper: (file) => {
      fs.rmSync(file);
      new Database(file).exec('CREATE TABLE note (text)').close();
    },
  },
];

test.serial(
  'a rolled-back or corrupt store is reported, and reads are served by the other replicas',
  async (t) => {
    const folder = await createData(t);
    const file = path.join(folder, 'a.db');
    await using opened = await Cluster.open({ ...withFiles, dataDir: folder });
    const bucket = opened.bucket('b', { codec: string });
    const node = opened.node('a');
    await node.kill();
    const earlier = fs.readFileSync(file);
    await node.restart();
    for (const { title, status, tamper } of tamperRows) {
      const { context } = await bucket.get('k');
      await bucket.put('k', title, { context, w: 3 });
      await node.kill();
      tamper(file, earlier);
      const tampered = fs.existsSync(file) ? fs.readFileSync(file) : null;
      await node.restart();
      const report = opened.events.recent.findLast((event) => event.type === 'store');
      t.is(report?.status, status, title);
      t.is(report?.node, 'a');
      t.true(report?.detail !== '');
      if (status === 'quarantined') {
        const name = /renamed to "(.*\.db\.corrupt-\d+)"/.exec(report!.detail)![1]!;
        t.deepEqual(fs.readFileSync(name), tampered, 'the existing file is unchanged');
      }
      t.deepEqual((await bucket.get('k', { fanout: 'all' })).siblings, [title]);
    }
  },
);
