/**
 * The set of target items that a map migration has written, kept as digests in memory and in an
 * append-only file. A target item that differs from the source is either an outdated copy or an
 * application's write, and only this set can tell which.
 *
 * Invariant: an item's digest is in the file before the item is written. The file is not fsynced.
 * After a power loss, some items may therefore look like an application's writes, and the migration
 * does not resume without `--replace`.
 */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { resourceAdviceFor } from '../../../workers/system/system-errors.ts';
import { messageOf } from '../../core/errors.ts';
import { ProgressFileError } from './progress-file.ts';

/** The parts of an item that a migration copies. */
export interface ItemContent {
  readonly value: Uint8Array;
  readonly expiresMs: number | null;
}

/**
 * The size of an item's digest. Its first two bytes select one of many `Set` objects, because one
 * `Set` holds at most 2^24 members. The other four bytes are stored in that set.
 */
export const DIGEST_BYTES = 6;
const READ_BYTES = 65_536 * DIGEST_BYTES;

export class WrittenItems implements Disposable {
  private readonly path: string;
  /**
   * The file descriptor, or -1 once the file is closed. An interrupted migration may still try to
   * write after that, when the old descriptor could already refer to another file.
   */
  private file: number;
  private readonly sets = new Map<number, Set<number>>();
  private size = 0;

  /**
   * Opens the file and loads its digests.
   *
   * @param isResumed True if the file is from an earlier run of this migration. Otherwise it is
   * truncated.
   * @throws {ProgressFileError}
   */
  constructor(path: string, isResumed: boolean) {
    this.path = path;
    const { O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
    this.file = withProgressErrors(() =>
      fs.openSync(path, O_RDWR | O_CREAT | (isResumed ? 0 : O_TRUNC), 0o600),
    );
    const part = Buffer.alloc(READ_BYTES);
    for (let length = READ_BYTES; length === READ_BYTES; ) {
      length = withProgressErrors(() => fs.readSync(this.file, part, 0, READ_BYTES, this.size));
      // A partially written digest at the end is ignored, and the next digest overwrites it.
      for (let at = 0; at + DIGEST_BYTES <= length; at += DIGEST_BYTES) {
        this.remember(part.subarray(at));
      }
    }
  }

  /**
   * True if the migration wrote this content under this key.
   *
   * @param keyText A string that identifies both the map and the key.
   */
  has(keyText: string, item: ItemContent): boolean {
    const digest = digestOf(keyText, item);
    return this.sets.get(digest.readUInt16BE(0))?.has(digest.readInt32BE(2)) === true;
  }

  /**
   * Records an item. Must be called before the item is written.
   *
   * @throws {ProgressFileError}
   */
  add(keyText: string, item: ItemContent): void {
    const digest = digestOf(keyText, item);
    withProgressErrors(() => fs.writeSync(this.file, digest, 0, DIGEST_BYTES, this.size));
    this.remember(digest);
  }

  private remember(digest: Buffer): void {
    const number = digest.readUInt16BE(0);
    const set = this.sets.get(number) ?? new Set<number>();
    this.sets.set(number, set.add(digest.readInt32BE(2)));
    this.size += DIGEST_BYTES;
  }

  /** Closes the file, and deletes it if it is empty. */
  [Symbol.dispose](): void {
    fs.closeSync(this.file);
    this.file = -1;
    if (this.size === 0) this.remove();
  }

  remove(): void {
    fs.rmSync(this.path, { force: true });
  }
}

function digestOf(keyText: string, { value, expiresMs }: ItemContent): Buffer {
  return createHash('sha256')
    .update(`${expiresMs} ${keyText.length} ${keyText}`)
    .update(value)
    .digest();
}

function withProgressErrors<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw new ProgressFileError(
      `Cannot save the migration progress: ${messageOf(error)}. ${resourceAdviceFor(error) ?? 'Pass a writable path with --progress.'}`,
    );
  }
}
