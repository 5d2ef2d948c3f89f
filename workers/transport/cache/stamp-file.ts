/**
 * The stamp file, through which the host invalidates the cached items of one client process without
 * sending a message. Node.js cannot share memory between processes, but a write to a file is visible
 * to all readers as soon as it returns.
 *
 * Each cached item has a slot in the file, and is valid while that slot holds the stamp with which
 * the item was sent. Stamps are Gray codes, so an invalidation changes a single bit, and a
 * concurrent read returns either the old stamp or the new one.
 *
 * The file is deleted as soon as both processes have opened it. Both delete it, in case the other one
 * is killed first.
 */

import { randomBytes } from '../../system/random.ts';
import {
  createSharedFile,
  openSharedFile,
  removeSharedFile,
  type SharedFile,
} from '../../system/shared-file.ts';

/** The number of slots, which limits the number of cached items. */
export const SLOT_COUNT = 16_384;

const STAMP_BYTES = 4;
const ID_BYTES = 16;

/** The host sends only the file's random ID, so it cannot make a client open any other file. */
export const STAMP_FILE_ID = /^[0-9a-f]{32}$/;

function nameOf(id: string): string {
  return `ringlet-stamps-${id}`;
}

/** The host's side of a stamp file. Its methods throw the errors of the file system. */
export class StampWriter {
  readonly id = randomBytes(ID_BYTES).toString('hex');
  private readonly file = createSharedFile(nameOf(this.id), SLOT_COUNT * STAMP_BYTES);
  /** The number of invalidations of each slot. */
  private readonly counts = new Uint32Array(SLOT_COUNT);
  private readonly stamps = new Uint32Array(SLOT_COUNT);

  /** Creates a stamp file, or returns `null` if that fails. */
  static create(): StampWriter | null {
    let writer: StampWriter | undefined;
    try {
      writer = new StampWriter();
      // Writing the whole file allocates its space, so that later writes need none.
      writer.write(0, SLOT_COUNT);
      return writer;
    } catch {
      writer?.close();
      return null;
    }
  }

  private constructor() {}

  stampOf(slot: number): number {
    return this.stamps[slot]!;
  }

  /** Gives new stamps to `count` slots, starting at `first`. */
  invalidate(first: number, count: number): void {
    const { counts, stamps } = this;
    for (let slot = first; slot < first + count; slot++) {
      counts[slot]!++;
      stamps[slot] = counts[slot]! ^ (counts[slot]! >>> 1);
    }
    this.write(first, count);
  }

  private write(first: number, count: number): void {
    const start = first * STAMP_BYTES;
    const length = count * STAMP_BYTES;
    const written = this.file.write(new Uint8Array(this.stamps.buffer, start, length), start);
    if (written < length) throw new Error('The stamp file was only partly written');
  }

  /** Deletes the file's name. Processes that have the file open can still use it. */
  unlink(): void {
    removeSharedFile(nameOf(this.id));
  }

  close(): void {
    this.unlink();
    this.file.close();
  }
}

/** The client's side of a stamp file. */
export class StampReader {
  private readonly file: SharedFile;
  private readonly stamp = new Uint32Array(1);
  private readonly bytes = new Uint8Array(this.stamp.buffer);

  /** Opens a stamp file. Returns `null` if it is out of reach, for example in another container. */
  static open(id: string): StampReader | null {
    try {
      return new StampReader(openSharedFile(nameOf(id)));
    } catch {
      return null;
    } finally {
      removeSharedFile(nameOf(id));
    }
  }

  private constructor(file: SharedFile) {
    this.file = file;
  }

  /** Returns true if a slot still holds this stamp. An unreadable slot counts as invalidated. */
  holds(slot: number, stamp: number): boolean {
    try {
      const length = this.file.read(this.bytes, slot * STAMP_BYTES);
      return length === STAMP_BYTES && this.stamp[0] === stamp;
    } catch {
      return false;
    }
  }

  close(): void {
    this.file.close();
  }
}
