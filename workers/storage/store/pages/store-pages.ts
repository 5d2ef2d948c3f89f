/** Locates the tables and the metadata row of a store file without relying on its first page. */
import type { DiskSteps } from '../../wal/disk-steps.ts';
import { legacyTableNames } from '../legacy/legacy-schema.ts';
import type { WalCheckpoint } from '../sqlite-wal.ts';
import {
  MANIFEST_FORMAT_VERSION,
  PAGE_SIZE,
  STORE_FORMAT_VERSION_MAX,
  storeTableNames,
  USER_VERSION_OFFSET,
} from '../store-format.ts';
import { type StoreMeta, verifyMeta } from '../store-meta.ts';
import { parseBtreePage, readBtreePage, readRow, treeKindOf } from './btree-page.ts';
import { PageFile } from './page-file.ts';
import { PageTree } from './page-tree.ts';

/** The offset of the page size in SQLite's header. */
const PAGE_SIZE_OFFSET = 16;

/** No release will have a format version above this one. */
const PLAUSIBLE_VERSION_MAX = 65_535;

interface VerifiedMeta extends StoreMeta {
  /** The current formats whose checksum the row has. */
  readonly formats: readonly number[];
}

const currentFormats = Array.from(
  { length: STORE_FORMAT_VERSION_MAX - MANIFEST_FORMAT_VERSION + 1 },
  (_, index) => MANIFEST_FORMAT_VERSION + index,
);

export class StorePages {
  readonly file: PageFile;
  /** The metadata row, or `null` if it is corrupt. */
  readonly meta: VerifiedMeta | null;
  /** False if somebody has rebuilt the file without automatic vacuuming. */
  readonly hasPointerMap: boolean;

  private constructor(file: PageFile) {
    this.file = file;
    // Without a pointer map, the metadata row is on page 2, and the records start on page 3.
    const third = file.read(3);
    const hasRecords = treeKindOf(third) === 'index' && parseBtreePage(third, 'index')!.isComplete;
    this.hasPointerMap =
      this.metaIn(third) !== null || (this.metaIn(file.read(2)) === null && !hasRecords);
    this.meta = this.metaIn(file.read(this.rootOf('meta')));
  }

  /** Opens a closed store. The caller must close {@link file}. */
  static *open(path: string, checkpoint: WalCheckpoint | null): DiskSteps<StorePages> {
    const file = new PageFile(path, StorePages.pageSizeOf(path));
    try {
      const withoutWal = new StorePages(file);
      const isNewer =
        checkpoint !== null && (withoutWal.meta?.writtenNumber ?? 0) > (checkpoint.fileNumber ?? 0);
      yield* file.applyWal(checkpoint, isNewer ? withoutWal.rootOf('meta') : null);
      return new StorePages(file);
    } catch (error) {
      file.close();
      throw error;
    }
  }

  /** Opens a closed store only while `read` runs. */
  static *peek<Result>(
    path: string,
    read: (pages: StorePages) => Result,
    checkpoint: WalCheckpoint | null = null,
  ): DiskSteps<Result> {
    const pages = yield* StorePages.open(path, checkpoint);
    try {
      const result = read(pages);
      if (pages.file.readErrors.size > 0) throw pages.file.readErrors.values().next().value;
      return result;
    } finally {
      pages.file.close();
    }
  }

  /** Reads the metadata row of a closed file without SQLite's WAL. Returns `null` if it is corrupt. */
  static metaWithoutWal(path: string): StoreMeta | null {
    return readFile(path, StorePages.pageSizeOf(path), (file) => new StorePages(file).meta);
  }

  /** Accepts an unusual page size in the header only if it leads to the metadata row. */
  private static pageSizeOf(path: string): number {
    const field = readFile(path, PAGE_SIZE, (file) => file.read(1).readUInt16BE(PAGE_SIZE_OFFSET));
    const size = field === 1 ? 65_536 : field;
    if (size === PAGE_SIZE || size < 512 || !Number.isInteger(Math.log2(size))) return PAGE_SIZE;
    const isConfirmed = (pageSize: number) =>
      readFile(path, pageSize, (file) => new StorePages(file).meta !== null);
    return !isConfirmed(PAGE_SIZE) && isConfirmed(size) ? size : PAGE_SIZE;
  }

