/**
 * Parses the B-tree pages and rows of a SQLite file. Any bytes are accepted, and the caller must verify
 * the rows with their own checksums.
 *
 * Invariant: no cell is read from a page's unused space, which may contain outdated rows.
 */
import type { PageFile } from './page-file.ts';

/** SQLite stores a table with row IDs in a table B-tree, and one without in an index B-tree. */
export type TreeKind = 'table' | 'index';

export type Column = number | string | Buffer | null;

export interface Cell {
  /** The page with the rows before this cell, or 0 in a leaf. */
  readonly child: number;
  /** The row ID, or 0 in an index B-tree. */
  readonly rowId: number;
  readonly payloadBytes: number;
  /** The part of the payload that is stored in the page. */
  readonly local: Buffer;
  readonly overflowPage: number;
  /** The space that the cell takes in its page. */
  readonly size: number;
}

export interface BtreePage {
  readonly isLeaf: boolean;
  readonly cells: readonly Cell[];
  /** The page with the rows after the last cell, or 0 in a leaf. */
  readonly lastChild: number;
  /** True if the cells and the free space add up to the page, so that no cell is missing. */
  readonly isComplete: boolean;
}

export const FILE_HEADER_BYTES = 100;

const pageTypes = { index: { interior: 2, leaf: 10 }, table: { interior: 5, leaf: 13 } } as const;

/** The size of a column by its serial type. Larger types are blobs and strings. */
const columnSizes = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];

/** No table that is read here has more columns. */
const COLUMN_COUNT_MAX = 16;

class VarintReader {
  private readonly bytes: Buffer;
  offset: number;

  constructor(bytes: Buffer, offset: number) {
    this.bytes = bytes;
    this.offset = offset;
  }

  next(): number {
    const { bytes } = this;
    let [value, complement] = [0, 0];
    for (let count = 0; count < 8; count++) {
      const byte = bytes[this.offset++] ?? 0;
      value = value * 128 + (byte & 127);
      complement = complement * 128 + (~byte & 127);
      if (byte < 128) return value;
    }
    // In a store, only negative row IDs need nine bytes.
    return -(complement * 256 + (~(bytes[this.offset++] ?? 0) & 255)) - 1;
  }
}

/** Returns `null` if the page does not belong to a B-tree of this kind. */
export function readBtreePage(file: PageFile, number: number, kind: TreeKind): BtreePage | null {
  return parseBtreePage(file.read(number), kind, number === 1 ? FILE_HEADER_BYTES : 0);
}

/** Returns the kind of B-tree that a page's header declares, or `null` for any other page. */
export function treeKindOf(page: Buffer, start = 0): TreeKind | null {
  const kinds = ['index', 'table'] as const;
  return (
    kinds.find((kind) => Object.values<number>(pageTypes[kind]).includes(page[start]!)) ?? null
  );
}

/** @param start The offset of the page's header. */
export function parseBtreePage(page: Buffer, kind: TreeKind, start = 0): BtreePage | null {
  const declared = parseDeclaredPage(page, kind, start);
  if (declared?.isComplete) return declared;
  // If only the page type is corrupt, the cells fill the page exactly under the correct type.
  const guesses = [true, false].map((isLeaf) => parseAs(page, kind, start, isLeaf));
  return guesses.find(({ isComplete, cells }) => isComplete && cells.length > 0) ?? declared;
}

/** Works like {@link parseBtreePage}, but relies on the page type. */
export function parseDeclaredPage(page: Buffer, kind: TreeKind, start: number): BtreePage | null {
  if (treeKindOf(page, start) !== kind) return null;
  return parseAs(page, kind, start, page[start] === pageTypes[kind].leaf);
}

function parseAs(page: Buffer, kind: TreeKind, start: number, isLeaf: boolean): BtreePage {
  const cellCount = page.readUInt16BE(start + 3);
  const contentStart = page.readUInt16BE(start + 5) || 65_536;
  const freeBlocks = freeBlocksOf(page, page.readUInt16BE(start + 1));
  const pointersStart = start + (isLeaf ? 8 : 12);
  const pointersEnd = Math.min(pointersStart + 2 * cellCount, contentStart, page.length);
  const offsets = new Set<number>();
  for (let at = pointersStart; at + 2 <= pointersEnd; at += 2) offsets.add(page.readUInt16BE(at));

  const cells: Cell[] = [];
  let usedBytes = freeBlocks.reduce((sum, [from, to]) => sum + to - from, page[start + 7]!);
  for (const offset of offsets) {
    const isUnused =
      offset < contentStart || freeBlocks.some(([from, to]) => from <= offset && offset < to);
    const cell = isUnused ? null : parseCell(page, offset, kind, isLeaf);
    if (cell === null) continue;
    cells.push(cell);
    usedBytes += cell.size;
  }
  const isFreeSpaceIntact = page.readUInt16BE(freeBlocks.at(-1)?.[0] ?? start + 1) === 0;
  const isComplete =
    cells.length === cellCount && contentStart + usedBytes === page.length && isFreeSpaceIntact;
  return { isLeaf, cells, lastChild: isLeaf ? 0 : page.readUInt32BE(start + 8), isComplete };
}

