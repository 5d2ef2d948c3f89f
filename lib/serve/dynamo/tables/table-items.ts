/** The items of a table, in a map of the cluster: see `key-layout.ts`. */
import type { KeyQueue } from '../../../core/base/key-queue.ts';
import type { ClusterMap, IndexOptions, IndexQuery, ItemOf, ListOptions } from '../../../index.ts';
import type { Sender } from '../../sender.ts';
import { type ChangeLog, changeOf, type PendingChange } from '../changes/change-log.ts';
import type { ExtraWrite } from '../changes/client-tokens.ts';
import { RecentChanges, type ReplicationLag } from '../changes/recent-changes.ts';
import type { Item } from '../values/attribute-value.ts';
import type { DynamoCluster } from './dynamo-cluster.ts';
import { itemCodec, textCodec } from './item-codec.ts';
import { itemKeyOf, type Segment, type SortRange, segmentRange, withHash } from './key-layout.ts';
import { nameOfKey, type PrimaryKey } from './key-schema.ts';

/** The parts that the tables of a cluster share. */
export interface TableEnvironment {
  readonly cluster: DynamoCluster;
  /** Lets logged changes of an item follow each other, by {@link nameOfItem}. */
  readonly changeQueue: KeyQueue;
  /** Milliseconds until the last read knows of a change. */
  readonly lagMs: () => number;
}

/** Decides what a read finds. */
export interface ReadConsistency {
  /** Which single copy is read. `undefined`: what more than half of the copies know. */
  readonly copy: ListOptions['copy'];
  /** The last changes that it misses; `null` for none. */
  readonly lag: ReplicationLag | null;
}

export const STRONGLY_CONSISTENT: ReadConsistency = { copy: undefined, lag: null };

/** Decides what becomes of an item: the next one, or `undefined` for none. */
export type DecideItem = (old: Item | undefined) => Item | undefined;

/** An item before and after a change; `undefined` where there is none. */
export interface Changed {
  readonly before: Item | undefined;
  readonly after: Item | undefined;
}

export interface ItemChange {
  readonly items: TableItems;
  readonly key: PrimaryKey;
  readonly decide: DecideItem;
  /** The item had expired. @default false */
  readonly isExpiry?: boolean;
  /** The sender of the request, if it is known. */
  readonly sender?: Sender | null;
}

export class TableItems {
  /** False for a new table, until something is written to it. */
  mayHaveItems: boolean;
  /** Changes when a write begins, and when it ends. */
  writeCount = 0;
  readonly environment: TableEnvironment;
  map: ClusterMap<Item>;
  /** The same items as they are stored. */
  private readonly texts: ClusterMap<string>;
  /** Gets all changes. */
  private log: ChangeLog | null = null;
  /** Changes that some reads do not know yet. */
  readonly recentChanges: RecentChanges;
  /** New versions that reads see before their transaction is committed, by {@link nameOfKey}. */
  readonly uncommitted = new Map<string, { readonly item: Item | undefined }>();
  /** Writes under way that go to no log. {@link startLog} waits until there are none. */
  private unloggedCount = 0;
  private unloggedEnd: PromiseWithResolvers<void> | null = null;

  constructor(environment: TableEnvironment, mapName: string, mayHaveItems: boolean) {
    this.mayHaveItems = mayHaveItems;
    this.environment = environment;
    this.recentChanges = new RecentChanges(environment.lagMs);
    this.map = environment.cluster.map(mapName, { codec: itemCodec });
    this.texts = environment.cluster.map(mapName, { codec: textCodec });
  }

  /** Keeps these indexes from now on, and makes entries for the items that are there. */
  setIndexes(indexes: IndexOptions): void {
    this.map = this.environment.cluster.map(this.map.name, { codec: itemCodec, indexes });
  }

  /** Writes all further changes to a log too. Resolves when all earlier ones are over. */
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

  /** The last value as JSON, or that of any copy. */
  getText(key: PrimaryKey, copy: ReadConsistency['copy']): Promise<string | undefined> {
    return this.texts.get(itemKeyOf(key), { copy });
  }

