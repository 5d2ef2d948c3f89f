/**
 * Detects that another program has overwritten the SQLite file or SQLite's WAL of an open store, for
 * example with an older copy. SQLite would not notice. It would serve the outdated pages, and its next
 * checkpoint would give them the current metadata row, so that no later open could detect the loss.
 *
 * The detector compares a few samples of the files with what the store last wrote. Modification times
 * would not do, because tools such as `touch` change them too. The samples are:
 *
 * - The page of the metadata row, which changes with every flush and every session.
 * - The last page of a checkpoint in the middle of a flush, which leaves that row unchanged.
 * - The header of the WAL's last frame, which has a checksum of all frames.
 *
 * The checks of reads and transactions are frequent, so they compare only an excerpt that identifies the
 * version of each page. Checkpoints compare the entire pages.
 *
 * SQLite always checkpoints when it closes, so after an overwrite the detector copies the WAL aside and
 * empties it. The next open then finds the SQLite file as the other program left it. It replays the
 * store's own logs if they continue that file, and reports a rollback otherwise.
 */
import fs from 'node:fs';
import type Database from 'better-sqlite3';
import { performance } from '../../system/host-time.ts';
import { frameOffset, WAL_FRAME_HEAD_BYTES } from './sqlite-wal.ts';
import { CorruptFileError, isReadError } from './store-errors.ts';

/** The minimum interval between the checks that precede reads. A check reads two or three samples. */
const CHECK_INTERVAL_MS = 1;

/** The size of the excerpt of a flushed page. */
const EXCERPT_BYTES = 256;
/** The offset of the field in a B-tree page's header that says where its cells start. */
const CELLS_START_OFFSET = 5;

interface Sample {
  readonly offset: number;
  readonly bytes: Buffer;
  /** The part that distinguishes a page from its earlier versions, if that part is known. */
  readonly excerpt?: Sample;
}

export class OverwriteDetector {
  private readonly connection: Database.Database;
  /** This stays open, because closing a descriptor of the SQLite file releases SQLite's lock. */
  private readonly file: number;
  private readonly wal: number;
  private readonly metaPage: number;
  private readonly pageBytes: number;
  private readonly scratch: Buffer;
  private metaSample: Sample | null;
  private flushSample: Sample | null = null;
  /** It is `null` while the SQLite file has all pages of the WAL, which SQLite may then restart. */
  private walSample: Sample | null = null;
  private error: CorruptFileError | null = null;
  private nextCheckMs = 0;

  constructor(connection: Database.Database) {
    const selectRoot = "SELECT rootpage FROM sqlite_schema WHERE name = 'meta'";
    this.connection = connection;
    this.metaPage = connection.prepare<[], number>(selectRoot).pluck().get()!;
    this.pageBytes = connection.pragma('page_size', { simple: true }) as number;
    this.scratch = Buffer.alloc(this.pageBytes);
    this.file = fs.openSync(connection.name, 'r');
    try {
      this.wal = fs.openSync(`${connection.name}-wal`, 'r+');
    } catch (error) {
      fs.closeSync(this.file);
      throw error;
    }
    this.metaSample = this.sampleMetaPage();
  }

  /** @throws {CorruptFileError} if a file has been overwritten, now or at an earlier check */
  check(): void {
    this.checkSamples(hasOtherFile(this.connection.name, this.file));
  }

  /** True if {@link checkPeriodically} would read the files. */
  get isDue(): boolean {
    return performance.now() >= this.nextCheckMs || this.error !== null;
  }

  /** A cheaper check for reads, which a file that was renamed over the open one does not affect. */
  checkPeriodically(): void {
    if (!this.isDue) return;
    this.nextCheckMs = performance.now() + CHECK_INTERVAL_MS;
    this.checkExcerpts();
  }

  private checkExcerpts(): void {
    const { file, wal, metaSample, flushSample, walSample } = this;
    const isSuspect =
      this.error !== null ||
      this.differs(file, metaSample?.excerpt ?? metaSample) ||
      this.differs(file, flushSample?.excerpt ?? flushSample) ||
      this.differs(wal, walSample);
    if (isSuspect) this.checkSamples(false);
  }

  private checkSamples(isReplaced: boolean): void {
    const { file, wal, metaSample, flushSample, walSample } = this;
    const isFileChanged = this.differs(file, metaSample) || this.differs(file, flushSample);
    if (isReplaced || isFileChanged || this.differs(wal, walSample)) {
      const name = isReplaced || isFileChanged ? 'the file' : "SQLite's write-ahead log";
      const change = isReplaced ? 'replaced' : 'overwritten or corrupted';
      this.error ??= new CorruptFileError(`${name} was ${change} while it was open`);
    }
    if (this.error === null) return;
    const path = `${this.connection.name}-wal`;
    // If the whole directory was renamed and replaced, the open files still belong together.
    const isIntact = !isFileChanged && !this.differs(wal, walSample) && hasOtherFile(path, wal);
    if (!isIntact && fs.fstatSync(wal).size > 0) {
      try {
        fs.copyFileSync(path, `${path}.mismatched`);
      } catch {
        // The WAL must be emptied even if the disk has no room for a copy.
      }
      fs.ftruncateSync(wal);
    }
    throw this.error;
  }

