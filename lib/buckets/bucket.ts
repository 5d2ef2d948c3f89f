/**
 * The public API of buckets. A bucket has a name, a codec for its values, quorums for its requests,
 * and a way to resolve siblings (Dynamo §4.1, §6). This class validates arguments, and
 * `lib/buckets/requests.ts` makes the requests.
 */

import { nothingReturned } from '../client/callback-results.ts';
import type { Client, GetResult } from '../client/client.ts';
import { nestedWriteCheck, runCallback } from '../client/nested-writes.ts';
import { type RetryEnvironment, retry } from '../client/retry.ts';
import type { ListingAdmission } from '../client/scans/listing-admission.ts';
import type { ScannedRecord } from '../client/scans/live-records.ts';
import {
  type Page,
  type PageOptions,
  pageOptionNames,
  rangeAfter,
  readPage,
} from '../client/scans/page.ts';
import {
  readScanOptions,
  type Scan,
  type ScanOptions,
  scanOptionNames,
  scanRecordBatches,
} from '../client/scans/scan.ts';
import { rejectIfUndefined } from '../client/undefined-options.ts';
import { ValueFormat } from '../client/value-format.ts';
import { type ActorAddress, splitRecordKey } from '../core/base/address.ts';
import { bindContext } from '../core/base/async-context.ts';
import type { Batches } from '../core/base/batches.ts';
import type { CallBudget } from '../core/base/call-budget.ts';
import {
  checkBoolean,
  checkFunction,
  checkInteger,
  conflictingOptions,
  noOptions,
  readOptions,
} from '../core/base/check.ts';
import { type Codec, hasCustomDecode } from '../core/base/codec.ts';
import { bytes as bytesCodec } from '../core/base/codecs.ts';
import { inspect } from '../core/base/console.ts';
import type { CursorCipher } from '../core/base/cursor.ts';
import { type Key, publicKey } from '../core/base/key.ts';
import { checkEach, requestEach, splitBySize } from '../core/base/lists.ts';
import { definePublicCalls, eachOf } from '../core/base/public-calls.ts';
import { countCall, type WorkMeter, withMeter } from '../core/base/work-counts.ts';
import type { Clock } from '../core/base/yielding-calls.ts';
import { decodeContextToken } from '../core/clock/context-token.ts';
import {
  contextOf,
  decodeVersionSet,
  expiryOf,
  NO_EXPIRY,
  siblingsOf,
  withoutExpired,
} from '../core/clock/version-set.ts';
import { EMPTY_VECTOR } from '../core/clock/version-vector.ts';
import { checkTtl } from '../core/config/durations.ts';
import { acceptedCountOf, type Limits } from '../core/config/limits.ts';
import { resolveLocation } from '../core/config/location.ts';
import {
  currentQuorums,
  type Replication,
  replicationPaths,
  resolveReplication,
} from '../core/config/replication.ts';
import { renameCall, withCaller } from '../core/errors.ts';
import type { Ring } from '../core/ring/ring.ts';
import {
  type BatchOperation,
  type BatchOutcome,
  batchOutcome,
  checkDistinct,
  readOperation,
} from './batch.ts';
import { Entry, type PutResult, tokenOf } from './entry.ts';
import { BucketFormat, type Located } from './format.ts';
import {
  type BucketOptions,
  bucketOptionNames,
  checkFanout,
  type DeleteOptions,
  deleteOptionNames,
  type GetOptions,
  getOptionNames,
  type Lifetime,
  type PutOptions,
  putOptionNames,
  type RequestOptions,
  requestOptionNames,
  requestSettings,
  type SetOptions,
  type Settings,
  setOptionNames,
  type UpdateOptions,
  updateOptionNames,
  type WriteBasis,
} from './options.ts';
import { ReplicationCheck } from './replication-check.ts';
import {
  BucketRequests,
  type CheckedWrite,
  type RequestEnvironment,
  type SeenContext,
} from './requests.ts';

/** Describes a key that was written with a lower replication factor than its bucket now has. */
export interface UnderReplicatedKey {
  readonly bucket: string;
  /** A node that stores the key. */
  readonly node: ActorAddress;
  /** The replication factor that the key was written with. */
  readonly written: number;
  /** The replication factor that the bucket was opened with. */
  readonly opened: number;
}

