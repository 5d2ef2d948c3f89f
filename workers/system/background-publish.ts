/**
 * Replaces a file in the background, on an I/O thread if libuv's pool is congested.
 *
 * Invariant: an abandoned attempt in the pool never touches the files of a later one, even of another process.
 * Each attempt has a unique temporary file, and first deletes those of earlier attempts, so a rename that is
 * already queued finds nothing to rename.
 */
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { inheritOwner } from './file-owner.ts';
import { ioThreads } from './io-threads.ts';
import { renameFileAsync } from './rename-file.ts';
import { ignoreUnsupported } from './sync-files.ts';
import { type FileIdentity, threadPool } from './thread-pool.ts';

interface Names {
  readonly name: string;
  readonly unfinished: string;
}

type Guard = (status: FileIdentity) => boolean;

/**
 * Replaces a file atomically and durably, without blocking this thread on the disk.
 *
 * @param unfinished The prefix of the new file's temporary name, on the same disk.
 * @param mayContinue Called with the status of the directory before anything is created in it, and
 * with that of the new file before the rename.
 * @returns the status of the new file, or `null` if `mayContinue` returned false
 */
export function publishInBackground(
  names: Names,
  text: string,
  mayContinue: Guard,
): Promise<FileIdentity | null> {
  let isAbandoned = false;
  return threadPool.run(
    () => publishInPool(names, text, (status) => !isAbandoned && mayContinue(status)),
    () => {
      isAbandoned = true;
      return publishOnIoThread(names, text, mayContinue);
    },
  );
}

/** Returns the paths of the temporary files among the entries of their directory. */
function temporaryFiles(unfinished: string, entries: readonly string[]): string[] {
  return entries
    .filter((entry) => entry.startsWith(path.basename(unfinished)))
    .map((entry) => path.join(path.dirname(unfinished), entry));
}

async function publishInPool(
  { name, unfinished }: Names,
  text: string,
  mayContinue: Guard,
): Promise<FileIdentity | null> {
  const parent = path.dirname(name);
  const own = `${unfinished}-${randomUUID()}`;
  const directory = await fs.promises.stat(parent);
  if (!mayContinue(directory)) return null;
  const entries = await fs.promises.readdir(path.dirname(unfinished));
  for (const stale of temporaryFiles(unfinished, entries))
    if (mayContinue(directory)) await fs.promises.rm(stale, { force: true });
  if (!mayContinue(directory)) return null;
  const file = await fs.promises.open(own, 'wx', 0o600);
  inheritOwner(file.fd, own);
  let status: FileIdentity;
  try {
    status = await file
      .writeFile(text)
      .then(() => file.datasync())
      .then(() => file.stat())
      .finally(() => file.close());
    if (!mayContinue(status)) return null;
    await renameFileAsync(own, name);
  } finally {
    await fs.promises.rm(own, { force: true });
  }
  if (process.platform === 'win32') return status;
  const handle = await fs.promises.open(parent, 'r');
  await handle
    .sync()
    .catch(ignoreUnsupported)
    .finally(() => handle.close());
  return status;
}

async function publishOnIoThread(
  { name, unfinished }: Names,
  text: string,
  mayContinue: Guard,
): Promise<FileIdentity | null> {
  const parent = path.dirname(name);
  const own = `${unfinished}-${randomUUID()}`;
  if (!mayContinue(await ioThreads.call('stat', [parent]))) return null;
  const entries = await ioThreads.call<string[]>('readdir', [path.dirname(unfinished)]);
  for (const stale of temporaryFiles(unfinished, entries))
    await ioThreads.call('rm', [stale, { force: true }]);
  const file = await ioThreads.call<number>('open', [own, 'wx', 0o600]);
  inheritOwner(file, own);
  const status = await ioThreads
    .call('writeFile', [file, text])
    .then(() => ioThreads.call('fdatasync', [file]))
    .then(() => ioThreads.call<FileIdentity>('fstat', [file]))
    .finally(() => ioThreads.call('close', [file]));
  if (!mayContinue(status)) return null;
  await renameFileAsync(own, name, undefined, (...paths) => ioThreads.call('rename', paths));
  if (process.platform === 'win32') return status;
  const directory = await ioThreads.call<number>('open', [parent, 'r']);
  await ioThreads
    .call('fsync', [directory])
    .catch(ignoreUnsupported)
    .finally(() => ioThreads.call('close', [directory]));
  return status;
}
