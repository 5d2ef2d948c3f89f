/**
 * The link `latest` in the target of a continuous backup, which points to one of the two copies.
 *
 * On Unix it is a relative symbolic link, and one rename replaces it atomically. On Windows it is a
 * junction, because creating a symbolic link requires a privilege. Windows cannot rename over a
 * junction, so the old one is moved aside first, and the name is missing between the two renames.
 *
 * Invariant: if the process is killed between those renames, {@link LatestLink.recover} puts the old
 * link back.
 */
import fs from 'node:fs';
import path from 'node:path';
import { codeOf, messageOf } from '../../../../lib/core/errors.ts';
import { renameFile } from '../../../system/rename-file.ts';
import { FatalBackupError } from './fatal-backup-error.ts';

/** The codes with which file systems report that they have no links. Windows reports EISDIR on FAT. */
const UNSUPPORTED_CODES: readonly unknown[] = ['EPERM', 'ENOTSUP', 'ENOSYS', 'EINVAL', 'EISDIR'];

export class LatestLink {
  private readonly path: string;
  private readonly copiesPath: string;
  private readonly newPath: string;
  private readonly oldPath: string;
  private readonly isJunction: boolean;

  constructor(link: string, copiesPath: string, isJunction = process.platform === 'win32') {
    this.path = link;
    this.copiesPath = copiesPath;
    this.newPath = path.join(copiesPath, 'new-link');
    this.oldPath = path.join(copiesPath, 'old-link');
    this.isJunction = isJunction;
  }

  /** Checks that links can be created in the target. @throws {FatalBackupError} if they cannot */
  checkSupport(): void {
    try {
      this.create(this.copiesPath);
    } catch (error) {
      if (!UNSUPPORTED_CODES.includes(codeOf(error))) throw error;
      const kind = this.isJunction ? 'junctions' : 'symbolic links';
      const volume = this.isJunction ? 'a local NTFS volume' : 'a file system that supports them';
      throw new FatalBackupError(
        path.dirname(this.path),
        `${kind} cannot be created there (${messageOf(error)})`,
        `Choose a target on ${volume}, or make scheduled backups without --follow.`,
      );
    }
    removeLink(this.newPath);
  }

  /** Repairs the link after an interrupted switch, or after the target was moved. */
  recover(): void {
    if (exists(this.oldPath) && !exists(this.path)) renameFile(this.oldPath, this.path);
    if (!isLink(this.path)) return;
    // A junction holds an absolute path, which is wrong once the target has another drive letter.
    const linked = path.resolve(path.dirname(this.path), fs.readlinkSync(this.path));
    const own = path.join(this.copiesPath, path.basename(linked));
    const isCopy = path.basename(path.dirname(linked)) === path.basename(this.copiesPath);
    if (isCopy && linked !== own && fs.existsSync(own)) this.pointTo(own);
  }

  /** Switches the link to a copy. The caller must fsync the directory. */
  pointTo(copyPath: string): void {
    this.create(copyPath);
    // A real directory is never moved aside, so the rename fails as it does on Unix.
    const movesAside = this.isJunction && isLink(this.path);
    if (movesAside) {
      removeLink(this.oldPath);
      renameFile(this.path, this.oldPath);
    }
    try {
      renameFile(this.newPath, this.path);
    } catch (error) {
      if (movesAside && !exists(this.path)) renameFile(this.oldPath, this.path);
      throw error;
    }
    try {
      if (movesAside) removeLink(this.oldPath);
    } catch {
      // The error is ignored, because the link already points to the new copy. The next switch
      // removes the old link that was moved aside.
    }
  }

  private create(directory: string): void {
    removeLink(this.newPath);
    if (this.isJunction) fs.symlinkSync(directory, this.newPath, 'junction');
    else fs.symlinkSync(path.relative(path.dirname(this.path), directory), this.newPath, 'dir');
  }
}

/** Unlike `fs.existsSync`, this is also true for a dangling link. */
function exists(file: string): boolean {
  return fs.lstatSync(file, { throwIfNoEntry: false }) !== undefined;
}

function isLink(file: string): boolean {
  return fs.lstatSync(file, { throwIfNoEntry: false })?.isSymbolicLink() === true;
}

function removeLink(link: string): void {
  if (exists(link)) fs.unlinkSync(link);
}