/** The internal services that all buckets of a cluster share. Applications do not use this type. */
export interface BucketEnvironment extends RetryEnvironment, RequestEnvironment {
  readonly client: Pick<Client, 'get' | 'scan' | 'startGet' | 'startPut' | 'ring' | 'lowFactors'>;
  readonly ring: Ring;
  readonly limits: Limits;
  readonly replication: Replication;
  readonly requestTimeoutMs: number;
  readonly admission?: ListingAdmission | undefined;
  readonly cursorCipher?: CursorCipher | undefined;
  /** The client's default location. @default none */
  readonly location?: string | null;
  /** True if the application has confirmed that the cluster's N differs from that of stored keys. */
  readonly allowReplicationChange?: boolean;
  /**
   * Called when a read finds an under-replicated key. Such a key was written before the bucket's
   * replication factor was increased.
   */
  readonly onUnderReplicated?: (found: UnderReplicatedKey) => void;
}

const RETRY_COUNT_MAX = 1000;

/** One value of a key, as yielded by `bucket.items()`. */
export interface ListedValue<T> {
  /** The decoded value. */
  readonly value: T;
  /** The value's expiry as Unix time in milliseconds, or `null` if it never expires. */
  readonly expiresMs: number | null;
}

/** A key with its values and metadata, as yielded by `bucket.items()`. */
export interface ListedKey<T> {
  /** The key: a string if its bytes are valid UTF-8, otherwise a `Uint8Array`. */
  readonly key: Key;
  /** An opaque token for the versions that were read. Pass it to `put()` to replace them. */
  readonly context: string;
  /** The key's concurrent values. There is usually only one. */
  readonly siblings: readonly ListedValue<T>[];
  /** The replication factor (N) that the key was written with. */
  readonly n: number;
  /** Whether the value was written through a bucket that was opened with `lastWriterWins`. */
  readonly lastWriterWins: boolean;
}

/** For internal use. Returns how the client of a bucket treats suspicious calls. */
export let clockOfBucket: <T>(bucket: Bucket<T>) => Clock;
/** Returns the budget of a bucket's client to an owner that counts its own calls instead of the bucket's. */
export let takeBudgetOf: <T>(bucket: Bucket<T>) => CallBudget | undefined;

/**
 * An eventually consistent collection of keys and values with tunable quorums, as in Amazon's
 * Dynamo. Open one with `cluster.bucket(name, options)`.
 *
 * Concurrent writes to a key are kept as siblings until they are merged. For atomic updates, use a
 * map instead.
 */
export class Bucket<T> {
  /** The bucket's name. */
  readonly name: string;
  private readonly environment: BucketEnvironment;
  private readonly format: BucketFormat;
  private readonly valueFormat: ValueFormat<T>;
  private readonly resolve: BucketOptions<T>['resolve'];
  private readonly requests: BucketRequests;
  /** The default time to live of values, in milliseconds. */
  private readonly ttlMs: number;
  private budget: CallBudget | undefined;

  static {
    clockOfBucket = (bucket) => bucket.environment.time;
  }

  /** The settings of a request that passes no options. */
  private readonly settings: Settings;

  static {
    const write = { isWrite: true, isTracked: true };
    // A call on several keys has at most this many requests at a time.
    const keyCountMax = 256;
    definePublicCalls(
      Bucket.prototype,
      {
        clockOf: ({ environment }) => environment.time,
        budgetOf: ({ budget }) => budget,
        trackerOf: ({ environment }) => environment.admission?.tracked,
        refuseWrite: nestedWriteCheck('bucket'),
      },
      {
        ...eachOf(['get', 'has'], { bytes: 2800 }),
        getMany: { bytes: 2000, keyBytes: 2600, keyCountMax },
        page: { bytes: 6500 },
        ...eachOf(['entries', 'items', 'keys', 'values'], { bytes: 6500, isListing: true }),
        put: { bytes: 2800, ...write },
        ...eachOf(['set', 'update', 'delete'], { bytes: 5700, ...write }),
        batch: { bytes: 3000, keyBytes: 5700, keyCountMax, ...write },
      },
    );
    takeBudgetOf = (bucket) => {
      const { budget } = bucket;
      bucket.budget = undefined;
      return budget;
    };
  }

