/**
 * The catalog of tables. Each table has an id of its own, and its items are in maps of that id. So a
 * table that is deleted and created again is empty at once, while the old items are removed in the
 * background.
 *
 * Invariant: all servers of a cluster share one catalog object, since it remembers the tables.
 */

import { randomUUID } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { KeyQueue } from '../../../core/base/key-queue.ts';
import { inParallel, partsOf as partsOfList } from '../../../core/base/parallel.ts';
import { type ClusterMap, isRingletError } from '../../../index.ts';
import { Sequence } from '../changes/change-log.ts';
import { ClientTokens } from '../changes/client-tokens.ts';
import { TransactionLocks } from '../changes/transaction-locks.ts';
import { DynamoError } from '../errors.ts';
import { tableNameOf } from './arns.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';
import { itemCodec } from './item-codec.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import { LOG, mapName, partsOf, Table, type TablesEnvironment } from './table.ts';
import type { TableRecord, TableSettings } from './table-record.ts';

/** Everything in the catalog is in one group, so that a list of it asks few nodes. */
const ALL = 'all';

/**
 * Deleted tables whose items are removed at the same time. Each request listens to the same signal, and
 * to add one listener takes the longer the more there are.
 */
const CLEAR_CONCURRENCY = 4;

/**
 * In the package this module is there twice: by itself, which the page of `ringlet serve` loads, and in
 * the bundle of the server. Both find the catalogues under this name.
 */
const registryName = Symbol.for('ringlet.catalogues');

function registry(): WeakMap<DynamoCluster, Catalog> {
  const shared = globalThis as { [registryName]?: WeakMap<DynamoCluster, Catalog> };
  shared[registryName] ??= new WeakMap();
  return shared[registryName];
}

/** How late things are on command, in milliseconds. */
export interface Lags {
  /** Until all reads know of a change. */
  readonly readMs: number;
  /** Until a new table can be used. */
  readonly tableMs: number;
  /** Until items go that have expired. */
  readonly expiryMs: number;
}

export class Catalog {
  readonly transactionLocks = new TransactionLocks();
  readonly tokens: ClientTokens;
  /** The lags of each server of the cluster, as they are now. */
  private readonly lags = new Set<() => Lags>();
  /** The tables that can only be used after a while, and when they were created. */
  private readonly creating = new Map<string, number>();
  /** False once it is known that there are none, so that emptying the tables need not look. */
  mayHaveBackups = true;
  /** Writes to tables that were deleted since somebody has set this to 0. */
  droppedWriteCount = 0;
  readonly cluster: DynamoCluster;
  private readonly environment: TablesEnvironment;
  private readonly records: ClusterMap<TableRecord>;
  /** Parts of tables that were deleted, as long as they may have items. Keys begin with the table's id. */
  private readonly dropped: ClusterMap<readonly string[]>;
  private readonly cached = new Map<string, Table>();
  /** Tables in `cached` whose record may have changed, because nobody knows how a request ended. */
  private readonly stale = new Set<string>();
  /** Changes with each record, so that a read notices a change that came between. */
  private changeCount = 0;
  private areOldEntriesGone = false;
  /** Tables that an earlier release has deleted are cleared too. */
  private areOldMapsGone = false;
  /** True once `cached` has all tables that may have items: nobody uses a table that it lacks. */
  private areUsedTablesCached = false;

  static of(cluster: DynamoCluster): Catalog {
    const catalog = registry().get(cluster) ?? new Catalog(cluster);
    registry().set(cluster, catalog);
    return catalog;
  }

  private constructor(cluster: DynamoCluster) {
    this.cluster = cluster;
    this.environment = {
      cluster,
      changeQueue: new KeyQueue({ time: hostTime }),
      sequence: new Sequence(cluster),
      lagMs: () => this.lag('readMs'),
      expiryLagMs: () => this.lag('expiryMs'),
      onBackfilled: (table, index) => this.onBackfilled(table, index),
    };
    this.tokens = new ClientTokens(
      cluster,
      async ({ name, id }) => (await this.find(name))?.record.id === id,
    );
    this.records = cluster.map('dynamodb tables');
    this.dropped = cluster.map('dynamodb dropped tables');
    if (cluster.config?.shared) void this.watchOtherProcesses();
  }

  /** Other processes may change tables too. Resolves when the cluster is closed. */
  private async watchOtherProcesses(): Promise<void> {
    for (;;) {
      try {
        for await (const { key } of this.records.watch({ group: ALL })) {
          const name = String(key[1]);
          this.changeCount++;
          if (this.cached.has(name)) this.stale.add(name);
        }
        return;
      } catch (error) {
        if (!isRingletError(error, 'RINGLET_WATCH_BEHIND')) return;
        for (const name of this.cached.keys()) this.stale.add(name);
      }
    }
  }

