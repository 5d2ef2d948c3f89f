/** A store with every kind of page, and a model against which its salvaged copies are checked. */
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import Database from 'better-sqlite3';
import type { PartitionId, RecordKey } from '../../../lib/core/base/address.ts';
import { defaultLimits } from '../../../lib/core/config/limits.ts';
import { coversKey, filledMarkOf, readGaps } from '../../../lib/core/store/gaps.ts';
import { REMOVAL } from '../../../lib/core/store/removal-marker.ts';
import {
  type NodeStore,
  type NodeStoreOptions,
  openNodeStore,
} from '../../../workers/storage/store/open-store.ts';
import { salvageStore } from '../../../workers/storage/store/salvage/salvage-store.ts';
import { PAGE_SIZE } from '../../../workers/storage/store/store-format.ts';
import { RecordTables } from '../../../workers/storage/store/tables/record-tables.ts';
import { runBlocking } from '../../../workers/storage/wal/disk-steps.ts';
import {
  bytesOf,
  keyOf,
  partitionId,
  storeOptions,
  temporaryFolder,
  textOf,
} from './store-fixture.ts';
import { compareRows, type PageInfo, StoredRows } from './table-layout.ts';

interface OpenChange extends Partial<NodeStoreOptions> {
  /** If this is set, the store is first salvaged with this reason. */
  readonly corruption?: string;
}

type Files = ReadonlyMap<string, Buffer>;

export class SalvageFixture {
  readonly folder: string;
  readonly file: string;
  /** The current value of each record by its index, or `null` if it was removed. */
  readonly model = new Map<number, string | null>();
  private readonly partitionCount: number;
  private readonly keyLength: number;

  /** @param keyLength Long keys give a small store a deep tree. */
  constructor(
    t: Parameters<typeof temporaryFolder>[0],
    count = 600,
    keyLength = 400,
    partitionCount = 2,
  ) {
    this.partitionCount = partitionCount;
    this.folder = temporaryFolder(t);
    this.file = path.join(this.folder, 'a.db');
    this.keyLength = keyLength;
    // The second session leaves deleted and outdated rows in free pages.
    for (const version of ['old', 'new']) {
      const values = new Map<number, string | null>();
      for (let index = 0; index < count; index++) {
        const size = index % 100 === 1 ? 20_000 : index % 5 === 0 ? 500 : 0;
        const isRemoved = version === 'new' && index > 0.4 * count && index < 0.7 * count;
        values.set(index, isRemoved ? null : `${version} ${index};`.padEnd(size, '.'));
      }
      const store = this.open();
      store.hints.put(partitionId(1), keyOf('hint'), bytesOf(version));
      store.notes.put(partitionId(1), keyOf('epoch'), bytesOf(version));
      store.close();
      this.writeUnerased(values);
    }
  }

  options(change: Partial<NodeStoreOptions> = {}): NodeStoreOptions {
    return storeOptions(this.file, {
      limits: defaultLimits,
      hasPeers: false,
      partitionCount: this.partitionCount,
      ...change,
    });
  }

  open({ corruption, ...change }: OpenChange = {}): NodeStore {
    if (corruption !== undefined) runBlocking(salvageStore(this.options(change), corruption));
    return openNodeStore(this.options(change));
  }

  addressOf(index: number): [PartitionId, RecordKey] {
    return [
      partitionId(index % this.partitionCount),
      keyOf(`key ${100_000 + index}`.padEnd(this.keyLength, '-')),
    ];
  }

  write(store: NodeStore, index: number, value: string | null): void {
    this.model.set(index, value);
    if (value === null) store.remove(...this.addressOf(index));
    else store.put(...this.addressOf(index), bytesOf(value));
  }

  /** Writes to the closed file without erasing the freed pages, as releases up to 0.7.0 did. */
  writeUnerased(values: ReadonlyMap<number, string | null>): void {
    const changes = [...values]
      .sort(([one], [other]) => one - other)
      .map(([index, value]) => {
        this.model.set(index, value);
        const [keyspaceId, key] = this.addressOf(index);
        return { keyspaceId, key, record: value === null ? REMOVAL : bytesOf(value) };
      });
    const database = new Database(this.file).exec('PRAGMA secure_delete = FAST');
    const tables = new RecordTables(database);
    database.transaction(() => tables.write(changes))();
    database.close();
  }

  /** Changes some records, and leaves these commits only in the log. */
  crashAfterWrites(stop = (store: NodeStore) => store.discard()): void {
    const store = this.open();
    for (let index = 0; index < this.model.size; index += 7) {
      this.write(store, index, index % 3 === 0 ? null : `logged ${index}`);
      store.commit();
    }
    stop(store);
  }

  query<Row>(sql: string): Row[] {
    const database = new Database(this.file);
    try {
      return database.prepare<[], Row>(sql).all();
    } finally {
      database.close();
    }
  }

  pages(): PageInfo[] {
    return new StoredRows(this.file).pages();
  }

  /** Returns the values of the existing records, in the order of their rows. */
  valuesInRowOrder(): string[] {
    const rows = [...this.model].flatMap(([index, value]) => {
      const [partition, key] = this.addressOf(index);
      return value === null ? [] : [{ partition, key, value }];
    });
    return rows.sort(compareRows).map(({ value }) => value);
  }

  /** Lists the pages of a table, starting with its root. */
  pagesOf(table: string, type?: PageInfo['pagetype']): PageInfo[] {
    return this.pages().filter(
      ({ name, pagetype }) => name === table && pagetype === (type ?? pagetype),
    );
  }

  damage(pageNumber: number, change: (page: Buffer) => unknown = (page) => page.fill(0)): void {
    const bytes = fs.readFileSync(this.file);
    change(bytes.subarray((pageNumber - 1) * PAGE_SIZE, pageNumber * PAGE_SIZE));
    fs.writeFileSync(this.file, bytes);
  }

  files(): Files {
    return new Map(
      fs
        .readdirSync(this.folder)
        .map((name) => [name, fs.readFileSync(path.join(this.folder, name))]),
    );
  }

  restore(files: Files): void {
    for (const name of fs.readdirSync(this.folder)) fs.rmSync(path.join(this.folder, name));
    for (const [name, bytes] of files) fs.writeFileSync(path.join(this.folder, name), bytes);
  }

  /**
   * Opens the store, and throws unless each record is current, marked as corrupt, or absent and in a gap.
   *
   * @param change By default, the store is salvaged even if opening it would find no corruption.
   * @param status The expected status of the open.
   * @returns the number of existing records that are corrupt or in gaps
   */
  countLost(when = '', change: OpenChange = { corruption: 'a test' }, status = /salvaged/): number {
    const store = this.open(change);
    try {
      assert.match(store.openReport.status, status, `${when}: ${store.openReport.detail}`);
      const gaps = readGaps(store.notes);
      let lostCount = 0;
      for (const [index, expected] of this.model) {
        const [partition, key] = this.addressOf(index);
        const isInGap = gaps.some(
          (gap) =>
            gap.partition === partition &&
            coversKey(gap, key) &&
            store.notes.get(partition, filledMarkOf(gap, key)) === null,
        );
        const found = textOf(store.get(partition, key));
        assert.ok(
          found === expected || found === 'CORRUPT' || (found === null && isInGap),
          `${when}: record ${index} is ${found?.slice(0, 20)}`,
        );
        if (found === 'CORRUPT' || (isInGap && expected !== null)) lostCount++;
      }
      return lostCount;
    } finally {
      store.discard();
    }
  }
}
