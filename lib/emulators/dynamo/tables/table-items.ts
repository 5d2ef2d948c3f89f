/**
 * Reads and writes the items of a table in its map (see `key-layout.ts`). An unconditional put is a
 * single map write. Other writes are map transactions, which also append to the change log if the
 * table has a stream.
 */
import type {
  ClusterMap,
  IndexOptions,
  IndexQuery,
  ItemOf,
  ListOptions,
  MapKey,
} from '../../../index.ts';
import { resuming } from '../../../maps/api/internal.ts';
import type { Sender } from '../../sender.ts';
import type { Item } from '../values/attribute-value.ts';
import { nameOfKey, type PrimaryKey } from '../values/key-schema.ts';
import { type ChangeLog, changeOf, claimOrder, type PendingChange } from './change-log.ts';
import type { ExtraWrite } from './client-tokens.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';
import { itemCodec, textCodec } from './item-codec.ts';
import {
  ANY_BYTES,
  itemKeyOf,
  type Segment,
  type SortRange,
  segmentRange,
  withHash,
} from './key-layout.ts';
import { RecentChanges, type ReplicationLag } from './recent-changes.ts';

/** The objects that all tables of a cluster share. */
export interface TableEnvironment {
  readonly cluster: DynamoCluster;
  /** Returns the time in milliseconds until a change is visible to all reads. */
  readonly lagMs: () => number;
}

/** The consistency of a read, which determines how stale its result can be. */
export interface ReadConsistency {
  /** The single replica to read, or `undefined` for a linearizable read. */
  readonly copy: ListOptions['copy'];
  /** The simulated replication lag, or `null` for none. */
  readonly lag: ReplicationLag | null;
}

export const STRONGLY_CONSISTENT: ReadConsistency = { copy: undefined, lag: null };

/** Computes the new version of an item from the old one. `undefined` stands for a missing item. */
export type DecideItem = (old: Item | undefined) => Item | undefined;

/** An item before and after a change. `undefined` stands for a missing item. */
export interface Changed {
  readonly before: Item | undefined;
  readonly after: Item | undefined;
}

export interface ItemChange {
  readonly items: TableItems;
  readonly key: PrimaryKey;
  readonly decide: DecideItem;
  /** True if the item is deleted because its TTL expired. @default false */
  readonly isExpiry?: boolean;
  /** The sender of the request, if it is known. */
  readonly sender?: Sender | null;
}

export class TableItems {
  /** False for a new table, until something is written to it. */
  mayHaveItems: boolean;
  /** Incremented when a write starts, and again when it finishes. */
  writeCount = 0;
  readonly environment: TableEnvironment;
  map: ClusterMap<Item, MapKey>;
  /** The name that opens the map. In a table namespace, `map.name` also has a prefix. */
  private readonly mapName: string;
  /** The same map with a codec that returns each item's stored JSON without parsing it. */
  private readonly texts: ClusterMap<string, MapKey>;
  /** The change log that receives all writes, or `null` if the table has no enabled stream. */
  private log: ChangeLog | null = null;
  /** The recent changes that stale reads may miss. */
  readonly recentChanges: RecentChanges;
  /** New versions that reads see before their transaction is committed, by {@link nameOfKey}. */
  readonly uncommitted = new Map<string, { readonly item: Item | undefined }>();
  /**
   * The number of in-flight writes that bypass the change log. {@link startLog} waits until it is
   * zero.
   */
  private unloggedCount = 0;
  private unloggedEnd: PromiseWithResolvers<void> | null = null;

  constructor(environment: TableEnvironment, mapName: string, mayHaveItems: boolean) {
    this.mayHaveItems = mayHaveItems;
    this.environment = environment;
    this.mapName = mapName;
    this.recentChanges = new RecentChanges(environment.lagMs);
    this.map = resuming(environment.cluster.map(mapName, { ...ANY_BYTES, codec: itemCodec }));
    this.texts = resuming(environment.cluster.map(mapName, { ...ANY_BYTES, codec: textCodec }));
  }

  /** Sets the map's indexes. New indexes are backfilled with entries for the existing items. */
  setIndexes(indexes: IndexOptions): void {
    this.map = resuming(
      this.environment.cluster.map(this.mapName, {
        ...ANY_BYTES,
        codec: itemCodec,
        indexes,
      }),
    );
  }