  /** Opens all tables with work in the background, which an earlier process may have left undone. */
  async open(): Promise<void> {
    for await (const { name, indexes, expiryAttribute } of this.records.values({ group: ALL })) {
      const isFilling = indexes.some((index) => index.isFilling);
      if (isFilling || expiryAttribute !== null) await this.find(name);
    }
  }

  /** Follows the lags of a server. @returns a function that ends this */
  registerLags(lags: () => Lags): () => void {
    this.lags.add(lags);
    return () => this.lags.delete(lags);
  }

  private lag(name: keyof Lags): number {
    let longest = 0;
    for (const lags of this.lags) longest = Math.max(longest, lags()[name]);
    return longest;
  }

  /** Lets a new table wait for its lag. */
  delayActivation(name: string): void {
    this.creating.set(name, hostTime.wallMs);
  }

  isCreating(nameOrArn: string): boolean {
    if (this.creating.size === 0) return false;
    const name = tableNameOf(nameOrArn);
    const isLate = (this.creating.get(name) ?? 0) + this.lag('tableMs') > hostTime.wallMs;
    if (!isLate) this.creating.delete(name);
    return isLate;
  }

  /** @throws {DynamoError} ResourceInUseException */
  async create(
    name: string,
    settings: TableSettings,
    id: string = randomUUID(),
  ): Promise<TableRecord> {
    const record = { ...settings, name, id, createdMs: hostTime.wallMs };
    const { changeCount } = this;
    if (await this.records.add([ALL, name], record)) {
      if (changeCount === this.changeCount) this.addToCache(record, false);
      return record;
    }
    throw new DynamoError('ResourceInUseException', `Table already exists: ${name}`);
  }

  /**
   * @param nameOrArn As a request has it.
   * @throws {DynamoError} see {@link tableNameOf}
   */
  async find(nameOrArn: string): Promise<Table | undefined> {
    const name = tableNameOf(nameOrArn);
    for (;;) {
      const cached = this.cached.get(name);
      if (cached !== undefined && !this.stale.has(name)) return cached;
      const { changeCount } = this;
      const record = await this.records.get([ALL, name]);
      // A table that was deleted meanwhile must not become known.
      if (changeCount !== this.changeCount) continue;
      this.stale.delete(name);
      if (cached !== undefined && cached.record.id !== record?.id) this.evict(cached);
      if (record === undefined) return undefined;
      const table = this.addToCache(record, true);
      if (table === cached) await table.update(record);
      return table;
    }
  }

  private evict(table: Table): void {
    this.cached.delete(table.record.name);
    void table.close();
  }

  private addToCache(record: TableRecord, mayHaveItems: boolean): Table {
    const cached = this.cached.get(record.name);
    if (cached !== undefined) return cached;
    const isUsed = mayHaveItems || this.cluster.config?.shared === true;
    const table = new Table(this.environment, record, isUsed);
    this.cached.set(record.name, table);
    return table;
  }

  /**
   * Nearly every request asks for a table that is known, and need not wait for it.
   *
   * @throws {DynamoError} ResourceNotFoundException, and as {@link find}
   */
  table(name: string): Table | Promise<Table> {
    const cached = this.cached.get(name);
    return cached !== undefined && this.stale.size === 0 ? cached : this.findOrThrow(name);
  }

  private async findOrThrow(name: string): Promise<Table> {
    const table = await this.find(name);
    if (table !== undefined) return table;
    throw notFound();
  }

  /**
   * Changes the settings of a table. {@link clearDropped} removes the entries of indexes that it loses.
   *
   * @param change If it throws, nothing changes, and the caller gets its error.
   */
  async update(nameOrArn: string, change: (record: TableRecord) => TableRecord): Promise<Table> {
    const table = await this.table(nameOrArn);
    const { id, name } = table.record;
    try {
      const [record] = await this.cluster.transaction(
        [
          [this.records, [ALL, name]],
          [this.dropped, [ALL, `${id} ${randomUUID()}`]],
        ],
        ([record]) => {
          if (record?.id !== id) throw notFound();
          const next = change(record);
          const left = partsOf(next);
          const removed = partsOf(record).filter((part) => !left.includes(part));
          return [next, removed.length > 0 ? removed : undefined];
        },
      );
      await table.update(record!);
      return table;
    } catch (error) {
      this.invalidateIfInDoubt(name, error);
      throw error;
    } finally {
      this.changeCount++;
    }
  }

  /** After some errors a change of a record may have taken place. */
  private invalidateIfInDoubt(name: string, error: unknown): void {
    if (isRingletError(error) && !error.definite) this.stale.add(name);
  }