function freeBlocksOf(page: Buffer, first: number): [from: number, to: number][] {
  const blocks: [number, number][] = [];
  for (let at = first, end = 1; at >= end && at + 4 <= page.length; at = page.readUInt16BE(at)) {
    end = at + Math.max(4, page.readUInt16BE(at + 2));
    if (end <= page.length) blocks.push([at, end]);
  }
  return blocks;
}

function parseCell(page: Buffer, start: number, kind: TreeKind, isLeaf: boolean): Cell | null {
  const reader = new VarintReader(page, isLeaf ? start : start + 4);
  const payloadBytes = isLeaf || kind === 'index' ? reader.next() : 0;
  const rowId = kind === 'table' ? reader.next() : 0;
  const localBytes = localBytesOf(payloadBytes, page.length, kind);
  const localEnd = reader.offset + localBytes;
  const end = localBytes < payloadBytes ? localEnd + 4 : localEnd;
  if (payloadBytes < 0 || end > page.length) return null;
  return {
    child: isLeaf ? 0 : page.readUInt32BE(start),
    rowId,
    payloadBytes,
    local: page.subarray(reader.offset, localEnd),
    overflowPage: end > localEnd ? page.readUInt32BE(localEnd) : 0,
    size: Math.max(4, end - start),
  };
}

/** Returns how much of a payload SQLite stores in its B-tree page. */
function localBytesOf(payloadBytes: number, pageSize: number, kind: TreeKind): number {
  const max = kind === 'table' ? pageSize - 35 : Math.floor(((pageSize - 12) * 64) / 255) - 23;
  if (payloadBytes <= max) return payloadBytes;
  const min = Math.floor(((pageSize - 12) * 32) / 255) - 23;
  const remainder = min + ((payloadBytes - min) % (pageSize - 4));
  return remainder <= max ? remainder : min;
}

/** Returns the columns of a cell's row, up to the first one that is unreadable. */
export function readRow(file: PageFile, cell: Cell): Column[] {
  const payload = readPayload(file, cell);
  const header = new VarintReader(payload, 0);
  const headerEnd = header.next();
  const columns: Column[] = [];
  for (let start = headerEnd; header.offset < headerEnd && columns.length < COLUMN_COUNT_MAX; ) {
    const type = header.next();
    const end = start + (columnSizes[type] ?? Math.floor((type - 12) / 2));
    if (type < 0 || end > payload.length) break;
    columns.push(decodeColumn(type, payload, start, end));
    start = end;
  }
  return columns;
}

function readPayload(file: PageFile, cell: Cell): Buffer {
  if (cell.overflowPage === 0) return cell.local;
  const parts = [cell.local];
  let size = cell.local.length;
  for (const [, page] of overflowPagesOf(file, cell)) {
    parts.push(page.subarray(4, 4 + cell.payloadBytes - size));
    size += page.length - 4;
  }
  return Buffer.concat(parts);
}

/** Yields the pages that hold the rest of a cell's payload, up to a null or repeated pointer. */
export function* overflowPagesOf(
  file: PageFile,
  { local, payloadBytes, overflowPage }: Cell,
): Generator<[number: number, page: Buffer]> {
  const visited = new Set([0]);
  for (let size = local.length, next = overflowPage; size < payloadBytes && !visited.has(next); ) {
    visited.add(next);
    const page = file.read(next);
    yield [next, page];
    size += page.length - 4;
    next = page.readUInt32BE();
  }
}

function decodeColumn(type: number, payload: Buffer, start: number, end: number): Column {
  if (type >= 12)
    return type % 2 === 0 ? payload.subarray(start, end) : payload.toString('utf8', start, end);
  if (type === 8 || type === 9) return type - 8;
  if (type === 7) return payload.readDoubleBE(start);
  if (type === 6) return Number(payload.readBigInt64BE(start));
  return start === end ? null : payload.readIntBE(start, end - start);
}

/** Returns the pages that an interior page points to. */
export function pointersOf(page: BtreePage | null): number[] {
  if (page === null || page.isLeaf) return [];
  return [...page.cells.map(({ child }) => child), page.lastChild];
}