  /** For internal use. Applications open a bucket with `cluster.bucket(name, options)`. */
  constructor(name: string, options: BucketOptions<T>, environment: BucketEnvironment) {
    const given = readOptions('bucket option', options, bucketOptionNames, replicationPaths);
    const { codec = bytesCodec as unknown as Codec<T>, replication = {} } = given;
    const { resolve, lastWriterWins = false, ttlMs = Number.POSITIVE_INFINITY } = given;
    if (resolve !== undefined) checkFunction('resolve', resolve);
    checkBoolean('lastWriterWins', lastWriterWins);
    this.name = name;
    this.environment = environment;
    this.budget = environment.admission?.budget;
    this.valueFormat = new ValueFormat('bucket', name, codec, environment);
    this.format = new BucketFormat(name, environment);
    this.resolve = resolve;
    this.ttlMs = checkTtl(ttlMs);
    this.settings = Object.freeze({
      replication: resolveReplication(
        replication,
        environment.replication,
        environment.client.ring.members,
      ),
      timeoutMs: environment.requestTimeoutMs,
      countsWaiting: false,
      signal: null,
      required: EMPTY_VECTOR,
      session: null,
      coordinatorId: undefined,
      location: resolveLocation(
        given.location,
        environment.client.ring.members,
        environment.location,
      ),
    });
    const hasOwnN = this.settings.replication.n !== environment.replication.n;
    const isChecked = hasOwnN || environment.allowReplicationChange !== true;
    const check = isChecked ? new ReplicationCheck(environment, name, this.settings) : null;
    this.requests = new BucketRequests(environment, lastWriterWins, check);
  }

  /** The codec that serializes this bucket's values. */
  get codec(): Codec<T> {
    return this.valueFormat.codec;
  }

