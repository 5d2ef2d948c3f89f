/**
 * The positions of scans. Clients know them as numbers.
 *
 * Invariant: what was read ahead has a limit. A cursor whose keys were dropped goes on from the last key
 * that it has returned.
 */
import { ReplyError } from './reply.ts';

/** Cursors that are remembered, for all clients together. */
const CURSOR_COUNT_MAX = 4096;

/** Bytes of keys that were read ahead, for all clients together. */
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;

/** Which keys a scan looks at. A client may change that between two calls. */
export interface Range {
  readonly database: number;
  /** All keys begin with it. */
  readonly start: string;
  /** The types of the keys are known. */
  readonly hasTypes: boolean;
}

export interface FoundKey {
  readonly key: Buffer;
  readonly type: string | null;
}

/** Keys that were read together, in their order. */
export interface Page {
  readonly range: Range;
  /** Empty once they were dropped. */
  keys: readonly FoundKey[];
  readonly bytes: number;
  /** Nothing follows them. */
  readonly isLast: boolean;
}

export interface Position {
  readonly lastKey: Buffer;
  readonly page: Page;
  /** The next key in the page. */
  readonly index: number;
}

/** Gives each position a number, because clients read a cursor as a number of 64 bits. */
export class Cursors {
  private readonly positions = new Map<string, Position>();
  private readonly pages: Page[] = [];
  private pagesBytes = 0;
  private last = 0;

  add(position: Position): string {
    const cursor = String(++this.last);
    this.positions.set(cursor, position);
    if (this.positions.size > CURSOR_COUNT_MAX) {
      this.positions.delete(this.positions.keys().next().value!);
    }
    return cursor;
  }

  /** @returns `undefined` at the beginning @throws {ReplyError} if it was forgotten or never given out */
  find(cursor: string): Position | undefined {
    if (/^0*$/.test(cursor)) return undefined;
    const position = this.positions.get(cursor);
    if (position !== undefined) return position;
    const isNumber = /^\d{1,20}$/.test(cursor);
    throw new ReplyError(
      isNumber
        ? 'ERR unknown or expired cursor. Restart the scan with cursor 0'
        : 'ERR invalid cursor',
    );
  }

  /** Keeps the keys of a page for the next calls, and drops those of older ones. */
  keep(page: Page): void {
    this.pages.push(page);
    this.pagesBytes += page.bytes;
    while (this.pagesBytes > READ_AHEAD_BYTES_MAX) this.dropOldest();
  }

  /** Forgets what was read ahead, since all of it may be gone. */
  dropPages(): void {
    while (this.pages.length > 0) this.dropOldest();
  }

  private dropOldest(): void {
    const page = this.pages.shift()!;
    this.pagesBytes -= page.bytes;
    page.keys = [];
  }
}
