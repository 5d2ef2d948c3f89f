/**
 * The names and paths of the files in a data directory, and the validation of directory paths.
 *
 * Invariant: no file name is derived from a user's key, and no file in the directory is accessed
 * through a link.
 */
import fs from 'node:fs';
import path from 'node:path';
import { checkNodeId } from '../../../lib/core/config/node-options.ts';
import { codeOf } from '../../../lib/core/errors.ts';
import { findRemoteProblem } from '../../system/remote-path.ts';
import { createPrivateDirectory, syncDirectory } from '../../system/sync-files.ts';
import type { StoreFiles } from '../store/store-files.ts';
import { companionSuffixes, pinnedWalSuffix, temporarySuffixes } from '../wal/file-names.ts';
import { attempt, directoryError } from './directory-error.ts';

export const CLUSTER_FILE = 'cluster.json';

/**
 * The file that marks a backup as incomplete, and records its cluster ID as JSON. Its name looks
 * like that of a store, which prevents a new cluster from being created in the directory. No node
 * can have this name.
 */
export const UNFINISHED_FILE = '_unfinished.db';

/** The manifest of one copy of a continuous backup. */
export const FOLLOW_MANIFEST = 'follow.json';

/**
 * An empty file that shows that a backup was written with a manifest, even if a copy has lost that manifest.
 * Its name sorts before `cluster.json`, so an interrupted copy that could open normally has it.
 */
export const BACKUP_MARKER = 'backup.flag';

/** The subdirectory of a continuous backup's target that holds its copies and working files. */
export const COPIES_DIRECTORY = '.copies';

/** The file in {@link COPIES_DIRECTORY} that identifies the last restore point. */
export const RESTORE_POINT_FILE = 'last-state';

/** The file in each data directory that is locked while the directory is open. */
export const LOCK_FILE = 'ringlet.lock';

/**
 * The subdirectory of the high-water marks, which are kept apart from the stores. If an older copy
 * of a node's files is restored, the newer mark remains and reveals the rollback.
 */
export const MARKS_DIRECTORY = 'marks';

/**
 * Validates a path, creates the directory if it is missing, and returns its real path.
 *
 * @param model Another directory of the same cluster. If this process runs as root, new directories
 * get the owner of `model`. By default they belong to the user of this process.
 */
export function prepareDirectory(name: string, model?: string): string {
  checkName(name);
  const { R_OK, W_OK, X_OK } = fs.constants;
  attempt(name, () => createDirectories(path.resolve(name), model));
  return checkDirectory(name, R_OK | W_OK | X_OK);
}

/**
 * Checks that a directory exists and is accessible, and returns its real path. The name may contain
 * links.
 *
 * @param access The required permissions, as a mode for `fs.access`.
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME
 */
export function checkDirectory(name: string, access: number): string {
  checkName(name);
  return attempt(name, () => {
    if (!fs.statSync(name).isDirectory()) {
      throw directoryError(
        'RINGLET_DATADIR',
        name,
        'the path is not a directory',
        'Pass the path of a directory.',
      );
    }
    fs.accessSync(name, access);
    return fs.realpathSync(name);
  });
}

/**
 * Creates a directory and its parents. `mkdirSync` with `recursive` cannot be used, because it
 * never returns if the system refuses to create a parent, as in /proc.
 */
function createDirectories(directory: string, model?: string): void {
  if (fs.lstatSync(directory, { throwIfNoEntry: false }) !== undefined) return;
  const parent = path.dirname(directory);
  if (parent !== directory) createDirectories(parent, model);
  try {
    if (model === undefined) fs.mkdirSync(directory, { mode: 0o700 });
    else createPrivateDirectory(directory, model);
  } catch (error) {
    // Another process that shares the new directory may have created it concurrently.
    if (codeOf(error) !== 'EEXIST') throw error;
  }
  syncDirectory(parent);
}

/**
 * Rejects a string that is not a valid path for a data directory. @throws {RingletError}
 * RINGLET_DATADIR_NAME
 */
export function checkName(name: string): void {
  const found = findNameProblem(name);
  if (found !== null) throw directoryError('RINGLET_DATADIR_NAME', name, ...found);
}

function findNameProblem(name: string): [reason: string, advice: string] | null {
  if (name === '') return ['the path is empty', 'Pass the path of a directory.'];
  if (name.includes('\0')) return ['the path contains a NUL byte', 'Remove it from the path.'];
  if (name.trim() !== name)
    return ['the path starts or ends with whitespace', 'Remove the whitespace.'];
  if (name.startsWith('file:'))
    return ['it is a URL instead of a path', 'Convert it with `fileURLToPath()` from `node:url`.'];
  if (name === ':memory:')
    return [
      'it is not the path of a directory',
      "Pass a directory path. For an in-memory cluster, set `durability: 'memory'` instead.",
    ];
  if (/^~[/\\]/.test(name))
    return [
      'the path starts with ~, which only shells expand',
      'Build the path with `os.homedir()`.',
    ];
  return findRemoteProblem(name);
}

