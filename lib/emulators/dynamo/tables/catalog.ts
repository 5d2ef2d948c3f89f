/**
 * The catalog, which stores the record of each table and caches the open tables. Each table has a
 * unique ID, and its items are in maps named after that ID. A table that is deleted and re-created
 * is therefore empty immediately, while the old items are removed in the background.
 *
 * Invariant: all servers on a cluster share one `Catalog` object, because it caches the tables.
 */

import { randomUUID } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { FailureStreak } from '../../../core/base/failure-streak.ts';
import { inParallel, inBatches as partsOfList } from '../../../core/base/parallel.ts';
import { type ClusterMap, isRingletError } from '../../../index.ts';
import { resuming } from '../../../maps/api/internal.ts';
import { DynamoError } from '../errors.ts';
import { tableNameOf } from '../values/arns.ts';
import { ClientTokens } from './client-tokens.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';
import { itemCodec } from './item-codec.ts';
import { ANY_BYTES } from './key-layout.ts';
import type { SecondaryIndex } from './secondary-index.ts';
import { Sequence } from './sequence.ts';
import { LOG, mapName, partsOf, Table, type TablesEnvironment } from './table.ts';
import type { TableRecord, TableSettings } from './table-record.ts';
import { TransactionLocks } from './transaction-locks.ts';

/**
 * The group (the first part of the map key) of all catalog entries. A group is stored together, so
 * listing the tables involves few nodes.
 */
const ALL = 'all';

/** The delay before a failed watch of the table definitions is restarted. */
const REWATCH_MS = 1000;

/**
 * The number of deleted tables whose items are removed concurrently. It is small because all
 * removal requests listen to one abort signal. The more listeners a signal has, the slower it is to
 * add another.
 */
const CLEAR_CONCURRENCY = 4;

/**
 * The global symbol under which catalogs are registered. It keeps them shared even if a process
 * loads this module twice, for example from separate bundles of the server and the web UI.
 */
const registryName = Symbol.for('ringlet.catalogues');

function registry(): WeakMap<DynamoCluster, Catalog> {
  const shared = globalThis as { [registryName]?: WeakMap<DynamoCluster, Catalog> };
  shared[registryName] ??= new WeakMap();
  return shared[registryName];
}

/** The delays that fault injection adds, in milliseconds. */
export interface Lags {
  /** The time until a change is visible to all reads. */
  readonly readMs: number;
  /** The time until a new table becomes active. */
  readonly tableMs: number;
  /** The time until an expired item is deleted. */
  readonly expiryMs: number;
}

