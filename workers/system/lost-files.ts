/**
 * Detects files that are missing, or that were deleted or replaced while open. The operating system
 * keeps accepting writes to such a file, and all of them are lost when it is closed.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';

interface OpenFile {
  readonly path: string;
  readonly ino: number;
  readonly dev: number;
}

/**
 * Remembers the inodes that a set of paths currently refer to, in order to detect later changes.
 */
export class OpenFiles {
  private readonly files: readonly OpenFile[];

  /** Paths at which no file exists are ignored. */
  constructor(paths: readonly string[]) {
    this.files = paths.flatMap((path) => {
      const status = fs.statSync(path, { throwIfNoEntry: false });
      return status === undefined ? [] : [{ path, ino: status.ino, dev: status.dev }];
    });
  }

  /**
   * Throws if one of the files has been deleted or replaced. The check takes a few microseconds.
   */
  check(): void {
    for (const { path, ino, dev } of this.files) {
      const status = fs.statSync(path, { throwIfNoEntry: false });
      if (status?.ino === ino && status.dev === dev) continue;
      const what = status === undefined ? 'deleted' : 'replaced';
      throw new Error(`the file ${JSON.stringify(path)} was ${what} while it was open`);
    }
  }
}

/** Runs an operation on a file, and returns `null` if the file does not exist. */
export function ifExists<Result>(use: () => Result): Result | null {
  try {
    return use();
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw error;
  }
}
