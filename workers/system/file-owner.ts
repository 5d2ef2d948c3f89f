/**
 * Gives the files that root creates to the owner of their directory, as SQLite does with its own log
 * files. Otherwise, one run with `sudo` would lock the owner out, because all files are private.
 *
 * Invariant: ownership changes only through a file descriptor, and never for a file with a second
 * hard link. The directory's owner therefore cannot use a link to obtain another of root's files.
 */
import fs from 'node:fs';
import path from 'node:path';

/**
 * Gives an open file or directory to the owner of its parent directory. It does nothing unless this
 * process is root, and it never fails.
 *
 * @param model The directory whose owner gets the file.
 */
export function inheritOwner(descriptor: number, file: string, model = path.dirname(file)): void {
  if (!isRoot()) return;
  try {
    const { uid, gid } = fs.statSync(model);
    if (uid === 0) return;
    const status = fs.fstatSync(descriptor);
    if (status.uid !== 0 || (!status.isDirectory() && status.nlink > 1)) return;
    fs.fchownSync(descriptor, uid, gid);
  } catch {
    // Some file systems and containers do not allow changing the owner. This process can use the
    // file regardless.
  }
}

/** Like {@link inheritOwner}, for a directory that this process has just created. */
export function inheritDirectoryOwner(directory: string, model?: string): void {
  if (!isRoot()) return;
  const { O_RDONLY, O_DIRECTORY, O_NOFOLLOW } = fs.constants;
  const descriptor = fs.openSync(directory, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  try {
    inheritOwner(descriptor, directory, model);
  } finally {
    fs.closeSync(descriptor);
  }
}

function isRoot(): boolean {
  return process.geteuid?.() === 0;
}
