/** The cursor with which a scan reads the flushed rows of a run, one page at a time. */
import type { RecordKey } from '../../../../lib/core/base/address.ts';
import type { KeyspaceId } from '../../../../lib/core/store/keyspace-id.ts';
import type { ScanCursor } from '../../../../lib/core/store/merged-scan.ts';
import type { KeyRow, TableEntry } from './key-row.ts';
import type { KeyRun } from './key-run.ts';
import type { RowRange } from './key-table.ts';
import { type RowPage, readPage } from './verified-page.ts';

/** A cursor's reads may grow to this size even for a smaller page, to skip removed keys quickly. */
const SKIP_COUNT = 64;

type Decode = (keyspaceId: KeyspaceId, row: KeyRow) => TableEntry;

export class TableCursor implements ScanCursor {
  keyspaceId = 0 as KeyspaceId;
  key: RecordKey | undefined;
  private readonly run: KeyRun;
  private readonly decode: Decode;
  private page: RowPage;
  private readCount: number;
  private index = -1;

  constructor(run: KeyRun, range: RowRange, readCount: number, decode: Decode) {
    this.run = run;
    this.decode = decode;
    this.readCount = readCount;
    this.page = readPage(run, range, readCount);
    this.advance(readCount);
  }

  read(): TableEntry {
    return this.decode(this.keyspaceId, this.page.rows[this.index]!);
  }

  advance(neededCount: number): void {
    if (++this.index === this.page.rows.length && this.page.rest !== null) {
      this.readCount = Math.min(2 * this.readCount, Math.max(neededCount, SKIP_COUNT));
      this.page = readPage(this.run, this.page.rest, this.readCount);
      this.index = 0;
    }
    const row = this.page.rows[this.index];
    this.key = row?.key;
    if (row !== undefined) this.keyspaceId = this.run.table.keyspaceOf(row.partition);
  }
}