  /**
   * Reads a key from R replicas and returns an entry with its value, siblings and context (Dynamo
   * §4.5). If the key does not exist, the entry's `value` is `undefined`.
   *
   * @throws {RingletError} RINGLET_TIMEOUT, RINGLET_QUORUM_UNMET, RINGLET_UNAVAILABLE,
   * RINGLET_OVERLOADED, RINGLET_NODE_STOPPED, RINGLET_RECORD_CORRUPT, RINGLET_SESSION_BEHIND,
   * RINGLET_SESSION_FULL, RINGLET_VALUE_UNREADABLE, RINGLET_ABORTED or RINGLET_CLOSED. All are
   * definite.
   * @example const { value, context } = await carts.get('cart:42');
   */
  get(key: Key, options: GetOptions = noOptions): Promise<Entry<T>> {
    countCall();
    try {
      const given = readOptions('get option', options, getOptionNames);
      return this.read(this.format.locate(key), checkFanout(given.fanout), this.settingsOf(given));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Returns whether a key exists, without decoding its value. In a session, this counts as having
   * read the key.
   *
   * @throws {RingletError} The same errors as {@link get}, except RINGLET_VALUE_UNREADABLE.
   * @example if (!(await carts.has('cart:42'))) console.log('empty');
   */
  async has(key: Key, options: GetOptions = noOptions): Promise<boolean> {
    countCall();
    const given = readOptions('has option', options, getOptionNames);
    const fanout = checkFanout(given.fanout);
    const settings = this.settingsOf(given);
    try {
      return await this.requests.read(this.format.locate(key), fanout, settings, ({ record }) => {
        const exists = record !== null && expiryOf(decodeVersionSet(record)) > this.wallMs;
        if (exists) settings.meter?.addRows(0, 1);
        return exists;
      });
    } catch (error) {
      throw renameCall(error, 'has');
    }
  }

  /**
   * Reads up to 100,000 keys. Each key has its own quorum and timeout. Up to 256 keys are read
   * concurrently, normally with one request for each node.
   *
   * @returns One entry for each key, in the same order. A missing key has an entry without a value.
   * @throws {RingletError} The same errors as {@link get}. If any key cannot be read, the whole
   * call fails, and the message gives that key's index.
   * @example const [first, second] = await carts.getMany(['cart:42', 'cart:43']);
   */
  async getMany(keys: readonly Key[], options: GetOptions = noOptions): Promise<Entry<T>[]> {
    countCall();
    const given = readOptions('getMany option', options, getOptionNames);
    const fanout = checkFanout(given.fanout);
    const settings = { ...this.settingsOf(given), isBatched: true };
    const located = checkEach('keys', keys, (key) => this.format.locate(key));
    const countMax = acceptedCountOf(this.environment.limits);
    try {
      return await requestEach(
        'keys',
        located,
        (one) => this.read(one, fanout, settings),
        countMax,
      );
    } catch (error) {
      throw renameCall(error, 'getMany');
    }
  }

  /**
   * Writes a value that replaces the key's current value and all its siblings. It resolves when W
   * nodes have stored the value.
   *
   * One client's calls for the same key run in order, so the last call wins.
   *
   * `set()` reads the key first, so R nodes must respond as well. It replaces every acknowledged
   * value that this read sees, which is all of them with `strict` and R + W > N. If two clients set
   * a key concurrently, the later write wins. Only if the clients disagree about which nodes are up
   * or slow can both values remain, as siblings until the next `set()`.
   *
   * @throws {RingletError} The errors of {@link get}, which are definite, and those of {@link put}
   * except RINGLET_CONFLICT and RINGLET_TOO_MANY_SIBLINGS.
   * @example await carts.set('cart:42', { items: ['book'] });
   */
  async set(key: Key, value: T, options: SetOptions = noOptions): Promise<PutResult> {
    countCall();
    const given = readOptions('set option', options, setOptionNames);
    const write = this.writeOf(key, this.valueFormat.encode(value), given);
    return this.requests.set(write, this.settingsOf(given));
  }

  /**
   * Writes a value to W nodes, replacing only the versions that `options.context` covers (Dynamo
   * §4.5). To overwrite a key unconditionally, use {@link set}.
   *
   * Pass the `context` of the read that the value is based on. Without a context, the value becomes
   * a sibling of any existing values. In a session, it also replaces the versions that the session
   * has seen.
   *
   * @throws {RingletError} Indefinite errors, after which the value may still appear:
   * RINGLET_TIMEOUT, RINGLET_QUORUM_UNMET, RINGLET_NODE_STOPPED and RINGLET_ABORTED. Definite
   * errors: RINGLET_UNAVAILABLE, RINGLET_OVERLOADED, RINGLET_TOO_MANY_SIBLINGS, RINGLET_DISK_FULL,
   * RINGLET_CLOSED, RINGLET_CONFLICT if the session has not read the siblings of its own last
   * write, RINGLET_CONTEXT_STALE with `ifContext`, and errors for invalid arguments.
   * @example await carts.put('cart:42', cart, { context });
   */
  put(key: Key, value: T, options: PutOptions = noOptions): Promise<PutResult> {
    countCall();
    try {
      const given = readOptions('put option', options, putOptionNames);
      this.rejectIfUnconditional('bucket.put()', options, false);
      const write = this.writeOf(key, this.valueFormat.encode(value), given);
      return this.requests.put(write, this.settingsOf(given));
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /**
   * Deletes a key by writing a tombstone.
   *
   * With a `context`, it deletes only the versions that were read, and concurrent writes survive.
   * Without one, it reads the key first. A key can be deleted even if too many of its replicas are
   * corrupt to read it.
   *
   * @throws {RingletError} The same errors as {@link get} and {@link put}.
   * @example await carts.delete('cart:42');
   */
  async delete(key: Key, options: DeleteOptions = noOptions): Promise<void> {
    countCall();
    const given = readOptions('delete option', options, deleteOptionNames);
    this.rejectIfUnconditional('bucket.delete()', options, true);
    await this.requests.delete(this.writeOf(key, null, given), this.settingsOf(given));
  }

  /**
   * Writes or deletes up to 100,000 keys. A batch is not atomic: each operation succeeds or fails
   * independently.
   *
   * Up to 256 operations run concurrently and in no fixed order, so each key may appear only once.
   *
   * @returns One outcome for each operation, in the same order. For a failed operation,
   * `error.definite` is true if it certainly was not applied.
   * @throws {RingletError} If an argument is invalid. The message gives the operation's index, and
   * nothing has been written.
   * @example
   * const outcomes = await carts.batch([
   *   { type: 'set', key: 'cart:42', value: cart },
   *   { type: 'delete', key: 'cart:43' },
   * ]);
   * const failed = outcomes.filter(({ status }) => status === 'failed');
   */
  async batch(
    operations: readonly BatchOperation<T>[],
    options: RequestOptions = noOptions,
  ): Promise<BatchOutcome[]> {
    countCall();
    const settings = this.settingsOf(readOptions('batch option', options, requestOptionNames));
    const writes = checkEach('operations', operations, (operation) => {
      const { type, key, value, ...given } = readOperation(operation);
      this.rejectIfUnconditional('bucket.batch()', operation as WriteBasis, value === null);
      const encoded = value === null ? null : this.valueFormat.encode(value.value);
      return { type, write: this.writeOf(key, encoded, given), bytes: encoded?.length ?? 0 };
    });
    checkDistinct(writes.map(({ write }) => write.located.recordKey));
    // Awaiting this would keep the operations alive while the call is queued.
    return this.writeBatch(writes, settings);
  }

  private async writeBatch(
    writes: readonly { type: BatchOperation<T>['type']; write: CheckedWrite; bytes: number }[],
    settings: Settings,
  ): Promise<BatchOutcome[]> {
    const outcomes: BatchOutcome[][] = [];
    for (const group of splitBySize(writes, ({ bytes }) => bytes)) {
      outcomes.push(
        await requestEach(
          'operations',
          group,
          ({ type, write }) => batchOutcome(() => this.requests[type](write, settings)),
          acceptedCountOf(this.environment.limits),
        ),
      );
    }
    return outcomes.flat();
  }

  /**
   * Reads a key, passes its value to a callback, and writes the result back. The update is not
   * atomic: concurrent updates become siblings, which the bucket's resolver merges on the next
   * read, so none is lost. The key keeps its expiry, unless the call or the bucket has a `ttlMs`.
   *
   * @param change A synchronous callback that receives the current value, or `undefined` if the key
   * does not exist, and returns the new value. It should not mutate its argument. With `retries`,
   * it may be called more than once.
   * @returns The value that was written.
   * @throws {RingletError} The same errors as {@link get} and {@link put}, and RINGLET_CONFLICT if
   * the key has siblings and the bucket has no resolver. If `change` throws, nothing is written and
   * its error is rethrown.
   * @example await carts.update('cart:42', (cart) => addItem(cart, item));
   */
  async update(
    key: Key,
    change: (value: T | undefined) => T,
    options: UpdateOptions = noOptions,
  ): Promise<T> {
    countCall();
    const given = readOptions('update option', options, updateOptionNames);
    const { retries = 0, idempotent = false, ttlMs = this.ttlMs } = given;
    checkTtl(ttlMs);
    checkInteger('retries', retries, 0, RETRY_COUNT_MAX);
    checkBoolean('idempotent', idempotent);
    const settings = this.settingsOf(given);
    const located = this.format.locate(key);
    checkFunction('change', change);
    const attempt = async (timeoutMs: number): Promise<T> => {
      const timed = { ...settings, timeoutMs };
      const reading = { ...timed, caller: 'update, while reading the key' };
      let keptMs: number | undefined;
      const keep = (expiresMs: number) => (keptMs = expiresMs);
      const onValues = this.setsExpiry(given) ? undefined : keep;
      const entry = await this.read(located, 'quorum', reading, onValues);
      const changed = runCallback('update', () => change(entry.value));
      const write = { located, value: this.encodeChanged(changed), ttlMs, keptMs };
      await this.requests.write(write, this.seenOf(located, entry.context), timed);
      return changed;
    };
    return this.requests.inOrder('update', { located, value: null }, settings, (settings) =>
      retry(this.environment, { ...settings, retries, idempotent }, attempt),
    );
  }

  /** True if the options of a write or those of the bucket give a TTL. */
  private setsExpiry({ ttlMs }: Lifetime): boolean {
    return ttlMs !== undefined || this.ttlMs !== NO_EXPIRY;
  }

  /**
   * Encodes the result of an update callback. A missing `return` is a common mistake, so it gets a
   * clearer error than the codec's.
   */
  private encodeChanged(changed: T): Uint8Array {
    try {
      return this.valueFormat.encode(changed);
    } catch (cause) {
      if (changed !== undefined) throw cause;
      throw nothingReturned(cause);
    }
  }

  /**
   * Returns a short, random, unique ID. Store such IDs in values to tell apart the changes of
   * different writers when you merge siblings.
   *
   * @example const item = { id: carts.createId(), title: 'book' };
   */
  createId(): string {
    const { random } = this.environment;
    return `${random.uint32().toString(36)}-${random.uint32().toString(36)}`;
  }

  /**
   * Scans the bucket in byte order of its keys, and yields `[key, entry]` pairs with the entry that
   * {@link get} would return. Deleted keys are skipped.
   *
   * A scan is not a snapshot. A key that exists throughout the scan appears exactly once, but a key
   * that is added or deleted concurrently may or may not appear. R replica nodes of each
   * partition must respond. Writes that are held as hints appear only after hinted handoff. To
   * resume after an error, set `gt` to the last key that you received. To paginate, use
   * {@link page}.
   *
   * @throws {RingletError} The iterator throws the same errors as {@link get}.
   * @example
   * for await (const [key, { value }] of carts.entries({ prefix: 'cart:' })) {
   *   console.log(key, value);
   * }
   */
  entries(options: ScanOptions = noOptions): AsyncGenerator<[Key, Entry<T>], void, void> {
    return this.list(options, (located, { record, coordinator: preferred }) => [
      located.key,
      this.entryOf(located, { record, preferred }),
    ]);
  }

  /**
   * Scans the bucket like {@link entries}, and yields each key with its values, their expiry times,
   * and the bucket options that it was written with.
   *
   * @throws {RingletError} The same errors as {@link entries}.
   * @example
   * for await (const { key, siblings } of carts.items()) {
   *   console.log(key, siblings.map(({ expiresMs }) => expiresMs));
   * }
   */
  items(options: ScanOptions = noOptions): AsyncGenerator<ListedKey<T>, void, void> {
    return this.list(options, (located, { record, coordinator }) => {
      const { key, hash } = located;
      const set = withoutExpired(decodeVersionSet(record), this.wallMs);
      const siblings = siblingsOf(set).flatMap(({ value, expiresMs }) =>
        value === null
          ? []
          : {
              value: this.valueFormat.decode(value, key),
              expiresMs: expiresMs === NO_EXPIRY ? null : expiresMs,
            },
      );
      // The key is skipped if its last value has expired since the scan found it to be live.
      if (siblings.length === 0) return null;
      const { replicationFactor: n, lastWriterWins } = set;
      const context = tokenOf(contextOf(set), coordinator, hash);
      return { key, context, siblings, n, lastWriterWins };
    });
  }

  /**
   * Returns one page of the scan that {@link entries} would make, and a cursor for the next page. A
   * key that exists throughout appears on exactly one page.
   *
   * @throws {RingletError} The same errors as {@link get}, and RINGLET_CURSOR_INVALID.
   * @example
   * const { items, cursor } = await carts.page({ prefix: 'cart:', limit: 20 });
   * for (const { key, entry } of items) console.log(key, entry.value);
   */
  async page(
    options: ScanOptions & PageOptions = noOptions,
  ): Promise<Page<{ readonly key: Key; readonly entry: Entry<T> }>> {
    const meter = countCall();
    const names = { ...scanOptionNames, ...pageOptionNames };
    const { cursor, limit, ...others } = readOptions('page option', options, names);
    const { prefix } = this.format;
    const { keyBytesMax: positionBytesMax } = this.environment.limits;
    const { scan, settings } = this.planScan(others);
    const page = await readPage(
      {
        scope: {
          kind: 'bucket',
          name: this.name,
          selection: '',
          order: scan.order,
          positionBytesMax,
          cipher: this.environment.cursorCipher,
        },
        list: (after, count) =>
          this.records({ ...rangeAfter(scan, prefix, after), limit: count }, settings),
        positionOf: ({ key }) => key.slice(prefix.length),
      },
      { cursor, limit },
    );
    meter?.addRows(page.items.length + (page.cursor === null ? 0 : 1));
    const items = page.items.map(({ key, partition, record, coordinator: preferred }) => {
      if (meter !== undefined) countValues(meter, record, this.wallMs);
      const located = this.format.locateRecord(key, partition);
      return { key: located.key, entry: this.entryOf(located, { record, preferred }) };
    });
    return { items, cursor: page.cursor };
  }

  /**
   * Scans the bucket and yields each record as converted by `view`.
   *
   * @param view Converts a record into the value to yield, or returns `null` to skip the key.
   */
  private async *list<Listed>(
    options: ScanOptions,
    view: (located: Located, found: ScannedRecord) => Listed | null,
  ): AsyncGenerator<Listed, void, void> {
    const meter = countCall();
    for await (const batch of this.scan(options, false)) {
      for (const found of batch) {
        meter?.addRows(1);
        if (meter !== undefined) countValues(meter, found.record, this.wallMs);
        const listed = view(this.format.locateRecord(found.key, found.partition), found);
        if (listed !== null) yield listed;
      }
    }
  }

  /**
   * Scans the bucket like {@link entries}, and yields only the keys. Nodes do not send the values.
   *
   * @throws {RingletError} The same errors as {@link entries}, except RINGLET_VALUE_UNREADABLE.
   * @example for await (const key of carts.keys({ limit: 10 })) console.log(key);
   */
  async *keys(options: ScanOptions = noOptions): AsyncGenerator<Key, void, void> {
    const meter = countCall();
    for await (const batch of this.scan(options, true)) {
      for (const { key } of batch) {
        meter?.addRows(1, 1);
        yield publicKey(splitRecordKey(key).key);
      }
    }
  }

  /**
   * Scans the bucket like {@link entries}, and yields only the values.
   *
   * @throws {RingletError} The same errors as {@link entries}, and RINGLET_CONFLICT if a key has
   * siblings and the bucket has no resolver.
   * @example for await (const cart of carts.values()) console.log(cart);
   */
  async *values(options: ScanOptions = noOptions): AsyncGenerator<T, void, void> {
    for await (const [, { value }] of this.entries(options)) yield value as T;
  }

  /** Returns the summary that `console.log()` prints for the bucket. */
  [inspect](): string {
    const { members } = this.environment.client.ring;
    const { n, r, w, local } = currentQuorums(this.settings.replication, members);
    return `Bucket(${this.name}, codec ${this.codec.name}, N=${n} R=${r} W=${w}${local ? ' local' : ''})`;
  }

  private settingsOf(given: RequestOptions): Settings {
    if (given === noOptions) return withMeter(this.settings);
    return requestSettings(given, this.settings, this.environment.client.ring);
  }

  /**
   * Validates the key, context and TTL of a write.
   *
   * @param value The encoded value, or `null` for a tombstone.
   */
  private writeOf(
    key: Key,
    value: Uint8Array | null,
    { context, ifContext, ttlMs }: WriteBasis & Lifetime,
  ): CheckedWrite {
    const isConditional = ifContext !== undefined;
    if (isConditional && context !== undefined) throw conflictingOptions('context', 'ifContext');
    const located = this.format.locate(key);
    const token = isConditional ? ifContext : context;
    const ownTtlMs = ttlMs === undefined ? this.ttlMs : checkTtl(ttlMs);
    return {
      located,
      value,
      // Tombstones do not expire.
      ttlMs: value === null ? Number.POSITIVE_INFINITY : ownTtlMs,
      seen: token === undefined ? null : this.seenOf(located, token),
      isConditional,
      keepsExpiry: isConditional && value !== null && !this.setsExpiry({ ttlMs }),
    };
  }

  private rejectIfUnconditional(call: string, basis: WriteBasis, isDelete: boolean): void {
    if (basis === noOptions || basis.context !== undefined) return;
    rejectIfUndefined(this.name, call, basis, 'ifContext');
    // A put without a context replaces nothing, and is the normal way to create a key.
    if (isDelete && basis.ifContext === undefined)
      rejectIfUndefined(this.name, call, basis, 'context');
  }

  /** Decodes a context token, and throws if it belongs to another key. */
  private seenOf({ hash }: Located, token: string): SeenContext {
    return decodeContextToken(token, hash, this.environment.limits.contextBytesMax);
  }

  private read(
    located: Located,
    fanout: 'quorum' | 'all',
    settings: Settings,
    onValues?: (expiresMs: number) => void,
  ): Promise<Entry<T>> {
    const view = (result: GetResult): Entry<T> => {
      if (settings.meter !== undefined) countValues(settings.meter, result.record, this.wallMs);
      return this.entryOf(located, result, onValues);
    };
    const bound = hasCustomDecode(this.codec) ? bindContext(view) : view;
    return this.requests.read(located, fanout, settings, bound);
  }

  private scan(options: ScanOptions, keysOnly: boolean): Batches<ScannedRecord> {
    const { scan, settings } = this.planScan(options);
    return this.records({ ...scan, keysOnly }, settings);
  }

  private planScan(options: ScanOptions): { scan: Scan; settings: Settings } {
    const { keyBytesMax } = this.environment.limits;
    const { scan, request } = readScanOptions(this.format.prefix, options, keyBytesMax);
    rejectIfUndefined(this.name, 'Bucket scan', options, 'prefix');
    return { scan, settings: this.settingsOf({ ...request, pr: 0, strict: true }) };
  }

  private async *records(scan: Scan, settings: Settings): Batches<ScannedRecord> {
    try {
      const checking = this.requests.replicationCheck?.beforeRead(settings);
      if (checking) await checking;
      const open = () => scanRecordBatches(this.environment, scan, settings);
      const query = { caller: 'scan', map: this.format.prefix, settings };
      yield* this.environment.admission?.listing(query, open) ?? open();
    } catch (error) {
      throw withCaller(error);
    }
  }

  private get wallMs(): number {
    return this.environment.time.wallMs;
  }

  /** @param onValues Called if the key has values, with the time at which the last of them expires. */
  private entryOf(
    located: Located,
    { record, preferred }: Pick<GetResult, 'record' | 'preferred'>,
    onValues?: (expiresMs: number) => void,
  ): Entry<T> {
    const { key } = located;
    if (record === null) {
      return new Entry<T>(key, [], this.resolve, () => tokenOf([], preferred, located.hash));
    }
    const set = withoutExpired(decodeVersionSet(record), this.wallMs);
    const siblings: T[] = [];
    for (const { value } of siblingsOf(set)) {
      if (value === null) continue;
      siblings.push(this.valueFormat.decode(value, key));
    }
    if (siblings.length > 0) onValues?.(expiryOf(set));
    const { replicationFactor: written } = set;
    const { n: opened } = this.settings.replication;
    // Deleted keys are not reported, because they have no value that a read could miss.
    if (written < opened && siblings.length > 0) {
      this.environment.onUnderReplicated?.({ bucket: this.name, node: preferred, written, opened });
    }
    return new Entry<T>(key, siblings, this.resolve, () =>
      tokenOf(contextOf(set), preferred, located.hash),
    );
  }
}

/** Counts a record that the application receives. Its version vector depends on timing, and is omitted. */
function countValues(meter: WorkMeter, record: Uint8Array | null, wallMs: number): void {
  if (record === null) return;
  const siblings = siblingsOf(withoutExpired(decodeVersionSet(record), wallMs));
  const values = siblings.flatMap(({ value }) => (value === null ? [] : [value]));
  meter.addRows(
    0,
    Math.min(values.length, 1),
    values.reduce((sum, { length }) => sum + length, 0),
  );
}
