/**
 * The entry point `ringlet/level`: a database with the `abstract-level` interface, like `level` and
 * `memory-level`.
 */
import {
  type AbstractClearOptions,
  type AbstractDatabaseOptions,
  AbstractIterator,
  type AbstractIteratorOptions,
  AbstractLevel,
} from 'abstract-level';
import { binaryStringOf } from '../core/base/bytes.ts';
import { checkBoolean, invalidOption } from '../core/base/check.ts';
import type { BucketSource, MapStore } from '../index.ts';
import { startWrite } from '../maps/api/internal.ts';
import { checkMoveSource, type MoveSource } from './bucket-move.ts';
import {
  entriesInBucket,
  entriesInMap,
  type LevelEntries,
  type StoredEntry,
  type StoredRange,
  type StoredWrite,
} from './level-entries.ts';
import { levelKey, storedKey } from './level-keys.ts';

export type { BucketSource } from '../index.ts';

/** The options of the {@link RingletLevel} constructor, which include those of `abstract-level`. */
export interface RingletLevelOptions<K, V> extends AbstractDatabaseOptions<K, V> {
  /**
   * Whether to store the entries in the map `NAME: level`. With `false`, they are in the bucket `NAME`, in
   * which the last writer wins. Its batches can be larger but are not atomic, and its reads can miss an
   * entry during an outage. The two do not share their entries, so choose one from the start.
   *
   * @default true
   */
  readonly inMap?: boolean | undefined;
}

/** The range options that `abstract-level` passes to an iterator or to `clear()`. */
interface LevelRange {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
  readonly lte?: Uint8Array;
  readonly reverse: boolean;
  /** The maximum number of entries, or -1 for no limit. */
  readonly limit: number;
}

/** One operation of a batch, as `abstract-level` passes it. */
type LevelOperation =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array };

/** The options with which other stores, or earlier versions of Level, select keys. */
const IGNORED_SELECTIONS = ['prefix', 'start', 'end', 'key'];

/**
 * An `abstract-level` database that keeps its entries in a Ringlet map. `close()` does not close the cluster.
 *
 * A batch is one transaction. If it exceeds the [limits](configuration.md#fixed-limits) of a transaction, such
 * as 5,000 keys, it fails without writing anything.
 *
 * Snapshots, `getSync`, `createIfMissing` and `errorIfExists` are not supported, and an iterator checks its
 * `AbortSignal` only between reads. A sublevel's name counts toward the key size limit.
 *
 * @example
 * const users = new RingletLevel<string, User>(cluster, 'users', { valueEncoding: 'json' });
 */
export class RingletLevel<K = string, V = string> extends AbstractLevel<Uint8Array, K, V> {
  private readonly levelEntries: LevelEntries;

  /**
   * Creates a database whose entries are stored under `name`.
   *
   * @param cluster A cluster, a client or a `ringlet/dynamodb` table.
   * @throws {RingletError} RINGLET_OPTION_INVALID if `name` is not a valid map name.
   */
  constructor(
    cluster: BucketSource | Pick<MapStore, 'map' | 'transaction'>,
    name: string,
    options?: RingletLevelOptions<K, V>,
  ) {
    const source = cluster as BucketSource & MoveSource;
    const { inMap, ...levelOptions } = options ?? {};
    const isInMap = checkBoolean('inMap', inMap ?? true);
    if (isInMap) checkMoveSource(source);
    if (typeof (isInMap ? source?.map : source?.bucket) !== 'function') {
      const expected = `a cluster or store with ${isInMap ? 'maps' : 'buckets'}`;
      throw invalidOption('cluster', cluster, expected);
    }
    const entries = isInMap ? entriesInMap(source, name) : entriesInBucket(source, name);
    super({ encodings: { view: true }, has: true, implicitSnapshots: false }, levelOptions);
    this.levelEntries = entries;
  }

  /**
   * Deletes all entries, or those in a range. It is not atomic. `abstract-level` ignores other selections,
   * such as a key or a `prefix`, and would delete everything, so they are rejected unless a bound repeats them.
   *
   * @throws {RingletError} RINGLET_OPTION_INVALID. With `inMap: false`, RINGLET_SUSPICIOUS_CALL if the range
   * includes data of the application.
   */
  override async clear<Bound = K>(options?: AbstractClearOptions<Bound>): Promise<void> {
    const isKey =
      typeof options === 'string' || Array.isArray(options) || ArrayBuffer.isView(options);
    const given: Record<string, unknown> = isKey ? { range: options } : Object(options);
    for (const name of isKey ? ['range'] : IGNORED_SELECTIONS.filter((one) => one in given)) {
      if (!isRedundant(given[name], given))
        throw invalidOption(name, given[name], 'a range with the options gt, gte, lt and lte');
    }
    return startWrite('RingletLevel.clear()', () => super.clear(options ?? {}));
  }

  // abstract-level calls the underscore methods, and passes keys and values as bytes.

