/**
 * Simulates power loss by recording which contents of a directory's files have been fsynced.
 * Killing a process cannot test this, because the page cache keeps what the process wrote.
 *
 * Only this thread's fsyncs are observed. Those of Node.js are intercepted, and those of SQLite are
 * inferred from its rules: in WAL mode it fsyncs each commit that changed a page if `synchronous`
 * is FULL, and it fsyncs both files at a checkpoint. With a rollback journal, a commit fsyncs the
 * database file.
 */

import fs from 'node:fs';
import { open } from 'node:fs/promises';
import path from 'node:path';
import Database from 'better-sqlite3';
import { threadPool } from '../../../workers/system/thread-pool.ts';

/** File contents by path, relative to the directory. */
export type FolderImage = ReadonlyMap<string, Buffer>;

/** Values of SQLite's `synchronous` pragma. */
const NORMAL = 1;
const FULL = 2;

const watched = new Set<SyncedFiles>();

export class SyncedFiles {
  private readonly folder: string;
  /** The fsynced contents, keyed by inode because files get renamed. */
  private readonly contents = new Map<number, { readonly order: number; readonly bytes: Buffer }>();
  /** The entries of each directory at its last fsync, as inodes by path. */
  private readonly names = new Map<string, ReadonlyMap<string, number>>();
  private beginCount = 0;
  /** Called before each fsync. */
  onBegin: () => void = () => {};
  /** Called after each fsync. */
  onSync: () => void = () => {};

  constructor(t: { teardown(work: () => void): void }, folder: string) {
    this.folder = folder;
    watched.add(this);
    t.teardown(() => watched.delete(this));
  }

  /**
   * Returns the file contents that would survive a power loss now.
   * @param hasMore Returns true for a file whose unsynced writes happened to reach the disk too.
   */
  image(hasMore: (name: string) => boolean = () => false): FolderImage {
    const images = this.files().map(({ name, file, inode }) => {
      const synced = this.contents.get(inode)?.bytes ?? Buffer.alloc(0);
      return [name, hasMore(name) ? fs.readFileSync(file) : synced] as const;
    });
    return new Map(images);
  }

  /**
   * Returns the files that would survive a power loss now if all unsynced directory changes were
   * lost. In contrast, {@link image} keeps all file names.
   */
  namedImage(): FolderImage {
    const named = [...this.names].flatMap(([, names]) => [...names]);
    return new Map(
      named.map(([name, inode]) => [name, this.contents.get(inode)?.bytes ?? Buffer.alloc(0)]),
    );
  }

  private syncNames(folder: string): void {
    const files = this.files().filter(({ file }) => path.dirname(file) === folder);
    this.names.set(folder, new Map(files.map(({ name, inode }) => [name, inode])));
  }

  /**
   * Captures the contents of files that are about to be fsynced together.
   * @returns a function to call when the fsync completes
   */
  begin(inodes: readonly number[]): () => void {
    const order = this.beginCount++;
    for (const folder of this.folders()) {
      if (inodes.includes(fs.statSync(folder).ino)) this.syncNames(folder);
    }
    const found = this.files().filter(({ inode }) => inodes.includes(inode));
    if (found.length > 0) this.onBegin();
    const read = found.map(({ file, inode }) => ({ inode, bytes: fs.readFileSync(file) }));
    return () => {
      if (!watched.has(this)) return;
      for (const { inode, bytes } of read) {
        // An fsync that started later may have completed first, and its contents are newer.
        if ((this.contents.get(inode)?.order ?? -1) < order) {
          this.contents.set(inode, { order, bytes });
        }
      }
      if (read.length > 0) this.onSync();
    };
  }

  /**
   * Forgets deleted files. A new file may reuse an inode, and an fsync still in flight must not
   * apply to it.
   */
  forgetMissing(): void {
    const present = new Set(this.files().map(({ inode }) => inode));
    for (const inode of this.contents.keys()) {
      if (present.has(inode)) continue;
      this.contents.set(inode, { order: this.beginCount++, bytes: Buffer.alloc(0) });
    }
  }

  private folders(): string[] {
    const entries = fs.readdirSync(this.folder, { withFileTypes: true, recursive: true });
    const folders = entries.filter((entry) => entry.isDirectory());
    return [this.folder, ...folders.map((entry) => path.join(entry.parentPath, entry.name))];
  }

  private files() {
    const entries = fs.readdirSync(this.folder, { withFileTypes: true, recursive: true });
    return entries
      .filter((entry) => entry.isFile())
      .map((entry) => {
        const file = path.join(entry.parentPath, entry.name);
        return { file, name: path.relative(this.folder, file), inode: fs.statSync(file).ino };
      });
  }
}

/** Replaces the contents of a directory with an image. */
export function writeImage(image: FolderImage, folder: string): void {
  fs.rmSync(folder, { recursive: true, force: true });
  for (const [name, content] of image) {
    const file = path.join(folder, name);
    fs.mkdirSync(path.dirname(file), { recursive: true });
    fs.writeFileSync(file, content, { mode: 0o600 });
  }
}

function beginAll(inodes: readonly number[]): () => void {
  const ends = [...watched].map((files) => files.begin(inodes));
  return () => {
    for (const end of ends) end();
  };
}

/** Records that SQLite has fsynced these files, if they exist. */
function syncedByName(...names: readonly string[]): void {
  if (watched.size === 0) return;
  const found = names.filter((name) => fs.existsSync(name));
  beginAll(found.map((name) => fs.statSync(name).ino))();
}