  /**
   * Writes an item, whatever was there; `undefined` deletes it. A table with a stream also logs the change, in one
   * transaction with the item: see {@link changeItems}.
   */
  async put(key: PrimaryKey, item: Item | undefined, sender: Sender | null = null): Promise<void> {
    // The log and old reads have to know what the item was before.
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

  /** {@link endWrite} must follow, with the same log. */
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
   * Changes an item in one step.
   *
   * @param decide It may be called again. If it throws, nothing is written, and the caller gets its
   * error.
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

  /** Begins a change, for {@link changeItems}. */
  async beginChange(): Promise<StartedChange> {
    const { log } = this;
    this.beginWrite(log);
    if (log === null) return { entry: null, end: () => this.endWrite(log) };
    try {
      const entry = await log.begin();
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

  get isLogged(): boolean {
    return this.log !== null;
  }

  /** Lists the items of a partition key in the order of their sort keys. */
  query(
    partition: Uint8Array,
    range: SortRange,
    options: Pick<ListOptions, 'limit' | 'reverse' | 'copy'>,
  ): AsyncIterable<Item> {
    return this.map.values({ group: withHash(partition), ...range, ...options });
  }

  /** Lists the items of a segment, after one of them or from the beginning. */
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

  /** Lists the items by a global index, as they are now. */
  byIndex(query: IndexQuery): AsyncIterable<Item> {
    return this.map.values(query);
  }

  all(): AsyncIterable<Item> {
    return this.map.values();
  }
}

/** A change that is under way. */
interface StartedChange {
  /** The change's entry in the table's log; `null` if there is none. */
  readonly entry: PendingChange | null;
  /** @param error What the change has failed with; `null` if it succeeded. */
  readonly end: (error: unknown) => void;
}

interface ChangeOptions {
  /** Further items of the cluster that are written in the same step. */
  readonly others?: readonly ExtraWrite[];
  /** Called when all is decided. If it throws, nothing is written, and the caller gets its error. */
  readonly check?: () => void;
}

/**
 * Changes several items, of any tables, in one step: all or none.
 *
 * @throws what a `decide` throws; nothing is written then
 */
export async function changeItems(
  changes: readonly ItemChange[],
  options: ChangeOptions = {},
): Promise<void> {
  const { changeQueue } = changes[0]!.items.environment;
  let isWritten = false;
  // It begins again if a further table got a log while it waited.
  while (!isWritten) {
    // Without a log the cluster itself keeps changes of an item apart, in any order.
    const logged = changes.filter(({ items }) => items.isLogged);
    const names = logged.map(({ items, key }) => nameOfItem(items, key));
    const write = () => writeChanges(changes, logged, options);
    isWritten = await (names.length === 0
      ? write()
      : changeQueue.run(names, { operation: 'change' }, write));
  }
}

/**
 * @param logged The changes that have their items to themselves. Only these may be logged.
 * @returns `false` if nothing was written, because a further table has a log
 */
async function writeChanges(
  changes: readonly ItemChange[],
  logged: readonly ItemChange[],
  { others = [], check = () => {} }: ChangeOptions,
): Promise<boolean> {
  const { cluster } = changes[0]!.items.environment;
  const started: StartedChange[] = [];
  let failure: unknown = null;
  try {
    for (const change of changes) {
      if (change.items.isLogged && !logged.includes(change)) return false;
      started.push(await change.items.beginChange());
    }
    const entries = started.flatMap(({ entry }) => entry ?? []);
    const mapItems = [
      ...changes.map(mapItemOf),
      ...entries.map(({ map, key }) => [map, key] as const),
      ...others.map(({ item }) => item),
    ];
    await cluster.transaction(mapItems, (values) => {
      const before = values.slice(0, changes.length) as (Item | undefined)[];
      const after = changes.map(({ decide }, index) => decide(before[index]));
      check();
      for (const [index, { items, key, sender = null }] of changes.entries()) {
        if (items.recentChanges.isOn) items.recentChanges.record(key, before[index], sender);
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
    throw error;
  } finally {
    for (const { end } of started) end(failure);
  }
}

/** The table and the key of an item. */
export type ItemRef = Pick<ItemChange, 'items' | 'key'>;

/** Reads several items as of one moment. */
export async function readItems(refs: readonly ItemRef[]): Promise<(Item | undefined)[]> {
  const { cluster } = refs[0]!.items.environment;
  return cluster.transaction(refs.map(mapItemOf));
}

/** Whether none of these items is there yet. */
export async function areNew(refs: readonly ItemRef[]): Promise<boolean> {
  return (await readItems(refs)).every((item) => item === undefined);
}

function mapItemOf({ items, key }: ItemRef): ItemOf<Item> {
  return [items.map, itemKeyOf(key)];
}

/** A name for an item, which no other item of any table has. */
export function nameOfItem({ map }: TableItems, key: PrimaryKey): string {
  return `${map.name} ${nameOfKey(key)}`;
}
