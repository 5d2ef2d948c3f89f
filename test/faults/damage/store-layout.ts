/** Finds out which bytes of a node's intact files hold which replicas. */
import fs from 'node:fs';
import path from 'node:path';
import { INDEXED_END, INTENT_PREFIX, type RecordKey } from '../../../lib/core/base/address.ts';
import { partitionOfKeyspace, spaceOf } from '../../../lib/core/store/keyspace-id.ts';
import { logSuffixes } from '../../../workers/storage/wal/file-names.ts';
import {
  commitNumberAt,
  lengthAt,
  ROW_HEAD_BYTES,
  readRecords,
  SALT,
} from '../../../workers/storage/wal/log-file.ts';
import { ifExists } from '../../../workers/system/lost-files.ts';
import { replicasIn, tables } from '../../helpers/store/table-layout.ts';
import { SqlitePages } from './sqlite-pages.ts';

/** The position of `written_seq`, the last flushed commit, in the table `meta`. */
const FLUSHED_COLUMN = 7;
/** The checksum and the layout byte that precede a record in its key row. */
const SEAL_BYTES = 5;

export interface Extent {
  readonly file: string;
  readonly start: number;
  readonly end: number;
}

export interface Replica {
  readonly key: RecordKey;
  readonly record: Buffer;
  readonly partition: number;
  /** The pages or the log row that hold the replica. */
  readonly extents: readonly Extent[];
  /** The pages through which SQLite finds the replica. Salvage must not need them. */
  readonly ancestors: readonly Extent[];
}

export function nodeIdsOf(nodeCount: number): string[] {
  return [...'abcde'.slice(0, nodeCount)];
}

export function overlaps(one: Extent, other: Extent): boolean {
  return one.file === other.file && one.start < other.end && other.start < one.end;
}

export function readIfExists(file: string): Buffer {
  return ifExists(() => fs.readFileSync(file)) ?? Buffer.alloc(0);
}

export class StoreLayout {
  readonly node: string;
  readonly file: string;
  readonly wal: string;
  readonly pages: SqlitePages;
  /** The newest replica of each key. */
  readonly replicas = new Map<RecordKey, Replica>();
  /** The header rows of the logs, and the rows that have not been flushed. */
  readonly logRows: Extent[] = [];
  /** The pages whose loss can leave a gap over the intents, because they lead to those or to the adjacent records. */
  readonly intentPages: Extent[] = [];

  constructor(dataDir: string, node: string) {
    this.node = node;
    this.file = path.join(dataDir, `${node}.db`);
    this.wal = `${this.file}-wal${fs.existsSync(`${this.file}-wal`) ? '' : '-pinned'}`;
    this.pages = new SqlitePages(fs.readFileSync(this.file), readIfExists(this.wal));
    for (const { rows, ...replica } of replicasIn(this.pages.tables)) {
      this.replicas.set(replica.key, {
        ...replica,
        record: rows.length === 1 ? replica.record.subarray(SEAL_BYTES) : replica.record,
        extents: rows.flatMap(({ pages }) => pages).map((page) => this.extentOf(page)),
        ancestors: rows.flatMap(({ ancestors }) => ancestors).map((page) => this.extentOf(page)),
      });
    }
    for (const { key, extents, ancestors } of this.replicas.values())
      if (key >= INTENT_PREFIX && key < INDEXED_END)
        this.intentPages.push(...extents, ...ancestors);
    this.readLogs(this.pages.tables.get(tables.meta)![0]!.columns[FLUSHED_COLUMN] as number);
  }

  extentOf(page: number): Extent {
    const { pageBytes } = this.pages;
    return { file: this.file, start: (page - 1) * pageBytes, end: page * pageBytes };
  }

  private readLogs(flushedNumber: number): void {
    const rows = logSuffixes.flatMap((suffix) => [...rowsOf(this.file + suffix)]);
    for (const { extent, number, body } of rows.sort((a, b) => a.number - b.number)) {
      if (extent.start > 0 && number <= flushedNumber) continue;
      this.logRows.push(extent);
      for (const { keyspaceId, key, record } of readRecords(body) ?? []) {
        if (spaceOf(keyspaceId) !== 'records') continue;
        this.replicas.set(key, {
          key,
          record: Buffer.from(record),
          partition: partitionOfKeyspace(keyspaceId),
          extents: [extent],
          ancestors: [],
        });
      }
    }
  }
}

function* rowsOf(file: string): Generator<{ extent: Extent; number: number; body: Buffer }> {
  const log = readIfExists(file);
  for (let start = 0; start + ROW_HEAD_BYTES <= log.length; ) {
    const end = start + lengthAt(log, start);
    if (end === start || log.readUInt32LE(start + SALT) !== log.readUInt32LE(SALT)) return;
    const body = log.subarray(start + ROW_HEAD_BYTES, end);
    yield { extent: { file, start, end }, number: commitNumberAt(log, start), body };
    start = end;
  }
}