  /** SQLite assigns root pages in the order in which tables are created, and `VACUUM` keeps it. */
  rootOf(table: (typeof storeTableNames)[number]): number {
    return storeTableNames.indexOf(table) + (this.hasPointerMap ? 3 : 2);
  }

  /** Analyzes the structure of the file's B-trees. */
  *readTree(): DiskSteps<PageTree> {
    const tree = new PageTree(this.file);
    const roots = storeTableNames.map(
      (name) =>
        [this.rootOf(name), name === 'meta' || name === 'value' ? 'table' : 'index'] as const,
    );
    yield* tree.load(new Map(roots), this.hasPointerMap);
    return tree;
  }

  /** The format version in the header, which may be corrupt. */
  get headerVersion(): number {
    return this.file.read(1).readUInt32BE(USER_VERSION_OFFSET);
  }

  /** True if the header has a newer format version, and the metadata row does not contradict it. */
  get mayBeNewer(): boolean {
    const version = this.headerVersion;
    return (
      this.meta === null && version > STORE_FORMAT_VERSION_MAX && version <= PLAUSIBLE_VERSION_MAX
    );
  }

  /**
   * Returns true if the file's content has a known format, and an unknown version number is implausible
   * or differs from that format in one bit.
   */
  isCorruptVersion(version: number): boolean {
    const meta = this.metaOfAnyFormat();
    if (meta === null) return false;
    const isOneBitFrom = (format: number) => Number.isInteger(Math.log2(format ^ version));
    return (
      version > PLAUSIBLE_VERSION_MAX ||
      (this.meta === null ? this.legacyFormats() : meta.formats).some(isOneBitFrom)
    );
  }

  /** Returns the formats before 6 whose tables are all in the schema. */
  private legacyFormats(): number[] {
    const names = this.schemaNames();
    return Array.from({ length: MANIFEST_FORMAT_VERSION - 1 }, (_, index) => index + 1).filter(
      (format) => legacyTableNames(format).every((name) => names.includes(name)),
    );
  }

  /** True if the file looks like a store of a current format that has no flushed rows. */
  get isEmptyStore(): boolean {
    const names = this.schemaNames();
    const lastRoot = this.rootOf('manifest');
    const isCurrent =
      storeTableNames.every((name) => names.includes(name)) ||
      (this.meta !== null && this.file.pageCount === lastRoot && this.legacyFormats().length === 0);
    const isEmpty = (root: number) => readBtreePage(this.file, root, 'index')?.cells.length === 0;
    return isCurrent && [this.rootOf('record'), lastRoot].some(isEmpty);
  }

  /** Works like {@link meta} for formats before 6 too, whose tables only the schema locates. */
  metaOfAnyFormat(): VerifiedMeta | null {
    const root = this.schemaRows().find(([, name]) => name === 'meta')?.[3];
    return (
      this.meta ?? (Number.isInteger(root) ? this.metaIn(this.file.read(root as number)) : null)
    );
  }

  /** Returns all intact versions of the metadata row in the file and in SQLite's WAL. */
  metaVersions(): StoreMeta[] {
    return this.file.versionsOf(this.rootOf('meta')).flatMap((page) => this.metaIn(page) ?? []);
  }

  /** Returns the unverified names of the tables, indexes and views in the schema. */
  schemaNames(): unknown[] {
    return this.schemaRows().map(([, name]) => name);
  }

  private schemaRows(): unknown[][] {
    return [...new PageTree(this.file).pagesOf(1, 'table')].flatMap(([, { cells, isLeaf }]) =>
      isLeaf ? cells.map((cell) => readRow(this.file, cell)) : [],
    );
  }

  private metaIn(page: Buffer): VerifiedMeta | null {
    const cell = parseBtreePage(page, 'table')?.cells[0];
    if (cell === undefined) return null;
    const row = readRow(this.file, cell);
    const formats = currentFormats.filter((format) => verifyMeta(row, format) !== null);
    return formats.length === 0 ? null : { ...verifyMeta(row, formats[0]!)!, formats };
  }
}

function readFile<Result>(
  path: string,
  pageSize: number,
  work: (file: PageFile) => Result,
): Result {
  const file = new PageFile(path, pageSize);
  try {
    return work(file);
  } finally {
    file.close();
  }
}