  /** Starts logging changes. Resolves when all earlier, unlogged writes have finished. */
  async startLog(log: ChangeLog): Promise<void> {
    this.log = log;
    if (this.unloggedCount === 0) return;
    this.unloggedEnd ??= Promise.withResolvers();
    await this.unloggedEnd.promise;
  }

  stopLog(): void {
    this.log = null;
  }

  async get(key: PrimaryKey, { copy, lag }: ReadConsistency): Promise<Item | undefined> {
    const change = lag === null ? undefined : this.recentChanges.read(lag).get(nameOfKey(key));
    if (change !== undefined) {
      lag!.missed.add(change);
      return change.before;
    }
    const uncommitted =
      this.uncommitted.size === 0 ? undefined : this.uncommitted.get(nameOfKey(key));
    return uncommitted === undefined ? this.map.get(itemKeyOf(key), { copy }) : uncommitted.item;
  }

  /** Returns an item's stored JSON without parsing it. */
  getText(key: PrimaryKey, copy: ReadConsistency['copy']): Promise<string | undefined> {
    return this.texts.get(itemKeyOf(key), { copy });
  }

  /**
   * Writes an item unconditionally, or deletes it if `item` is `undefined`. If the table has a
   * stream, the change is logged in the same transaction (see {@link changeItems}).
   */
  async put(key: PrimaryKey, item: Item | undefined, sender: Sender | null = null): Promise<void> {
    // The change log and stale reads need the previous version of the item.
    if (this.log !== null || this.recentChanges.isOn) {
      await this.change(key, () => item, sender);
      return;
    }
    const mapKey = itemKeyOf(key);
    this.beginWrite(null);
    try {
      await (item === undefined ? this.map.delete(mapKey) : this.map.set(mapKey, item));
    } finally {
      this.endWrite(null);
    }
  }

  /** Registers an in-flight write. The caller must call {@link endWrite} with the same log. */
  private beginWrite(log: ChangeLog | null): void {
    this.mayHaveItems = true;
    this.writeCount++;
    if (log === null) this.unloggedCount++;
  }

  private endWrite(log: ChangeLog | null): void {
    this.writeCount++;
    if (log !== null || --this.unloggedCount > 0) return;
    this.unloggedEnd?.resolve();
    this.unloggedEnd = null;
  }

  /**
   * Atomically reads and updates an item.
   * @param decide May be called more than once. If it throws, nothing is written and the error is
   * rethrown.
   */
  async change(
    key: PrimaryKey,
    decide: DecideItem,
    sender: Sender | null = null,
  ): Promise<Changed> {
    let changed!: Changed;
    const decideAndRecord = (before: Item | undefined) => {
      changed = { before, after: decide(before) };
      return changed.after;
    };
    await changeItems([{ items: this, key, decide: decideAndRecord, sender }]);
    return changed;
  }

  /** Registers an in-flight change for {@link changeItems}, and allocates its log entry. */
  async beginChange(key: PrimaryKey): Promise<StartedChange> {
    const { log } = this;
    this.beginWrite(log);
    if (log === null) return { entry: null, end: () => this.endWrite(log) };
    try {
      const entry = await log.begin(nameOfKey(key));
      const end = (error: unknown) => {
        this.endWrite(log);
        log.end(entry, error);
      };
      return { entry, end };
    } catch (error) {
      this.endWrite(log);
      throw error;
    }
  }

  /** Lists the items of a partition key in the order of their sort keys. */
  query(
    partition: Uint8Array,
    range: SortRange,
    options: Pick<ListOptions, 'limit' | 'reverse' | 'copy'>,
  ): AsyncIterable<Item> {
    return this.map.values({ group: withHash(partition), ...range, ...options });
  }

  /** Lists the items of a segment, from the beginning or after a key. */
  async *scan(
    segment: Segment,
    after: PrimaryKey | null,
    limit: number | undefined,
    copy: ReadConsistency['copy'],
  ): AsyncGenerator<Item, void, void> {
    const { gte, lt } = segmentRange(segment);
    const from = after === null ? { gte } : { gt: itemKeyOf(after) };
    yield* this.map.values({ ...from, lt, limit, copy });
  }

