/**
 * The server-side state of `SCAN` cursors, which clients see as numbers, and the cache of
 * prefetched keys.
 *
 * Invariant: the cache is bounded. A cursor whose page was evicted resumes after the last key that
 * it returned.
 */
import { ReplyError } from './reply.ts';

/** The maximum number of cursors across all clients. The oldest is evicted first. */
const CURSOR_COUNT_MAX = 4096;

/** The maximum size of the prefetched keys across all clients. */
const READ_AHEAD_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The range of keys that a `SCAN` call covers. A client can use a different range in its next call
 * with the same cursor.
 */
export interface Range {
  readonly database: number;
  /** The prefix that all keys in the range have. */
  readonly start: string;
  /** True if the scan also fetches the type of each key. */
  readonly hasTypes: boolean;
}

export interface FoundKey {
  readonly key: Buffer;
  readonly type: string | null;
}

/** An ordered page of keys that were fetched together. */
export interface Page {
  readonly range: Range;
  /** The page's keys. The array is empty after the page was evicted. */
  keys: readonly FoundKey[];
  readonly bytes: number;
  /** True if no keys follow this page. */
  readonly isLast: boolean;
}

export interface Position {
  readonly lastKey: Buffer;
  readonly page: Page;
  /** The index of the next key in the page. */
  readonly index: number;
}

/** Assigns a number to each scan position, because clients parse a cursor as a 64-bit integer. */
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

  /**
   * Returns a cursor's position, or `undefined` for cursor 0.
   * @throws {ReplyError} if the cursor was evicted or never issued
   */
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

  /** Caches a page for later calls, and evicts the oldest pages if the cache is full. */
  keep(page: Page): void {
    this.pages.push(page);
    this.pagesBytes += page.bytes;
    while (this.pagesBytes > READ_AHEAD_BYTES_MAX) this.dropOldest();
  }

  /** Evicts all prefetched keys, which may no longer exist after a flush. */
  dropPages(): void {
    while (this.pages.length > 0) this.dropOldest();
  }

  private dropOldest(): void {
    const page = this.pages.shift()!;
    this.pagesBytes -= page.bytes;
    page.keys = [];
  }
}
