/**
 * How far a move has got, in a file, so that a killed one goes on where it was.
 *
 * Invariant: all that the file says has happened. What happened may be missing, and is then done again. So nobody waits for
 * the file, and it is replaced as a whole.
 */
import fs from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { renameFileAsync } from '../../workers/system/rename-file.ts';
import { syncDirectory } from '../../workers/system/sync-files.ts';
import type { Item } from './items.ts';

/** Raise it when an older `ringlet` could not go on with the file. */
const FORMAT = 1;

/** How far a table, or a share of it, has been read. */
export interface SegmentProgress {
  /** The key of the last item that is done with. */
  after: Item | null;
  isDone: boolean;
}

/** All items of one side. Those of a bucket have the same hash of their keys. */
export interface SideSums {
  readonly segments: SegmentProgress[];
  /** The items of each bucket. */
  readonly counts: number[];
  /** The sum of the digests of each bucket. */
  readonly digests: number[];
}

export interface TableProgress {
  readonly segments: SegmentProgress[];
  itemCount: number;
  /** Bytes of the items as JSON. */
  byteCount: number;
  /** The stream's shards, and up to where the changes of each were copied. `null`: there is no stream. */
  readonly shards: Record<string, string> | null;
  /** Changes before this time were copied with the items. In seconds since 1970, by the clock of the source. */
  readonly sinceSeconds: number;
  /** The comparison, once it has begun. */
  sums: { readonly from: SideSums; readonly to: SideSums } | null;
}

interface Content {
  readonly format: number;
  readonly from: string;
  readonly to: string;
  readonly tables: Record<string, TableProgress>;
  /** The move may go on, but need not: another one replaces the file. */
  isDone?: boolean;
}

/** The file cannot be used for this move. */
export class ProgressFileError extends Error {
  override readonly name = 'ProgressFileError';
}

export class ProgressFile {
  readonly path: string;
  /** An earlier run of this move has left the file. */
  readonly isGoingOn: boolean;
  private readonly content: Content;
  private isStale = false;
  /** The file would be found after a loss of power. Without it the target's items would look like those of somebody else. */
  private isLasting = false;
  private writing: Promise<void> | null = null;

  /**
   * Reads the file, if there is one.
   *
   * @param from The source, as a text that stays the same when the command is repeated.
   * @throws {ProgressFileError} if the file belongs to another move, or is something else
   */
  static open(path: string, from: string, to: string): ProgressFile {
    const content = readContent(path);
    if (content?.from === from && content.to === to) {
      return new ProgressFile(path, { ...content, isDone: false }, true);
    }
    if (content === null || content.isDone === true) {
      return new ProgressFile(path, { format: FORMAT, from, to, tables: {} }, false);
    }
    throw new ProgressFileError(
      `The progress file ${path} belongs to an unfinished migration from "${content.from}" to "${content.to}". Finish that migration, delete the file, or choose another file with --progress.`,
    );
  }

  private constructor(path: string, content: Content, isGoingOn: boolean) {
    this.path = path;
    this.isGoingOn = isGoingOn;
    this.content = content;
  }

  table(name: string): TableProgress | undefined {
    return Object.hasOwn(this.content.tables, name) ? this.content.tables[name] : undefined;
  }

  add(name: string, progress: TableProgress): Promise<void> {
    this.content.tables[name] = progress;
    return this.save();
  }

  /**
   * Writes the present state soon. Wait for it only where the next step rests on the file.
   *
   * @throws {ProgressFileError}
   */
  save(): Promise<void> {
    this.isStale = true;
    this.writing ??= this.write().finally(() => {
      this.writing = null;
    });
    return this.writing;
  }

  /** Waits until nothing is being written, whether that succeeds or not. */
  async ended(): Promise<void> {
    await this.writing?.catch(() => {});
  }

  /** Keeps the file for a further run of this move, without barring other moves. */
  finish(): Promise<void> {
    this.content.isDone = true;
    return this.save();
  }

  async remove(): Promise<void> {
    await this.ended();
    await rm(this.path, { force: true });
  }

  private async write(): Promise<void> {
    while (this.isStale) {
      this.isStale = false;
      try {
        await writeFile(`${this.path}.new`, JSON.stringify(this.content), { flush: true });
        await renameFileAsync(`${this.path}.new`, this.path);
        if (!this.isLasting) syncDirectory(dirname(this.path));
        this.isLasting = true;
      } catch (error) {
        throw new ProgressFileError(
          `Cannot save the migration progress: ${(error as Error).message}. Pass a writable path with --progress.`,
        );
      }
    }
  }
}

function readContent(path: string): Content | null {
  let text: string;
  try {
    text = fs.readFileSync(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw new ProgressFileError(
      `Cannot read the progress file: ${(error as Error).message}. Choose another path with --progress.`,
    );
  }
  try {
    const content = JSON.parse(text) as Content;
    if (content.format === FORMAT) return content;
  } catch {
    // The message below fits this too.
  }
  throw new ProgressFileError(
    `${path} is not a progress file that this version of Ringlet can read. Choose another file with --progress.`,
  );
}