  /** Lists the current items through a global index. */
  byIndex(query: IndexQuery): AsyncIterable<Item> {
    return this.map.values(query);
  }

  all(): AsyncIterable<Item> {
    return this.map.values();
  }
}

/** A change that is in flight. */
interface StartedChange {
  /** The change's entry in the table's change log, or `null` if the table has no log. */
  readonly entry: PendingChange | null;
  /**
   * Finishes the change.
   * @param error The error of the change, or `null` if it succeeded.
   */
  readonly end: (error: unknown) => void;
}

interface ChangeOptions {
  /** Additional map items that are written in the same transaction. */
  readonly others?: readonly ExtraWrite[];
  /**
   * Called after all new items have been computed. If it throws, nothing is written and the error
   * is rethrown.
   */
  readonly check?: () => void;
}

/**
 * Atomically changes several items, which may belong to different tables.
 * @throws the error of any `decide` function, in which case nothing is written
 */
export async function changeItems(
  changes: readonly ItemChange[],
  options: ChangeOptions = {},
): Promise<void> {
  let isWritten = false;
  while (!isWritten) isWritten = await writeChanges(changes, options);
}

const OUT_OF_ORDER = new Error('A change with a later log entry was applied to the item first');

/**
 * Writes the changes and their change log entries in one transaction.
 * @returns `false` if nothing was written, because the log would have had an item's changes in the
 * wrong order
 */
async function writeChanges(
  changes: readonly ItemChange[],
  { others = [], check = () => {} }: ChangeOptions,
): Promise<boolean> {
  const { cluster } = changes[0]!.items.environment;
  const started: StartedChange[] = [];
  let failure: unknown = null;
  const recorded: ((isStored: boolean) => void)[] = [];
  try {
    // All entries are allocated together, so that a stream of smaller writes cannot keep overtaking.
    const results = await Promise.allSettled(
      changes.map(({ items, key }) => items.beginChange(key)),
    );
    for (const result of results) if (result.status === 'fulfilled') started.push(result.value);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    const entries = started.flatMap(({ entry }) => entry ?? []);
    const mapItems = [
      ...changes.map(mapItemOf),
      ...entries.map(({ map, key }) => [map, key] as const),
      ...others.map(({ item }) => item),
    ];
    await cluster.transaction(mapItems, (values) => {
      // If the callback runs again, the result of its earlier run was discarded.
      for (const end of recorded.splice(0)) end(false);
      if (!entries.every(claimOrder)) throw OUT_OF_ORDER;
      const before = values.slice(0, changes.length) as (Item | undefined)[];
      const after = changes.map(({ decide }, index) => decide(before[index]));
      check();
      for (const [index, { items, key, sender = null }] of changes.entries()) {
        if (items.recentChanges.isOn)
          recorded.push(items.recentChanges.record(key, before[index], sender));
      }
      const logs = changes.flatMap(({ isExpiry = false }, index) =>
        started[index]!.entry === null
          ? []
          : [changeOf(before[index], after[index], isExpiry) ?? undefined],
      );
      return [...after, ...logs, ...others.map(({ value }) => value)];
    });
    return true;
  } catch (error) {
    failure = error;
    if (error === OUT_OF_ORDER) return false;
    throw error;
  } finally {
    for (const { end } of started) end(failure);
    for (const end of recorded) end(failure === null);
  }
}

/** A reference to an item by its table and key. */
export type ItemRef = Pick<ItemChange, 'items' | 'key'>;

/** Reads several items as a consistent snapshot. */
export async function readItems(refs: readonly ItemRef[]): Promise<(Item | undefined)[]> {
  const { cluster } = refs[0]!.items.environment;
  return cluster.transaction(refs.map(mapItemOf));
}

/** True if none of these items exists yet. */
export async function areNew(refs: readonly ItemRef[]): Promise<boolean> {
  return (await readItems(refs)).every((item) => item === undefined);
}

function mapItemOf({ items, key }: ItemRef): ItemOf<Item, MapKey> {
  return [items.map, itemKeyOf(key)];
}

/** Returns a string that uniquely identifies an item across all tables. */
export function nameOfItem({ map }: TableItems, key: PrimaryKey): string {
  return `${map.name} ${nameOfKey(key)}`;
}
