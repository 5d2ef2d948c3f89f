/**
 * Parses an intact SQLite file and its WAL (https://sqlite.org/fileformat2.html), to find the pages
 * on which each row depends. It shares no code with salvage, whose results it is used to judge.
 */
import type { PagePlace } from './cases.ts';

export const WAL_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
const FILE_HEADER_BYTES = 100;
const PageType = { indexInterior: 2, tableInterior: 5, indexLeaf: 10, tableLeaf: 13 };
/** The sizes of the serial types that are not strings or blobs. */
const NUMBER_BYTES = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0];

export interface Row {
  readonly id: number;
  readonly columns: readonly (number | Buffer)[];
  /** The page that holds the row, followed by its overflow pages. */
  readonly pages: readonly number[];
  /** The pages that lead from the table's root to the row's page. */
  readonly ancestors: readonly number[];
}

export class SqlitePages {
  readonly pageBytes: number;
  readonly tables = new Map<string, Row[]>();
  readonly roles = new Map<number, { readonly place: PagePlace; readonly table: string }>();
  readonly freePages: number[] = [];
  /** The page number of each committed frame of the WAL. */
  readonly frames: number[] = [];
  private readonly file: Buffer;
  private readonly wal: Buffer;

  constructor(file: Buffer, wal: Buffer) {
    this.file = file;
    this.wal = wal;
    this.pageBytes = file.readUInt16BE(16);
    this.readFrames();
    for (const { columns } of this.readTree('schema', [1])) {
      this.tables.set(`${columns[1]}`, this.readTree(`${columns[1]}`, [columns[3] as number]));
    }
    this.roles.set(1, { place: 'header page', table: 'schema' });
    this.roles.set(2, { place: 'pointer map page', table: 'no table' });
    for (let trunk = this.page(1).readUInt32BE(32); trunk !== 0; ) {
      const page = this.page(trunk);
      this.roles.set(trunk, { place: 'free list page', table: 'no table' });
      // The other free pages have no content, so one of them represents them all.
      if (page.readUInt32BE(4) > 0) this.roles.set(page.readUInt32BE(8), this.roles.get(trunk)!);
      for (let index = 0; index < page.readUInt32BE(4); index++)
        this.freePages.push(page.readUInt32BE(8 + 4 * index));
      trunk = page.readUInt32BE(0);
    }
  }

  frameStart(index: number): number {
    return WAL_HEADER_BYTES + index * (FRAME_HEADER_BYTES + this.pageBytes);
  }

  /** Returns the offsets of the child pointers within a page. */
  pointerOffsetsOf(number: number): number[] {
    const page = this.page(number);
    if (page[0] !== PageType.indexInterior && page[0] !== PageType.tableInterior) return [];
    const length = page.readUInt16BE(3);
    return [8, ...Array.from({ length }, (_, index) => page.readUInt16BE(12 + 2 * index))];
  }

  /** Returns true if a page looks like a leaf, whether or not it is in use. */
  isLeaf(number: number): boolean {
    return [PageType.indexLeaf, PageType.tableLeaf].includes(this.page(number)[0]!);
  }

  private readFrames(): void {
    const { wal, frames } = this;
    let committedCount = 0;
    while (this.frameStart(frames.length + 1) <= wal.length) {
      const frame = wal.subarray(this.frameStart(frames.length));
      const hasCurrentSalt = frame.readBigUInt64BE(8) === wal.readBigUInt64BE(16);
      if (!hasCurrentSalt) break;
      frames.push(frame.readUInt32BE(0));
      if (frame.readUInt32BE(4) !== 0) committedCount = frames.length;
    }
    frames.length = committedCount;
  }

  private page(number: number): Buffer {
    const frame = this.frames.lastIndexOf(number);
    return frame < 0
      ? this.file.subarray((number - 1) * this.pageBytes, number * this.pageBytes)
      : this.wal.subarray(this.frameStart(frame) + FRAME_HEADER_BYTES, this.frameStart(frame + 1));
  }

  private readTree(table: string, path: readonly number[], rows: Row[] = []): Row[] {
    const number = path.at(-1)!;
    const page = this.page(number);
    const header = page.subarray(number === 1 ? FILE_HEADER_BYTES : 0);
    const type = header[0];
    const isInterior = type === PageType.indexInterior || type === PageType.tableInterior;
    const leaf = type === PageType.tableLeaf ? 'value leaf page' : 'key leaf page';
    const place = path.length === 1 ? 'root page' : isInterior ? 'interior page' : leaf;
    this.roles.set(number, { place, table });
    for (let index = 0; index < header.readUInt16BE(3); index++) {
      const cell = new Cursor(page, header.readUInt16BE((isInterior ? 12 : 8) + 2 * index));
      if (isInterior) this.readTree(table, [...path, cell.take(4).readUInt32BE()], rows);
      if (type === PageType.tableInterior) continue;
      rows.push(this.readCell(table, path, cell, type === PageType.tableLeaf));
    }
    return isInterior ? this.readTree(table, [...path, header.readUInt32BE(8)], rows) : rows;
  }

  private readCell(table: string, path: readonly number[], cell: Cursor, hasId: boolean): Row {
    const { pageBytes } = this;
    const size = cell.varint();
    const id = hasId ? cell.varint() : 0;
    const localMax = hasId ? pageBytes - 35 : Math.floor(((pageBytes - 12) * 64) / 255) - 23;
    const [ancestors, pages] = [path.slice(0, -1), path.slice(-1)];
    if (size <= localMax) return { id, columns: columnsOf(cell.take(size)), pages, ancestors };
    const localMin = Math.floor(((pageBytes - 12) * 32) / 255) - 23;
    const local = localMin + ((size - localMin) % (pageBytes - 4));
    const parts = [cell.take(local <= localMax ? local : localMin)];
    for (let next = cell.take(4).readUInt32BE(); next !== 0; ) {
      this.roles.set(next, { place: 'overflow page', table });
      pages.push(next);
      parts.push(this.page(next).subarray(4));
      next = this.page(next).readUInt32BE();
    }
    return { id, columns: columnsOf(Buffer.concat(parts, size)), pages, ancestors };
  }
}

/** Decodes a record. Integers are read as unsigned, because the ledger needs no negative ones. */
function columnsOf(payload: Buffer): Row['columns'] {
  const header = new Cursor(payload, 0);
  const headerBytes = header.varint();
  const body = new Cursor(payload, headerBytes);
  const columns: (number | Buffer)[] = [];
  while (header.offset < headerBytes) {
    const type = header.varint();
    if (type >= 12) columns.push(body.take((type - 12) >> 1));
    else if (type === 9) columns.push(1);
    else columns.push(body.take(NUMBER_BYTES[type]!).reduce((sum, byte) => sum * 256 + byte, 0));
  }
  return columns;
}

class Cursor {
  offset: number;
  private readonly bytes: Buffer;

  constructor(bytes: Buffer, offset: number) {
    this.bytes = bytes;
    this.offset = offset;
  }

  take(size: number): Buffer {
    this.offset += size;
    return this.bytes.subarray(this.offset - size, this.offset);
  }

  varint(high = 0): number {
    const byte = this.bytes.readUInt8(this.offset++);
    return byte < 128 ? high + byte : this.varint((high + byte - 128) * 128);
  }
}
