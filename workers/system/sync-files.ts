/**
 * Creates and opens private files, and makes file contents and directory entries durable with
 * fsync.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../lib/core/errors.ts';
import { inheritDirectoryOwner, inheritOwner } from './file-owner.ts';
import { renameFile, renameFileAsync } from './rename-file.ts';

/**
 * Opens a file for reading and writing, or creates it with owner-only access. It does not follow a
 * symbolic link.
 */
export function openPrivateFile(file: string): number {
  const { O_RDWR, O_CREAT, O_NOFOLLOW } = fs.constants;
  const descriptor = fs.openSync(file, O_RDWR | O_CREAT | (O_NOFOLLOW ?? 0), 0o600);
  inheritOwner(descriptor, file);
  return descriptor;
}

/** Creates a file that only its owner can access. It fails with `EEXIST` if the name is taken. */
export function createPrivateFile(file: string, content: string | Uint8Array = ''): void {
  const descriptor = fs.openSync(file, 'wx', 0o600);
  try {
    inheritOwner(descriptor, file);
    fs.writeFileSync(descriptor, content);
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Creates a directory that only its owner can access.
 *
 * @param model If this process is root, the owner of this directory gets the new one.
 */
export function createPrivateDirectory(directory: string, model = path.dirname(directory)): void {
  fs.mkdirSync(directory, { mode: 0o700 });
  inheritDirectoryOwner(directory, model);
}

/**
 * Atomically and durably renames a complete file to its final name, replacing any existing file.
 */
export function publishFile(complete: string, name: string): void {
  syncFile(complete);
  renameFile(complete, name);
  syncDirectory(path.dirname(name));
}

/** Fsyncs a directory, which makes the creation, renaming and deletion of its files durable. */
export function syncDirectory(directory: string): void {
  // Windows cannot open a directory, but its file system keeps renames in order by itself.
  if (process.platform === 'win32') return;
  const descriptor = fs.openSync(directory, 'r');
  try {
    fs.fsyncSync(descriptor);
  } catch (error) {
    ignoreUnsupported(error);
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Returns true for EINVAL, which means that the file system cannot fsync directories. Any other error
 * may mean lost data.
 */
export function isUnsupportedSync(error: unknown): boolean {
  return codeOf(error) === 'EINVAL';
}

function ignoreUnsupported(error: unknown): void {
  if (!isUnsupportedSync(error)) throw error;
}

/** Fsyncs the content of a file, if the file exists. */
export function syncFile(file: string): void {
  if (!fs.existsSync(file)) return;
  const descriptor = fs.openSync(file, 'r+');
  try {
    fs.fdatasyncSync(descriptor);
  } finally {
    fs.closeSync(descriptor);
  }
}

/**
 * Replaces a file atomically and durably, without blocking this thread on the disk.
 *
 * @param unfinished The temporary name of the new file, on the same disk.
 * @param mayContinue Called with the status of the directory before anything is created in it, and
 * with that of the new file before the rename.
 * @returns the status of the new file, or `null` if `mayContinue` returned false
 */
export async function publishInBackground(
  { name, unfinished }: { readonly name: string; readonly unfinished: string },
  text: string,
  mayContinue: (status: fs.Stats) => boolean,
): Promise<fs.Stats | null> {
  const parent = path.dirname(name);
  if (!mayContinue(await fs.promises.stat(parent))) return null;
  await fs.promises.rm(unfinished, { force: true });
  const file = await fs.promises.open(unfinished, 'wx', 0o600);
  inheritOwner(file.fd, unfinished);
  const status = await file
    .writeFile(text)
    .then(() => file.datasync())
    .then(() => file.stat())
    .finally(() => file.close());
  if (!mayContinue(status)) return null;
  await renameFileAsync(unfinished, name);
  if (process.platform === 'win32') return status;
  const handle = await fs.promises.open(parent, 'r');
  await handle
    .sync()
    .catch(ignoreUnsupported)
    .finally(() => handle.close());
  return status;
}