/**
 * Rejects a `cluster.json` or lock file that is a link. @throws {RingletError} RINGLET_DATADIR_LINK
 */
export function checkClusterLinks(directory: string): void {
  checkLinks(directory, [CLUSTER_FILE, LOCK_FILE, `${LOCK_FILE}-journal`]);
}

/** Rejects node files that are links. @throws {RingletError} RINGLET_DATADIR_LINK */
export function checkNodeLinks(directory: string, nodeIds: readonly string[]): void {
  checkLinks(directory, nodeIds.flatMap(storeFiles));
}

/**
 * Rejects symbolic and hard links, through which two clusters or two nodes could write to the same
 * file.
 */
function checkLinks(directory: string, names: readonly string[]): void {
  for (const name of names) {
    const file = path.join(directory, name);
    const status = fs.lstatSync(file, { throwIfNoEntry: false });
    if (status === undefined) continue;
    if (!status.isFile()) {
      throw directoryError(
        'RINGLET_DATADIR_LINK',
        file,
        'it is a symbolic link or not a regular file',
        'Replace it with a regular file. To keep data elsewhere, link to the whole data directory instead.',
      );
    }
    if (status.nlink > 1 && !isPinnedWal(file, status)) {
      throw directoryError(
        'RINGLET_DATADIR_LINK',
        file,
        `the file has ${status.nlink} hard links, so another cluster could write to it`,
        'Replace it with a real copy, or delete the other links.',
      );
    }
  }
}

/** Returns true if a file's only links are the two that SQLite's WAL has during a checkpoint. */
function isPinnedWal(file: string, { nlink, ino, ctimeMs }: fs.Stats): boolean {
  const storePath = file.slice(0, file.lastIndexOf('-wal'));
  const names = [`${storePath}-wal`, storePath + pinnedWalSuffix];
  if (nlink !== 2 || !names.includes(file)) return false;
  const statusOf = (name: string) => fs.lstatSync(name, { throwIfNoEntry: false });
  if (names.every((name) => statusOf(name)?.ino === ino)) return true;
  // A running cluster may have ended its checkpoint, or started the next, since the links were counted.
  const latest = statusOf(file);
  return latest?.nlink !== nlink || latest.ctimeMs !== ctimeMs;
}

/** Returns the names of all files that a node may have, relative to its directory. */
export function storeFiles(nodeId: string): string[] {
  const ends = ['', ...companionSuffixes, ...temporarySuffixes];
  return [...ends.map((end) => `${nodeId}.db${end}`), markFile(nodeId)];
}

/** Returns the path of a node's store file. @throws {RingletError} RINGLET_NODE_ID */
export function storePathIn(directory: string, nodeId: string): string {
  checkNodeId(nodeId);
  return path.join(directory, `${nodeId}.db`);
}

/** Returns the path of a node's high-water mark. @throws {RingletError} RINGLET_NODE_ID */
export function markPathIn(directory: string, nodeId: string): string {
  checkNodeId(nodeId);
  return path.join(directory, markFile(nodeId));
}

/**
 * Returns the paths of a node's store file and high-water mark. @throws {RingletError}
 * RINGLET_NODE_ID
 */
export function storeFilesIn(directory: string, nodeId: string): StoreFiles {
  return { storePath: storePathIn(directory, nodeId), markPath: markPathIn(directory, nodeId) };
}

function markFile(nodeId: string): string {
  return path.join(MARKS_DIRECTORY, `${nodeId}.mark`);
}

/**
 * Creates the subdirectory of the high-water marks if it is missing.
 *
 * @throws {RingletError} RINGLET_DATADIR_LINK
 */
export function createMarksDirectory(directory: string): void {
  const marks = path.join(directory, MARKS_DIRECTORY);
  const status = fs.lstatSync(marks, { throwIfNoEntry: false });
  if (status === undefined) {
    createPrivateDirectory(marks);
    syncDirectory(directory);
  } else if (!status.isDirectory()) {
    throw directoryError(
      'RINGLET_DATADIR_LINK',
      marks,
      'it is a symbolic link or not a directory',
      'Replace it with a real directory.',
    );
  }
}

/**
 * Fsyncs a data directory and its `marks` subdirectory, so that created, renamed and deleted files
 * are durable.
 */
export function syncDirectoryEntries(directory: string): void {
  syncDirectory(path.join(directory, MARKS_DIRECTORY));
  syncDirectory(directory);
}

export function isWritable(directory: string): boolean {
  try {
    fs.accessSync(directory, fs.constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
