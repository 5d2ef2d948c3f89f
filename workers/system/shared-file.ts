/**
 * A temporary file through which two processes share a few bytes. It is in memory if the system allows it,
 * so that a slow disk cannot block them. The functions throw the errors of the file system.
 */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { virtualHost } from './virtual-host.ts';

/** `read` and `write` return the number of bytes that they have copied. */
export interface SharedFile {
  read(bytes: Uint8Array, position: number): number;
  write(bytes: Uint8Array, position: number): number;
  close(): void;
}

/** Creates a file that only this user can open, and that will hold at most `size` bytes. */
export function createSharedFile(name: string, size: number): SharedFile {
  if (virtualHost === null) return realFileOf(fs.openSync(pathOf(name), 'wx', 0o600));
  virtualHost.sharedFiles.set(name, new Uint8Array(size));
  return openSharedFile(name);
}

/** Opens another process's file for reading. */
export function openSharedFile(name: string): SharedFile {
  const { O_RDONLY, O_NOFOLLOW = 0, O_NONBLOCK = 0 } = fs.constants;
  if (virtualHost === null)
    return realFileOf(fs.openSync(pathOf(name), O_RDONLY | O_NOFOLLOW | O_NONBLOCK));
  const content = virtualHost.sharedFiles.get(name);
  if (content === undefined) throw new Error(`The file ${name} does not exist`);
  const copy = (target: Uint8Array, source: Uint8Array): number => {
    target.set(source);
    return source.length;
  };
  return {
    read: (bytes, position) => copy(bytes, content.subarray(position, position + bytes.length)),
    write: (bytes, position) => copy(content.subarray(position), bytes),
    close: () => {},
  };
}

/** Deletes a file's name, if it still exists. Processes that have the file open can still use it. */
export function removeSharedFile(name: string): void {
  try {
    if (virtualHost === null) fs.unlinkSync(pathOf(name));
    else virtualHost.sharedFiles.delete(name);
  } catch {
    // The other process has already deleted it.
  }
}

function pathOf(name: string): string {
  const hasMemory = process.platform === 'linux' && fs.existsSync('/dev/shm');
  return path.join(hasMemory ? '/dev/shm' : os.tmpdir(), name);
}

function realFileOf(descriptor: number): SharedFile {
  return {
    read: (bytes, position) => fs.readSync(descriptor, bytes, 0, bytes.length, position),
    write: (bytes, position) => fs.writeSync(descriptor, bytes, 0, bytes.length, position),
    close: () => fs.closeSync(descriptor),
  };
}