  /** Implements `get()` for `abstract-level`. */
  protected async _get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.levelEntries.get(storedKey(key));
  }

  /** Implements `getMany()` for `abstract-level`. */
  protected async _getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.levelEntries.getMany(keys.map(storedKey));
  }

  /** Implements `has()` for `abstract-level`. */
  protected async _has(key: Uint8Array): Promise<boolean> {
    return this.levelEntries.has(storedKey(key));
  }

  /** Implements `hasMany()` for `abstract-level`. */
  protected async _hasMany(keys: readonly Uint8Array[]): Promise<boolean[]> {
    return (await this._getMany(keys)).map((value) => value !== undefined);
  }

  /** Implements `put()` for `abstract-level`. */
  protected async _put(key: Uint8Array, value: Uint8Array): Promise<void> {
    await this.levelEntries.write([storedKey(key), value]);
  }

  /** Implements `del()` for `abstract-level`. */
  protected async _del(key: Uint8Array): Promise<void> {
    await this.levelEntries.write([storedKey(key), undefined]);
  }

  /**
   * Implements `batch()` for `abstract-level`. If a key appears more than once, its last operation
   * wins.
   */
  protected async _batch(operations: readonly LevelOperation[]): Promise<void> {
    const last = new Map(operations.map((operation) => [binaryStringOf(operation.key), operation]));
    const writes = [...last.values()].map(
      (operation): StoredWrite => [
        storedKey(operation.key),
        operation.type === 'put' ? operation.value : undefined,
      ],
    );
    if (writes.length > 0) await this.levelEntries.writeAll(writes);
  }

  /** Implements `clear()` for `abstract-level`. */
  protected async _clear(options: LevelRange): Promise<void> {
    await this.levelEntries.clear(storedRange(options));
  }

  /** Implements `iterator()` for `abstract-level`. */
  protected _iterator(
    options: AbstractIteratorOptions<K, V> & LevelRange,
  ): AbstractIterator<this, K, V> {
    return new RingletIterator<this, K, V>(this, options, this.levelEntries);
  }
}

const encoder = new TextEncoder();

/**
 * True if a bound repeats an ignored selection. The mere presence of bounds proves
 * nothing, because a sublevel always passes them. It also prefixes them with its name.
 */
function isRedundant(selection: unknown, { gt, gte, lt, lte }: Record<string, unknown>): boolean {
  if (selection == null || selection === '') return false;
  const textOf = (key: unknown): string =>
    binaryStringOf(key instanceof Uint8Array ? key : encoder.encode(String(key)));
  const end = textOf(selection);
  return [gt, gte, lt, lte].some((bound) => {
    const text = bound === undefined ? null : textOf(bound);
    return text === end || text?.endsWith(`!${end}`) === true;
  });
}

class RingletIterator<Database, K, V> extends AbstractIterator<Database, K, V> {
  private readonly entries: LevelEntries;
  private readonly range: StoredRange;
  private readonly hasValues: boolean;
  private found: AsyncGenerator<StoredEntry, void, void>;

  constructor(
    database: Database,
    options: AbstractIteratorOptions<K, V> & LevelRange,
    entries: LevelEntries,
  ) {
    super(database, options);
    this.entries = entries;
    this.range = storedRange(options);
    this.hasValues = options.values !== false;
    this.found = entries.list(this.range, this.hasValues);
  }

  async _next(): Promise<[key: Uint8Array, value: Uint8Array] | undefined> {
    const { value: found } = await this.found.next();
    return found === undefined ? undefined : [levelKey(found[0]), found[1]!];
  }

  /** Seeks to a key. A seek outside the iterator's range ends it, even if the range lies ahead. */
  _seek(target: Uint8Array): void {
    const { entries, range } = this;
    const key = storedKey(target);
    const rest = isWithin(key, range) ? { [range.reverse ? 'lte' : 'gte']: key } : { limit: 0 };
    // The scan of a map holds resources until it ends.
    this.found.return().catch(() => {});
    this.found = entries.list({ ...range, ...rest }, this.hasValues);
  }

  async _close(): Promise<void> {
    await this.found.return();
  }
}

/**
 * Converts a range to stored keys. As in abstract-level, `gte` overrides `gt`, and `lte` overrides
 * `lt`.
 */
function storedRange(options: LevelRange): StoredRange {
  const { reverse, limit } = options;
  const range: StoredRange = { reverse };
  // abstract-level accepts any integer as a limit, whereas a scan accepts only safe ones.
  if (limit >= 0 && Number.isSafeInteger(limit)) range.limit = limit;
  for (const [first, second] of [['gte', 'gt'] as const, ['lte', 'lt'] as const]) {
    const name = options[first] === undefined ? second : first;
    const bound = options[name];
    if (bound !== undefined) range[name] = storedKey(bound);
  }
  return range;
}

function isWithin(key: Uint8Array, { gt, gte, lt, lte }: StoredRange): boolean {
  const compare = (bound: Uint8Array) => Buffer.compare(key, bound);
  return (
    (gt === undefined || compare(gt) > 0) &&
    (gte === undefined || compare(gte) >= 0) &&
    (lt === undefined || compare(lt) < 0) &&
    (lte === undefined || compare(lte) <= 0)
  );
}