export class Catalog {
  readonly transactionLocks = new TransactionLocks();
  readonly tokens: ClientTokens;
  /**
   * For each server on the cluster, a function that returns the delays that its fault injection
   * currently adds.
   */
  private readonly lags = new Set<() => Lags>();
  /** The creation times of the tables that `tableLagMs` keeps in the CREATING state, by name. */
  private readonly creating = new Map<string, number>();
  /** False once it is certain that no backups exist, so that clearing the tables can skip them. */
  mayHaveBackups = true;
  /**
   * The total number of writes that recently deleted tables had received. It estimates how many
   * items await removal, and is reset when a removal is scheduled.
   */
  droppedWriteCount = 0;
  readonly cluster: DynamoCluster;
  private readonly environment: TablesEnvironment;
  private readonly records: ClusterMap<TableRecord>;
  /**
   * The parts (items, log and indexes) of deleted tables that may still hold data. Each key starts
   * with the table's ID.
   */
  private readonly dropped: ClusterMap<readonly string[]>;
  private readonly cached = new Map<string, Table>();
  /**
   * The cached tables whose record must be reread, because of an in-doubt write or a change by
   * another process.
   */
  private readonly stale = new Set<string>();
  /**
   * Incremented by every change of a table record, so that a read can detect a concurrent change.
   */
  private changeCount = 0;
  private areOldEntriesGone = false;
  /** True once the index maps of tables that an earlier release deleted have been cleared. */
  private areOldMapsGone = false;
  /**
   * True once every table that may have items is in the cache. Later writes keep this true, because
   * a write first loads its table into the cache.
   */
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
      sequence: new Sequence(cluster),
      lagMs: () => this.lag('readMs'),
      expiryLagMs: () => this.lag('expiryMs'),
      onBackfilled: (table, index) => this.onBackfilled(table, index),
    };
    this.tokens = new ClientTokens(
      cluster,
      async ({ name, id }) => (await this.find(name))?.record.id === id,
    );
    this.records = resuming(cluster.map('dynamodb tables'));
    this.dropped = resuming(cluster.map('dynamodb dropped tables'));
    if (cluster.config?.shared) void this.watchOtherProcesses();
  }

  /**
   * Invalidates cached tables when any process changes their records. Resolves when the cluster
   * closes.
   */
  private async watchOtherProcesses(): Promise<void> {
    const failures = new FailureStreak(hostTime, 'Watching the table definitions');
    for (;;) {
      try {
        for await (const { key } of this.records.watch({ group: ALL })) {
          const name = String(key[1]);
          this.changeCount++;
          if (this.cached.has(name)) this.stale.add(name);
        }
        return;
      } catch (error) {
        if (isRingletError(error, 'RINGLET_CLOSED')) return;
        if (isRingletError(error, 'RINGLET_WATCH_BEHIND')) failures.reset();
        else {
          failures.addInterruption(error);
          await hostTime.sleep(REWATCH_MS, true);
        }
        for (const name of this.cached.keys()) this.stale.add(name);
      }
    }
  }

  /**
   * Opens the tables with background work (index backfill or TTL), so that the work resumes after a
   * restart.
   */
  async open(): Promise<void> {
    for await (const { name, indexes, expiryAttribute } of this.records.values({ group: ALL })) {
      const isFilling = indexes.some((index) => index.isFilling);
      if (isFilling || expiryAttribute !== null) await this.find(name);
    }
  }

  /** Registers the lags of a server, and returns a function that unregisters them. */
  registerLags(lags: () => Lags): () => void {
    this.lags.add(lags);
    return () => this.lags.delete(lags);
  }

  private lag(name: keyof Lags): number {
    let longest = 0;
    for (const lags of this.lags) longest = Math.max(longest, lags()[name]);
    return longest;
  }

  /** Keeps a new table in the CREATING state for the duration of the `tableLagMs` fault. */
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
   * Returns a table, or `undefined` if it does not exist.
   * @param nameOrArn The table name or ARN from the request.
   * @throws {DynamoError} see {@link tableNameOf}
   */
  async find(nameOrArn: string): Promise<Table | undefined> {
    const name = tableNameOf(nameOrArn);
    for (;;) {
      const cached = this.cached.get(name);
      if (cached !== undefined && !this.stale.has(name)) return cached;
      const { changeCount } = this;
      const record = await this.records.get([ALL, name]);
      // A table record changed during the read, so the result may describe a deleted table. The
      // read is retried to keep such a table out of the cache.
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
   * Returns a table. The result is synchronous if the table is cached, as it is for nearly every
   * request.
   * @throws {DynamoError} ResourceNotFoundException, and the errors of {@link find}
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
   * Changes the settings of a table. {@link clearDropped} later removes the entries of deleted
   * indexes.
   * @param change Computes the new record. If it throws, nothing changes and the error is rethrown.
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

  /** Invalidates a cached table after an error that may still have changed its record. */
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
      // The table was deleted concurrently.
      if (!(error instanceof DynamoError)) throw error;
    }
  }

  /**
   * Lists table names. Returns up to `limit + 1` names, so that the caller can tell whether more
   * follow.
   */
  async names(after: string | undefined, limit?: number, copy?: 'any'): Promise<string[]> {
    const names: string[] = [];
    const keys = this.records.keys({ group: ALL, gt: after, limit: limit && limit + 1, copy });
    for await (const [, name] of keys) names.push(name as string);
    return names;
  }

  /** Deletes a table. {@link clearDropped} removes its items later. */
  drop(record: Pick<TableRecord, 'id' | 'name'>): Promise<void> {
    return this.replace(record, null);
  }

  /**
   * Empties each table atomically and in constant time, by giving it a new ID. Empty tables are
   * skipped. {@link clearDropped} removes the old items later.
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

  /**
   * Replaces a table with an empty one, or deletes it.
   * @param nextId The ID of the empty table, or `null` to delete the table.
   */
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
        // The ID is compared because another client may have deleted and re-created the table.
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

  /** Removes the items of deleted tables, including tables that were deleted before a restart. */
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
    const itemsOf = (part: string) =>
      this.cluster.map(mapName(id, part), { ...ANY_BYTES, codec: itemCodec });
    // The indexes are removed first, because a map without indexes is cleared faster.
    const indexes = parts.filter((part) => part !== '' && part !== LOG);
    for (const index of indexes) await itemsOf('').removeIndex(index, { signal });
    // Earlier releases stored each index in a separate map, so those maps are cleared too unless
    // they are known to be gone.
    const maps = this.areOldMapsGone ? parts.filter((part) => !indexes.includes(part)) : parts;
    for (const part of maps) await itemsOf(part).clear({ signal });
  }

  /**
   * Removes the data of earlier releases, which stored global indexes in separate maps and their
   * progress in another map.
   */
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
