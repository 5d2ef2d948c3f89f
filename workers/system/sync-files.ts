/** Opens files that are this program's own, and makes files and their names durable. */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../lib/core/errors.ts';
import { inheritDirectoryOwner, inheritOwner } from './file-owner.ts';
import { renameFile, renameFileAsync } from './rename-file.ts';

/** Opens a file for reading and writing, or creates it for this user alone. Follows no link. */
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

/** Gives a complete file its name, durably. It replaces the file that has the name. */
export function publishFile(complete: string, name: string): void {
  syncFile(complete);
  renameFile(complete, name);
  syncDirectory(path.dirname(name));
}

/** Makes changes of file names in a folder durable. */
export function syncDirectory(directory: string): void {
  // Windows cannot open a folder. There the file system itself keeps renames in order.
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

/** A file system that cannot fsync directories reports EINVAL. Any other error may mean lost data. */
function ignoreUnsupported(error: unknown): void {
  if (codeOf(error) !== 'EINVAL') throw error;
}

/** Makes the content of a file durable, if the file exists. */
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
 * Replaces a file, atomically and durably, without making this thread wait for the disk.
 *
 * @param unfinished The name of the new file until it is complete, on the same disk.
 * @param mayContinue Asked of the folder before anything is made in it, and of the new file before it gets the name.
 * @returns the new file; `null` if `mayContinue` has said no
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
