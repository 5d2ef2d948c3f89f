/**
 * Names and paths of the files in a data folder.
 *
 * Invariant: no file name is made of a user's key, and no file in the folder is reached through a
 * link.
 */
import fs from 'node:fs';
import path from 'node:path';
import { checkNodeId } from '../../lib/config.ts';
import { codeOf } from '../../lib/errors.ts';
import { companionSuffixes } from '../journal/file-names.ts';
import type { StoreFiles } from '../link/thread-messages.ts';
import { syncDirectory } from '../system/sync-files.ts';
import { attempt, directoryError } from './directory-error.ts';

export const CLUSTER_FILE = 'cluster.json';

/** The file in each data folder that is locked while the folder is open. */
export const LOCK_FILE = 'ringlet.lock';

/**
 * The folder of the high-water marks. They are kept apart from the stores. If somebody restores an
 * older copy of a node's files, the newer mark stays, and shows that the copy is old.
 */
export const MARKS_FOLDER = 'marks';

/** Checks a name, creates the folder if it is missing, and returns its real path. */
export function prepareDirectory(name: string): string {
  checkName(name);
  const { R_OK, W_OK, X_OK } = fs.constants;
  attempt(name, () => createDirectories(path.resolve(name)));
  return checkDirectory(name, R_OK | W_OK | X_OK);
}

/**
 * The real path of an existing folder. The name may lead to it through links.
 *
 * @param access What the process must be allowed to do in it, as `fs.access` takes it.
 * @throws {RingletError} RINGLET_DATADIR, RINGLET_DATADIR_NAME
 */
export function checkDirectory(name: string, access: number): string {
  checkName(name);
  return attempt(name, () => {
    if (!fs.statSync(name).isDirectory()) {
      throw directoryError('RINGLET_DATADIR', name, 'not a directory');
    }
    fs.accessSync(name, access);
    return fs.realpathSync(name);
  });
}

/**
 * Creates a folder with its parents. `mkdirSync` with `recursive` is no alternative: it never
 * returns where the system denies a folder's parent, as in /proc.
 */
function createDirectories(directory: string): void {
  if (fs.lstatSync(directory, { throwIfNoEntry: false }) !== undefined) return;
  const parent = path.dirname(directory);
  if (parent !== directory) createDirectories(parent);
  try {
    fs.mkdirSync(directory, { mode: 0o700 });
  } catch (error) {
    // Processes that share a new folder start together, and another one was first.
    if (codeOf(error) !== 'EEXIST') throw error;
  }
  syncDirectory(parent);
}

/** @throws {RingletError} RINGLET_DATADIR_NAME */
export function checkName(name: string): void {
  const problem =
    name === ''
      ? 'empty'
      : name.includes('\0')
        ? 'has a NUL byte'
        : name.trim() !== name
          ? 'has white space at an end'
          : name.startsWith('file:')
            ? 'a URI'
            : name === ':memory:'
              ? 'not a directory'
              : /^~[/\\]/.test(name)
                ? 'begins with ~, which only shells expand; use os.homedir()'
                : null;
  if (problem !== null) throw directoryError('RINGLET_DATADIR_NAME', name, problem);
}

/** @throws {RingletError} RINGLET_DATADIR_LINK */
export function checkClusterLinks(directory: string): void {
  checkLinks(directory, [CLUSTER_FILE, LOCK_FILE, `${LOCK_FILE}-journal`]);
}

/** @throws {RingletError} RINGLET_DATADIR_LINK */
export function checkNodeLinks(directory: string, nodeIds: readonly string[]): void {
  checkLinks(directory, nodeIds.flatMap(storeFiles));
}

/** Refuses links. Through a link two clusters, or two nodes, could write to the same file. */
function checkLinks(directory: string, names: readonly string[]): void {
  for (const name of names) {
    const file = path.join(directory, name);
    const status = fs.lstatSync(file, { throwIfNoEntry: false });
    if (status === undefined) continue;
    if (!status.isFile()) {
      throw directoryError('RINGLET_DATADIR_LINK', file, 'a link or not a regular file');
    }
    if (status.nlink > 1) {
      throw directoryError('RINGLET_DATADIR_LINK', file, `${status.nlink} names lead to this file`);
    }
  }
}

/** The names of all files that a node may have in the folder. */
export function storeFiles(nodeId: string): string[] {
  const ends = ['', ...companionSuffixes, '.new'];
  return [...ends.map((end) => `${nodeId}.db${end}`), markFile(nodeId)];
}

/** The path of a node's store file. @throws {RingletError} RINGLET_NODE_ID */
export function storePathIn(directory: string, nodeId: string): string {
  checkNodeId(nodeId);
  return path.join(directory, `${nodeId}.db`);
}

/** The path of a node's high-water mark. @throws {RingletError} RINGLET_NODE_ID */
export function markPathIn(directory: string, nodeId: string): string {
  checkNodeId(nodeId);
  return path.join(directory, markFile(nodeId));
}

/** The paths of a node's store file and of its mark. @throws {RingletError} RINGLET_NODE_ID */
export function storeFilesIn(directory: string, nodeId: string): StoreFiles {
  return { storePath: storePathIn(directory, nodeId), markPath: markPathIn(directory, nodeId) };
}

function markFile(nodeId: string): string {
  return path.join(MARKS_FOLDER, `${nodeId}.mark`);
}

/**
 * Creates the folder of the high-water marks if it is missing.
 *
 * @throws {RingletError} RINGLET_DATADIR_LINK
 */
export function createMarksFolder(directory: string): void {
  const folder = path.join(directory, MARKS_FOLDER);
  const status = fs.lstatSync(folder, { throwIfNoEntry: false });
  if (status === undefined) {
    fs.mkdirSync(folder, { mode: 0o700 });
    syncDirectory(directory);
  } else if (!status.isDirectory()) {
    throw directoryError('RINGLET_DATADIR_LINK', folder, 'a link or not a directory');
  }
}

/** Makes durable which files there are. */
export function syncNames(directory: string): void {
  syncDirectory(path.join(directory, MARKS_FOLDER));
  syncDirectory(directory);
}

export function isWritable(folder: string): boolean {
  try {
    fs.accessSync(folder, fs.constants.W_OK);
    return true;
  } catch {
    return false;
  }
}
