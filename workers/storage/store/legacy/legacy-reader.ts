/**
 * Reads all flushed records of a store in formats 1 to 5 sequentially, for its migration and for
 * offline inspection. It merges the sorted runs with the ordered tables, and writes nothing.
 *
 * Invariants:
 * 1. A corrupt record is returned as {@link CORRUPT}, under its own key.
 * 2. If corruption may have hidden a row or changed a key, the read throws. Records that were
 *    returned before the error may be outdated, and must be discarded.
 */
import fs from 'node:fs';
import type Database from 'better-sqlite3';
import type { PartitionId } from '../../../../lib/core/base/address.ts';
import {
  KEYSPACE_COUNT,
  keyspaceIdOf,
  PARTITION_COUNT_MAX,
  spaceNames,
} from '../../../../lib/core/store/keyspace-id.ts';
import { CORRUPT } from '../../../../lib/core/store/partition-store.ts';
import { ifExists } from '../../../system/lost-files.ts';
import { blocksSuffix } from '../../wal/file-names.ts';
import { CorruptBlockError, RowOrderError } from '../store-errors.ts';
import { usedBytesOf } from '../store-format.ts';
import { tableNames } from '../tables/key-table.ts';
import type { TableChange } from '../tables/record-tables.ts';
import { blobOf, bytesOf, type LazyStatement, prepareLazily } from '../tables/statements.ts';
import { checkTablePages } from './legacy-schema.ts';
import { correctByte, type LegacyRow, unseal } from './sealed-record.ts';
import {
  BLOCK_PAGE_BYTES,
  type BlockSource,
  listRuns,
  readRun,
  type SortedRun,
} from './sorted-run.ts';

type TableRow = [partition: PartitionId, key: Buffer, sealed: Buffer];

export class LegacyReader implements BlockSource {
  /** The size of the pages that are in use, in both files. */
  readonly totalBytes: number;
  /** The approximate size of the data that has been read so far. */
  readBytes = 0;
  private readonly database: Database.Database;
  private readonly runs: readonly SortedRun[];
  private readonly selectLarge: LazyStatement;
  private readonly selectBlock: LazyStatement;
  private blockFile: number | null = null;

  constructor(database: Database.Database) {
    this.database = database;
    this.runs = listRuns(database);
    this.selectLarge = prepareLazily(
      database,
      'SELECT sealed FROM large WHERE place = ? AND key = ?',
      'pluck',
    );
    this.selectBlock = prepareLazily(database, 'SELECT rows FROM block WHERE id = ?', 'pluck');
    this.totalBytes = this.runs.reduce(
      (sum, { list }) => sum + (list?.pages.length ?? 0) * BLOCK_PAGE_BYTES,
      usedBytesOf(database),
    );
  }

  /** Yields the newest record of each key that has one, sorted by keyspace ID and key. */
  *records(): Generator<TableChange, void> {
    const layers = [...this.runs.map((run) => readRun(run, this)), this.readTables()];
    this.blockFile = ifExists(() => fs.openSync(this.database.name + blocksSuffix, 'r'));
    try {
      for (const row of mergeLayers(layers)) {
        const { keyspaceId, key, content } = row;
        if (content === 'removed') continue;
        yield { keyspaceId, key, record: content === 'large' ? this.readLarge(row) : content };
      }
    } finally {
      // A connection cannot be closed while one of its queries is unfinished.
      for (const layer of layers) layer.return();
      if (this.blockFile !== null) fs.closeSync(this.blockFile);
    }
  }

  private *readTables(): Generator<LegacyRow, void> {
    for (const space of spaceNames) {
      checkTablePages(this.database, tableNames[space]);
      const select = this.database.prepare<[], TableRow>(
        `SELECT partition, key, sealed FROM ${tableNames[space]} ORDER BY partition, key`,
      );
      for (const [partition, key, sealed] of select.raw().iterate()) {
        if (partition < 0 || partition >= PARTITION_COUNT_MAX) throw new RowOrderError();
        const row = unseal(keyspaceIdOf(space, partition), key, sealed);
        if (row.content === CORRUPT && hasCorruptKey(row, sealed)) throw new RowOrderError();
        this.readBytes += key.length + sealed.length;
        yield row;
      }
    }
  }

  private readLarge({ keyspaceId, key }: LegacyRow): TableChange['record'] {
    const sealed = this.selectLarge().get(keyspaceId, blobOf(key));
    this.readBytes += bytesOf(sealed).length;
    const { content } = unseal(keyspaceId, blobOf(key), sealed);
    return content instanceof Uint8Array ? content : CORRUPT;
  }

  readBlockRow(id: number): unknown {
    const block = this.selectBlock().get(id);
    this.readBytes += bytesOf(block).length;
    return block;
  }

  readPages(pages: Uint32Array): Buffer {
    const { blockFile } = this;
    const size = BLOCK_PAGE_BYTES;
    const bytes = Buffer.allocUnsafe(pages.length * size);
    for (const [index, page] of pages.entries()) {
      if (
        blockFile === null ||
        fs.readSync(blockFile, bytes, index * size, size, page * size) < size
      ) {
        throw new CorruptBlockError('is missing or truncated');
      }
    }
    this.readBytes += bytes.length;
    return bytes;
  }
}

/** Returns true if a row fails its checksum because of a corrupt byte in its partition or key. */
function hasCorruptKey(row: LegacyRow, sealed: Buffer): boolean {
  const [id, key] = [Uint32Array.of(row.keyspaceId), blobOf(row.key)];
  const read = () => unseal(id[0]!, key, sealed);
  return correctByte(new Uint8Array(id.buffer), read) || correctByte(key, read);
}

/** Merges sorted layers. If several have a key, the row of the first one is returned. */
function* mergeLayers(layers: readonly Generator<LegacyRow, void>[]): Generator<LegacyRow, void> {
  const heads = layers.map((layer) => layer.next().value ?? null);
  for (;;) {
    let first: LegacyRow | null = null;
    for (const head of heads) {
      if (head !== null && (first === null || precedes(head, first))) first = head;
    }
    if (first === null) return;
    if (first.keyspaceId >= KEYSPACE_COUNT) throw new RowOrderError();
    yield first;
    for (const [index, head] of heads.entries()) {
      if (head?.key !== first.key || head.keyspaceId !== first.keyspaceId) continue;
      const next = layers[index]!.next().value ?? null;
      if (next !== null && !precedes(head, next)) throw new RowOrderError();
      heads[index] = next;
    }
  }
}

function precedes(one: LegacyRow, other: LegacyRow): boolean {
  return one.keyspaceId === other.keyspaceId
    ? one.key < other.key
    : one.keyspaceId < other.keyspaceId;
}
