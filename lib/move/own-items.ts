/**
 * Which items of the target a move of maps has written itself: a digest of each, in memory and in a file. An item that
 * differs from the source may be an old copy or the work of a program, and only this tells which.
 *
 * Invariant: the file has a digest before the item is written. It is not synced. After a loss of power some items may
 * look like those of a program, and the move then refuses to go on without `--replace`.
 */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { messageOf } from '../core/errors.ts';
import { ProgressFileError } from './progress-file.ts';

/** An item as a move copies it. */
export interface ItemContent {
  readonly value: Uint8Array;
  readonly expiresMs: number | null;
}

/** Two bytes choose one of many sets, because a set has at most 2^24 members. Four are the member. */
export const DIGEST_BYTES = 6;
const READ_BYTES = 65_536 * DIGEST_BYTES;

export class OwnItems implements Disposable {
  private readonly path: string;
  /** -1 once it is closed: an interrupted move may still write, and the number may be another file's by then. */
  private file: number;
  private readonly sets = new Map<number, Set<number>>();
  private size = 0;

  /**
   * @param isGoingOn The file is of this move. Otherwise it is emptied.
   * @throws {ProgressFileError}
   */
  constructor(path: string, isGoingOn: boolean) {
    this.path = path;
    const { O_RDWR, O_CREAT, O_TRUNC } = fs.constants;
    this.file = orRefuse(() => fs.openSync(path, O_RDWR | O_CREAT | (isGoingOn ? 0 : O_TRUNC)));
    const part = Buffer.alloc(READ_BYTES);
    for (let length = READ_BYTES; length === READ_BYTES; ) {
      length = orRefuse(() => fs.readSync(this.file, part, 0, READ_BYTES, this.size));
      // The next digest overwrites one that was cut off.
      for (let at = 0; at + DIGEST_BYTES <= length; at += DIGEST_BYTES) {
        this.remember(part.subarray(at));
      }
    }
  }

  /** @param place Stands for the map and the key. */
  has(place: string, item: ItemContent): boolean {
    const digest = digestOf(place, item);
    return this.sets.get(digest.readUInt16BE(0))?.has(digest.readInt32BE(2)) === true;
  }

  /** Call this before the item is written. @throws {ProgressFileError} */
  add(place: string, item: ItemContent): void {
    const digest = digestOf(place, item);
    orRefuse(() => fs.writeSync(this.file, digest, 0, DIGEST_BYTES, this.size));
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

function digestOf(place: string, { value, expiresMs }: ItemContent): Buffer {
  return createHash('sha256')
    .update(`${expiresMs} ${place.length} ${place}`)
    .update(value)
    .digest();
}

function orRefuse<Result>(work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw new ProgressFileError(
      `Cannot save the migration progress: ${messageOf(error)}. Pass a writable path with --progress.`,
    );
  }
}