// -------------------------------------------------------------------------------------------- Node.js

// The fsyncs of I/O threads cannot be observed, so a busy machine must not move any there.
threadPool.lateCountMax = Number.POSITIVE_INFINITY;

const { fsyncSync, fdatasyncSync, fsync, fdatasync } = fs;

fs.fsyncSync = (descriptor) => {
  const end = beginAll([fs.fstatSync(descriptor).ino]);
  fsyncSync(descriptor);
  end();
};

fs.fdatasyncSync = (descriptor) => {
  const end = beginAll([fs.fstatSync(descriptor).ino]);
  fdatasyncSync(descriptor);
  end();
};

/** Wraps an asynchronous fsync. Only data that was written before the call counts as durable. */
function watchCalls(original: typeof fs.fsync): typeof fs.fsync {
  const call = (descriptor: number, callback: fs.NoParamCallback) => {
    const end = beginAll([fs.fstatSync(descriptor).ino]);
    original(descriptor, (error) => {
      if (error === null) end();
      callback(error);
    });
  };
  return Object.assign(call, { __promisify__: original.__promisify__ });
}

fs.fsync = watchCalls(fsync);
fs.fdatasync = watchCalls(fdatasync);

let handleWatch: Promise<void> | null = null;

/**
 * Intercepts the fsyncs of `node:fs/promises` too. This is asynchronous, because the `FileHandle`
 * class is reachable only through an open file.
 */
export function watchHandles(): Promise<void> {
  handleWatch ??= watchHandlesOnce();
  return handleWatch;
}

async function watchHandlesOnce(): Promise<void> {
  const handle = await open(process.execPath);
  const handles = Object.getPrototypeOf(handle) as typeof handle;
  await handle.close();
  for (const name of ['sync', 'datasync'] as const) {
    const original = handles[name];
    handles[name] = async function () {
      const end = beginAll([fs.fstatSync(this.fd).ino]);
      await original.call(this);
      end();
    };
  }
}

// -------------------------------------------------------------------------------------------- SQLite

const sample = new Database(':memory:');
const statements = Object.getPrototypeOf(sample.prepare('SELECT 1')) as Database.Statement;
const { get: getRow } = statements;
sample.close();

const { prepare, exec, close } = Database.prototype;

function synchronousOf(database: Database.Database): number {
  const row = getRow.call(prepare.call(database, 'PRAGMA synchronous')) as { synchronous: number };
  return row.synchronous;
}

/**
 * The contents of each connection's WAL at the start of its transaction, if the commit will be
 * fsynced.
 */
const logsAtBegin = new WeakMap<Database.Database, Buffer>();

function readLog({ name }: Database.Database): Buffer {
  return fs.existsSync(`${name}-wal`) ? fs.readFileSync(`${name}-wal`) : Buffer.alloc(0);
}

/**
 * Infers SQLite's fsyncs from a statement that was executed.
 * @param isWriting True if the statement commits when no transaction is open.
 */
function onExecuted(database: Database.Database, sql: string, isWriting: boolean): void {
  if (watched.size === 0 || !database.open || database.memory) return;
  if (database.inTransaction) {
    const isSynced = /^BEGIN/i.test(sql) && synchronousOf(database) >= FULL;
    if (isSynced) logsAtBegin.set(database, readLog(database));
    return;
  }
  const level = synchronousOf(database);
  const isUnchanged = logsAtBegin.get(database)?.equals(readLog(database)) === true;
  logsAtBegin.delete(database);
  if (/wal_checkpoint(?!\(NOOP)/i.test(sql)) {
    if (level < NORMAL) return;
    syncedByName(database.name, `${database.name}-wal`);
  } else if (isWriting && level >= FULL && !isUnchanged) {
    syncedByName(`${database.name}-wal`);
  } else if (sql === 'COMMIT' && level >= FULL && fs.existsSync(`${database.name}-journal`)) {
    syncedByName(database.name);
  }
}

type Run = (this: Database.Statement, ...parameters: unknown[]) => unknown;
const methods: { [Name in 'run' | 'get' | 'all']: Run } = statements;

for (const name of ['run', 'get', 'all'] as const) {
  const original = methods[name];
  methods[name] = function (...parameters) {
    const result = original.apply(this, parameters);
    const { database, source, readonly } = this;
    const isCommit = /^COMMIT/i.test(source) || !(readonly || /^PRAGMA/i.test(source));
    onExecuted(database, source, isCommit);
    return result;
  };
}

Database.prototype.exec = function (sql) {
  exec.call(this, sql);
  onExecuted(this, sql, !/^PRAGMA/i.test(sql));
  return this;
};

/** True if the WAL has pages and all were copied, in which case closing fsyncs nothing. */
function isCheckpointed(database: Database.Database): boolean {
  if (database.inTransaction) return false;
  const row = getRow.call(prepare.call(database, 'PRAGMA wal_checkpoint(NOOP)'));
  const { log, checkpointed } = row as { log: number; checkpointed: number };
  return log > 0 && log === checkpointed;
}

/** Closing the last connection checkpoints the WAL into the database and deletes the WAL. */
Database.prototype.close = function () {
  const mayWrite = watched.size > 0 && this.open && !this.memory && !this.readonly;
  const isSynced = mayWrite && synchronousOf(this) >= NORMAL && !isCheckpointed(this);
  if (isSynced) syncedByName(`${this.name}-wal`);
  close.call(this);
  for (const files of watched) files.forgetMissing();
  if (isSynced) syncedByName(this.name);
  return this;
};
