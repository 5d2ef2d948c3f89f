/**
 * Detects files that are missing, or that were deleted or replaced while they are open. The system
 * goes on accepting writes to such a file, and all of them are lost when it is closed.
 */
import fs from 'node:fs';
import { codeOf } from '../../lib/core/errors.ts';

interface OpenFile {
  readonly path: string;
  readonly ino: number;
  readonly dev: number;
}

/** Remembers which files are at these paths now. */
export class OpenFiles {
  private readonly files: readonly OpenFile[];

  /** Paths without a file are ignored. */
  constructor(paths: readonly string[]) {
    this.files = paths.flatMap((path) => {
      const status = fs.statSync(path, { throwIfNoEntry: false });
      return status === undefined ? [] : [{ path, ino: status.ino, dev: status.dev }];
    });
  }

  /** Takes a few microseconds. @throws {Error} if a file was deleted or replaced */
  check(): void {
    for (const { path, ino, dev } of this.files) {
      const status = fs.statSync(path, { throwIfNoEntry: false });
      if (status?.ino === ino && status.dev === dev) continue;
      const what = status === undefined ? 'deleted' : 'replaced';
      throw new Error(`the file ${JSON.stringify(path)} was ${what} while it was open`);
    }
  }
}

/** Opens or reads a file that may be missing. @returns `null` if it is */
export function ifExists<Result>(use: () => Result): Result | null {
  try {
    return use();
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw error;
  }
}