  /** Call this after each write to the WAL, with the number of frames that it then has. */
  onWalWritten(frameCount: number): void {
    this.checkExcerpts();
    this.walSample =
      frameCount === 0
        ? null
        : this.sample(this.wal, frameOffset(frameCount - 1, this.pageBytes), WAL_FRAME_HEAD_BYTES);
  }

  /**
   * Runs a checkpoint between two checks. The new samples come from the WAL, because the SQLite file
   * could be overwritten during the checkpoint.
   *
   * @param copy Returns true if it has copied all frames.
   */
  guardCheckpoint(frameCount: number, copy: () => boolean): boolean {
    this.check();
    const meta = withRowExcerpt(this.lastFrame(frameCount, (page) => page === this.metaPage));
    const pageCount = this.connection.pragma('page_count', { simple: true }) as number;
    const isFlushed = (page: number): boolean => page > 1 && page <= pageCount;
    const flushed =
      meta === null ? this.withChangeExcerpt(this.lastFrame(frameCount, isFlushed)) : null;
    let isDone = false;
    try {
      isDone = copy();
    } finally {
      // An incomplete checkpoint leaves either version of each page.
      this.metaSample = isDone ? (meta ?? this.metaSample) : this.sampleMetaPage();
      this.flushSample = isDone && meta === null ? (flushed ?? this.flushSample) : null;
    }
    this.checkSamples(false);
    if (isDone) this.walSample = null;
    return isDone;
  }

  /** Returns the page of the last matching frame, with the offset that it has in the SQLite file. */
  private lastFrame(frameCount: number, matches: (page: number) => boolean): Sample | null {
    const { wal, pageBytes, scratch } = this;
    for (let frame = frameCount - 1; frame >= 0; frame--) {
      const offset = frameOffset(frame, pageBytes);
      fs.readSync(wal, scratch, 0, WAL_FRAME_HEAD_BYTES, offset);
      const page = scratch.readUInt32BE();
      if (!matches(page)) continue;
      const bytes = Buffer.alloc(pageBytes);
      fs.readSync(wal, bytes, 0, pageBytes, offset + WAL_FRAME_HEAD_BYTES);
      return { offset: (page - 1) * pageBytes, bytes };
    }
    return null;
  }

  /** Reads the first bytes of a page from the SQLite file. A missing or unreadable page reads as zeros. */
  readPage(page: number, size: number = this.pageBytes): Buffer {
    const sample = page > 0 ? this.sample(this.file, (page - 1) * this.pageBytes, size) : null;
    return sample?.bytes ?? Buffer.alloc(size);
  }

  /** Adds an excerpt that starts where a page of the WAL first differs from the SQLite file. */
  private withChangeExcerpt(page: Sample | null): Sample | null {
    if (page === null) return null;
    const old = this.read(this.file, page.offset, this.pageBytes);
    const start = old === null ? -1 : page.bytes.findIndex((byte, index) => byte !== old[index]);
    return withExcerpt(page, start, start + EXCERPT_BYTES);
  }

  private sampleMetaPage(): Sample | null {
    const { file, metaPage, pageBytes } = this;
    return withRowExcerpt(this.sample(file, (metaPage - 1) * pageBytes, pageBytes));
  }

  private sample(descriptor: number, offset: number, size: number): Sample | null {
    const bytes = this.read(descriptor, offset, size);
    return bytes?.length === size ? { offset, bytes: Buffer.from(bytes) } : null;
  }

  private differs(descriptor: number, sample: Sample | null): boolean {
    if (sample === null) return false;
    return (
      this.read(descriptor, sample.offset, sample.bytes.length)?.equals(sample.bytes) === false
    );
  }

  /** Returns `null` if the disk fails the read, which is no sign of an overwrite. */
  private read(descriptor: number, offset: number, size: number): Buffer | null {
    try {
      return this.scratch.subarray(0, fs.readSync(descriptor, this.scratch, 0, size, offset));
    } catch (error) {
      if (isReadError(error)) return null;
      throw error;
    }
  }

  /** Call this after the connection has closed. */
  close(): void {
    fs.closeSync(this.file);
    fs.closeSync(this.wal);
  }
}

/** Adds the metadata row, which is the only cell of its page, as the excerpt of that page. */
function withRowExcerpt(page: Sample | null): Sample | null {
  return page && withExcerpt(page, page.bytes.readUInt16BE(CELLS_START_OFFSET), page.bytes.length);
}

function withExcerpt(page: Sample, start: number, end: number): Sample {
  const { offset, bytes } = page;
  if (start < 0 || start >= bytes.length) return page;
  return { offset, bytes, excerpt: { offset: offset + start, bytes: bytes.subarray(start, end) } };
}

/** True if a path now names another file than the open one. */
function hasOtherFile(path: string, descriptor: number): boolean {
  const found = fs.statSync(path, { bigint: true, throwIfNoEntry: false });
  return found !== undefined && found.ino !== fs.fstatSync(descriptor, { bigint: true }).ino;
}
