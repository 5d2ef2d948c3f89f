/**
 * The temporary storage of `record-sorter.ts`. A run is a stream of bytes in consecutive chunks, which
 * can be read once. Each of its rows has this layout:
 *
 * | bytes | field                                       |
 * | ----- | ------------------------------------------- |
 * | 2     | partition                                   |
 * | 1     | 1 if the record is corrupt                  |
 * | 4     | size of the key                             |
 * | 4     | size of the content                         |
 * | ...   | key                                         |
 * | ...   | the record, or the remains of a corrupt one |
 */
import { crc32 } from 'node:zlib';
import type Database from 'better-sqlite3';
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import { NO_BYTES } from '../../../../lib/core/base/bytes.ts';
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { bytesOf, NO_KEY, transientBlobOf } from '../tables/statements.ts';

/** A chunk of this size fills four pages. */
const CHUNK_BYTES = 32_700;

/** The offsets of a row's fields. */
const IS_CORRUPT = 2;
const KEY_SIZE = 3;
const CONTENT_SIZE = 7;
const HEAD_BYTES = 11;

/** The number of free pages that are removed from the file in one step. */
const VACUUM_PAGE_COUNT = 256;

/** The unread rows of a run, the first of which begins in the chunk `chunkId`. */
export interface SpilledRun {
  chunkId: number;
  rowCount: number;
}

export class ChunkTable {
  nextId = 1;
  private readonly database: Database.Database;
  private readonly insert: Database.Statement<[number, number, Uint8Array]>;
  private readonly select: Database.Statement<[number], { checksum: number; bytes: Buffer }>;
  private readonly deleteOne: Database.Statement<[number]>;

  constructor(database: Database.Database) {
    this.database = database;
    database.exec('CREATE TABLE chunk (id INTEGER PRIMARY KEY, checksum INTEGER, bytes BLOB)');
    this.insert = database.prepare('INSERT INTO chunk VALUES (?, ?, ?)');
    this.select = database.prepare('SELECT checksum, bytes FROM chunk WHERE id = ?');
    this.deleteOne = database.prepare('DELETE FROM chunk WHERE id = ?');
  }

  append(bytes: Uint8Array): void {
    const id = this.nextId++;
    this.insert.run(id, crc32(bytes, id), bytes);
  }

  /** Reads a chunk. It must be verified, because its records get new checksums. */
  read(id: number): Buffer {
    const chunk = this.select.get(id);
    if (chunk === undefined || chunk.checksum !== crc32(chunk.bytes, id))
      throw new Error('the temporary file fails its checksum');
    return chunk.bytes;
  }

  remove(id: number): void {
    this.deleteOne.run(id);
  }

  /** Removes the table and its free pages, which still contain copies of records. */
  *drop(): Generator<undefined, void> {
    this.database.exec('DROP TABLE chunk');
    for (;;) {
      this.database.exec(`PRAGMA incremental_vacuum(${VACUUM_PAGE_COUNT})`);
      if (this.database.pragma('freelist_count', { simple: true }) === 0) return;
      yield;
    }
  }
}

export class RunWriter {
  private readonly chunks: ChunkTable;
  private readonly head = Buffer.alloc(HEAD_BYTES);
  private readonly chunk = new Uint8Array(CHUNK_BYTES);
  private size = 0;

  constructor(chunks: ChunkTable) {
    this.chunks = chunks;
  }

  /** Ends the current run, and returns a new one. */
  beginRun(): SpilledRun {
    this.flush();
    return { chunkId: this.chunks.nextId, rowCount: 0 };
  }

  /** Appends a row of the record table to the newest run, and returns its size. */
  add(run: SpilledRun, { keyspaceId, key, record, remains = NO_BYTES }: TableChange): number {
    run.rowCount++;
    const content = record === CORRUPT ? remains : record;
    this.head.writeUInt16LE(keyspaceId);
    this.head[IS_CORRUPT] = Number(record === CORRUPT);
    this.head.writeUInt32LE(key.length, KEY_SIZE);
    this.head.writeUInt32LE(content.length, CONTENT_SIZE);
    this.write(this.head);
    this.write(transientBlobOf(key));
    this.write(content);
    return HEAD_BYTES + key.length + content.length;
  }

  /** Stores the buffered bytes as a shorter chunk. */
  flush(): void {
    if (this.size > 0) this.chunks.append(this.chunk.subarray(0, this.size));
    this.size = 0;
  }

  private write(bytes: Uint8Array): void {
    let rest = bytes;
    while (this.size + rest.length > CHUNK_BYTES) {
      const freeBytes = CHUNK_BYTES - this.size;
      this.chunk.set(rest.subarray(0, freeBytes), this.size);
      this.chunks.append(this.chunk);
      this.size = 0;
      rest = rest.subarray(freeBytes);
    }
    this.chunk.set(rest, this.size);
    this.size += rest.length;
  }
}

/** Calls of {@link advance} and {@link readRow} must alternate. */
export class RunReader {
  keyspaceId = 0 as KeyspaceId;
  key: RecordKey = NO_KEY;
  private readonly chunks: ChunkTable;
  private readonly run: SpilledRun;
  private chunkId: number;
  private chunk: Buffer;
  private offset = 0;
  private isCorrupt = false;
  private contentSize = 0;

  constructor(chunks: ChunkTable, run: SpilledRun) {
    this.chunks = chunks;
    this.run = run;
    this.chunkId = run.chunkId;
    this.chunk = run.rowCount === 0 ? Buffer.alloc(0) : chunks.read(run.chunkId);
  }

  /** Reads the key of the next row. Returns false at the end of the run. */
  advance(): boolean {
    if (this.run.rowCount === 0) return false;
    const head = this.read(HEAD_BYTES);
    this.keyspaceId = head.readUInt16LE() as KeyspaceId;
    this.isCorrupt = head[IS_CORRUPT] === 1;
    this.contentSize = head.readUInt32LE(CONTENT_SIZE);
    this.key = this.read(head.readUInt32LE(KEY_SIZE)).toString('latin1') as RecordKey;
    return true;
  }

  readRow(): TableChange {
    const { keyspaceId, key, run } = this;
    const content = bytesOf(this.read(this.contentSize));
    const endId = --run.rowCount === 0 ? this.chunkId + 1 : this.chunkId;
    while (run.chunkId < endId) this.chunks.remove(run.chunkId++);
    return this.isCorrupt
      ? { keyspaceId, key, record: CORRUPT, remains: content }
      : { keyspaceId, key, record: content };
  }

  private read(size: number): Buffer {
    const start = this.offset;
    this.offset += size;
    if (this.offset <= this.chunk.length) return this.chunk.subarray(start, this.offset);
    const bytes = Buffer.allocUnsafe(size);
    for (let end = this.chunk.copy(bytes, 0, start); end < size; end += this.offset) {
      this.chunk = this.chunks.read(++this.chunkId);
      this.offset = this.chunk.copy(bytes, end);
    }
    return bytes;
  }
}
