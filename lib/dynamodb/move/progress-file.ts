/**
 * The checkpoint file of a migration, from which an interrupted run resumes.
 *
 * Invariant: everything that the file records has happened. The file may lag behind, in which case
 * that work is redone. Saves therefore run in the background, and each replaces the file
 * atomically.
 */

import { rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { readJsonText } from '../../../workers/system/json-file.ts';
import { renameFileAsync } from '../../../workers/system/rename-file.ts';
import { syncDirectory } from '../../../workers/system/sync-files.ts';
import { resourceAdviceFor } from '../../../workers/system/system-errors.ts';
import type { Item } from './items.ts';

/**
 * The version of the file format. Increment it when an older `ringlet` could not resume from the
 * file.
 */
const FORMAT = 1;

/** The scan position in one segment of a parallel table scan. */
export interface SegmentProgress {
  /** The key of the last processed item, or `null` if there is none to continue from. */
  after: Item | null;
  isDone: boolean;
}

/**
 * The checksums of one side of a comparison. Items are assigned to buckets by the hash of their
 * key.
 */
export interface BucketChecksums {
  readonly segments: SegmentProgress[];
  /** The number of items in each bucket. */
  readonly counts: number[];
  /** The sum of the item digests in each bucket. */
  readonly digests: number[];
}

export interface TableProgress {
  readonly segments: SegmentProgress[];
  itemCount: number;
  /** The JSON size of the items that have been copied. */
  byteCount: number;
  /**
   * The position up to which each stream shard has been copied, or `null` if the table has no
   * stream.
   */
  readonly shards: Record<string, string> | null;
  /**
   * Changes before this time are covered by the initial scan. It is Unix time in seconds on the
   * source's clock.
   */
  readonly sinceSeconds: number;
  /** The checksums of the comparison in progress, or `null` if none has started. */
  sums: { readonly from: BucketChecksums; readonly to: BucketChecksums } | null;
}

interface Content {
  readonly format: number;
  readonly from: string;
  readonly to: string;
  readonly tables: Record<string, TableProgress>;
  /**
   * True if the migration has finished. It can still be rerun, but another migration may replace
   * the file.
   */
  isDone?: boolean;
}

/**
 * The error for a progress file that cannot be read or written, or belongs to another migration.
 */
export class ProgressFileError extends Error {
  override readonly name = 'ProgressFileError';
}

export class ProgressFile {
  readonly path: string;
  /** True if the file was left by an earlier run of the same migration. */
  readonly isResumed: boolean;
  private readonly content: Content;
  private isDirty = false;
  /**
   * True once the progress file's directory entry is fsynced. If a power loss removed the file, the
   * next run would mistake the items that were already copied for an application's data.
   */
  private isDurable = false;
  private writing: Promise<void> | null = null;

  /**
   * Loads the file if it exists, or starts with empty progress.
   *
   * @param from Identifies the source, and must be the same in every run of the command.
   * @throws {ProgressFileError} If the file belongs to another unfinished migration or is not a
   * progress file.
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

  private constructor(path: string, content: Content, isResumed: boolean) {
    this.path = path;
    this.isResumed = isResumed;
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
   * Saves the current state, coalescing concurrent calls. Await it only if the next step depends on
   * the file.
   *
   * @throws {ProgressFileError}
   */
  save(): Promise<void> {
    this.isDirty = true;
    this.writing ??= this.write().finally(() => {
      this.writing = null;
    });
    return this.writing;
  }

  /** Waits for the save in flight, if any, and ignores its errors. */
  async ended(): Promise<void> {
    await this.writing?.catch(() => {});
  }

  /**
   * Marks the migration as finished. The file stays for a rerun, but no longer blocks other
   * migrations.
   */
  finish(): Promise<void> {
    this.content.isDone = true;
    return this.save();
  }

  async remove(): Promise<void> {
    await this.ended();
    await rm(this.path, { force: true });
  }

  private async write(): Promise<void> {
    while (this.isDirty) {
      this.isDirty = false;
      try {
        // The scan positions are keys of the source's items, so only the owner may read them.
        await writeFile(`${this.path}.new`, JSON.stringify(this.content), {
          flush: true,
          mode: 0o600,
        });
        await renameFileAsync(`${this.path}.new`, this.path);
        if (!this.isDurable) syncDirectory(dirname(this.path));
        this.isDurable = true;
      } catch (error) {
        throw new ProgressFileError(
          `Cannot save the migration progress: ${(error as Error).message}. ${resourceAdviceFor(error) ?? 'Pass a writable path with --progress.'}`,
        );
      }
    }
  }
}

function readContent(path: string): Content | null {
  let text: string;
  try {
    text = readJsonText(path);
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
    // Invalid JSON gets the same error as an unknown format, below.
  }
  throw new ProgressFileError(
    `${path} is not a progress file that this version of Ringlet can read. Choose another file with --progress.`,
  );
}