  private async onBackfilled(
    table: TableRecord,
    { id }: Pick<SecondaryIndex, 'id'>,
  ): Promise<void> {
    const finish = (index: SecondaryIndex) =>
      index.id === id ? { ...index, isFilling: false } : index;
    try {
      await this.update(table.name, (record) => {
        if (record.id !== table.id) throw notFound();
        return { ...record, indexes: record.indexes.map(finish) };
      });
    } catch (error) {
      // The table was deleted meanwhile.
      if (!(error instanceof DynamoError)) throw error;
    }
  }

  /** Returns one name more than `limit` if there are more. */
  async names(after: string | undefined, limit?: number, copy?: 'any'): Promise<string[]> {
    const names: string[] = [];
    const keys = this.records.keys({ group: ALL, gt: after, limit: limit && limit + 1, copy });
    for await (const [, name] of keys) names.push(name as string);
    return names;
  }

  /** Deletes a table. {@link clearDropped} removes its items. */
  drop(record: Pick<TableRecord, 'id' | 'name'>): Promise<void> {
    return this.replace(record, null);
  }

  /**
   * Empties all tables, each in one step, however many items it has. Tables without items cost
   * nothing. {@link clearDropped} removes the items.
   */
  async clear(): Promise<void> {
    if (!this.areUsedTablesCached || this.cluster.config?.shared) {
      for await (const [, name] of this.records.keys({ group: ALL }))
        await this.find(name as string);
      this.areUsedTablesCached = true;
    }
    const used = [...this.cached.values()].filter(({ items }) => items.mayHaveItems);
    await Promise.all(used.map(({ record }) => this.replace(record, randomUUID())));
    this.tokens.clearInFlight();
  }

  /** @param nextId The id of the empty table that takes the place of the old one; `null`: there is none. */
  private async replace(
    { id, name }: Pick<TableRecord, 'id' | 'name'>,
    nextId: string | null,
  ): Promise<void> {
    let next: TableRecord | undefined;
    let exists = false;
    let isReplaced = false;
    try {
      await this.cluster.transaction(
        [
          [this.records, [ALL, name]],
          [this.dropped, [ALL, id]],
        ],
        // Somebody else may have deleted the table, and created another one of that name.
        ([record, isDropped]) => {
          exists = record?.id === id;
          if (!exists) return [record, isDropped];
          next = nextId === null ? undefined : { ...record!, id: nextId, endedStreams: [] };
          return [next, partsOf(record!)];
        },
      );
      isReplaced = exists;
      const cached = this.cached.get(name);
      if (cached?.record.id === id) {
        this.droppedWriteCount += cached.items.writeCount / 2;
        this.evict(cached);
      }
    } catch (error) {
      this.invalidateIfInDoubt(name, error);
      throw error;
    } finally {
      this.changeCount++;
      if (!isReplaced) this.areUsedTablesCached = false;
    }
    if (next !== undefined) this.addToCache(next, false);
  }

  /** Removes the items of tables that were deleted, also before a restart. */
  async clearDropped(signal: AbortSignal): Promise<void> {
    await this.clearOldEntries(signal);
    const dropped = this.dropped.entries({ group: ALL, signal });
    for await (const some of partsOfList(dropped, CLEAR_CONCURRENCY)) {
      await inParallel(some, some.length, async ([key, parts]) => {
        const [id] = String(key[1]).split(' ');
        await this.clearParts(id!, parts, signal);
        await this.dropped.delete(key, { signal });
      });
    }
    this.areOldMapsGone = true;
  }

  private async clearParts(
    id: string,
    parts: readonly string[],
    signal: AbortSignal,
  ): Promise<void> {
    const itemsOf = (part: string) => this.cluster.map(mapName(id, part), { codec: itemCodec });
    // Without its indexes a table is cleared sooner.
    const indexes = parts.filter((part) => part !== '' && part !== LOG);
    for (const index of indexes) await itemsOf('').removeIndex(index, { signal });
    // In earlier releases an index was a map too.
    const maps = this.areOldMapsGone ? parts.filter((part) => !indexes.includes(part)) : parts;
    for (const part of maps) await itemsOf(part).clear({ signal });
  }

  /** Earlier releases kept the entries of global indexes in maps, and noted in another one how far they were. */
  private async clearOldEntries(signal: AbortSignal): Promise<void> {
    if (this.areOldEntriesGone) return;
    const positions = this.cluster.map<number>('dynamodb index positions');
    for await (const _ of positions.keys({ limit: 1, signal })) {
      for await (const { id, indexes } of this.records.values({ group: ALL, signal })) {
        for (const index of indexes.filter(({ kind }) => kind === 'global')) {
          await this.cluster.map(mapName(id, index.id)).clear({ signal });
        }
      }
      await positions.clear({ signal });
    }
    this.areOldEntriesGone = true;
  }
}

export function notFound(): DynamoError {
  return new DynamoError('ResourceNotFoundException', 'Requested resource not found');
}
