/**
 * Creates and opens private files, and makes file contents and directory entries durable with
 * fsync.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf } from '../../lib/core/errors.ts';
import { inheritDirectoryOwner, inheritOwner } from './file-owner.ts';
import { renameFile } from './rename-file.ts';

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

export function ignoreUnsupported(error: unknown): void {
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
