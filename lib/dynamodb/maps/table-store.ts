/**
 * The `ringlet/dynamodb` entry point: maps that are stored in a DynamoDB table, which any number of
 * machines can share.
 */

import { randomInt } from 'node:crypto';
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { CursorKey } from '../../../workers/system/cursor-key.ts';
import { hostTime } from '../../../workers/system/host-time.ts';
import type { RequestSettings } from '../../client/client.ts';
import {
  INDEXED_PREFIX,
  keyAfter,
  type RecordKey,
  splitRecordKey,
} from '../../core/base/address.ts';
import { flatten } from '../../core/base/batches.ts';
import {
  checkBoolean,
  checkNumber,
  checkSignal,
  invalidOption,
  noOptions,
  readOptions,
} from '../../core/base/check.ts';
import { inspect } from '../../core/base/console.ts';
import { publicKey } from '../../core/base/key.ts';
import { KeyQueue } from '../../core/base/key-queue.ts';
import { inParallel } from '../../core/base/parallel.ts';
import { Prng } from '../../core/base/prng.ts';
import { definePublicCalls } from '../../core/base/public-calls.ts';
import { EMPTY_VECTOR } from '../../core/clock/version-vector.ts';
import { checkTimeout } from '../../core/config/durations.ts';
import { defaultLimits } from '../../core/config/limits.ts';
import { defaultReplication } from '../../core/config/replication.ts';
import { codeOf, RingletError, withCaller } from '../../core/errors.ts';
import type { ItemOptions } from '../../maps/api/options/options.ts';
import { MapAccess, type MapStore } from '../../maps/api/transactions/map-access.ts';
import { type ItemAccess, withoutInDoubtWrites } from '../../maps/contract/store/item-access.ts';
import type { ItemReads } from '../../maps/contract/store/item-reads.ts';
import type { QueueSupport, StoreEnvironment } from '../../maps/contract/store/map-environment.ts';
import { hostServices } from '../../maps/contract/store/services.ts';
import { ClaimRecords } from './claim-records.ts';
import { IndexEntries } from './index-entries.ts';
import { catalogScan, MapCatalog } from './map-catalog.ts';
import { PolledWatches } from './polled-watches.ts';
import type { StreamAccess } from './stream-reader.ts';
import { createTableRing, VALUE_BYTES_MAX } from './table-format.ts';
import { openTableIndexes } from './table-indexes.ts';
import { TABLE_WINDOW, TableItems } from './table-items.ts';
import { createKeyTypeGuard, keyCheckOf } from './table-key-types.ts';
import { TableLists } from './table-lists.ts';
import { openTableReads } from './table-reads.ts';
import { RECORD_COUNT_MAX, TableRecords } from './table-records.ts';
import { type Call, callOf, TableRequests } from './table-requests.ts';
import {
  type OpenedTable,
  readCursorKey,
  restoreSettings,
  setUpTable,
  type TableSettings,
} from './table-setup.ts';
import { type SnapshotServices, TableSnapshot } from './table-snapshot.ts';
import { TableWatches } from './table-watches.ts';
import { TombstoneArchive } from './tombstone-archive.ts';
import { TombstoneSweeper } from './tombstone-sweeper.ts';
import { UniqueWrites } from './unique-writes.ts';

// Without this import, the bundler would split the package's chunks into those that a table needs
// and the rest, and every application would load more files.
import '../../index.ts';
import { runDetached } from '../../core/base/async-context.ts';
import { checkStrictMode } from '../../core/base/suspicious-call.ts';

/** Options for {@link openTable}. */
export interface TableOptions {
  /** Your application's `DynamoDBClient`. Closing the store does not close the client. */
  readonly client: Pick<DynamoDBClient, 'send' | 'config'>;
  /**
   * The name or the ARN of the DynamoDB table. It holds all maps, and must not hold any other data.
   * A table in another AWS account requires its ARN.
   */
  readonly table: string;
  /**
   * Creates the table if it does not exist, with on-demand billing and a stream, and enables TTL on
   * it. On ScyllaDB, whose TTL is not safe for Ringlet, it disables TTL instead.
   *
   * @default false
   */
  readonly create?: boolean | undefined;
  /** For internal use. It has no effect, because suspicious calls always fail. */
  readonly strictMode?: boolean | undefined;
  /**
   * The number of partition keys that each map's items are spread over: a power of two from 2 to
   * 256. DynamoDB supports 1,000 writes/s per partition key, and a scan of a whole map queries all
   * of them. The value is fixed when the table is first opened.
   *
   * @default 4
   */
  readonly partitions?: number | undefined;
  /**
   * How long a new index on a non-empty map waits before it is backfilled, in milliseconds. The
   * delay lets all processes discover the index: each one reloads the index definitions of the maps
   * that it writes twice in this period. The value is fixed when the table is first opened.
   *
   * A backfill can miss a write that was never acknowledged and was in flight for over half of this
   * delay.
   *
   * @default 10000
   */
  readonly indexDelayMs?: number | undefined;
  /** The timeout of each request, in milliseconds. @default 5000 */
  readonly requestTimeoutMs?: number | undefined;
  /**
   * The interval at which the table's stream is polled while a watch is active, in milliseconds.
   *
   * @default 250
   */
  readonly pollMs?: number | undefined;
  /**
   * The interval at which job workers, `drain()` and `result()` poll the table for the changes of
   * other processes, in milliseconds. A longer interval lowers the cost of an idle worker, and
   * delays jobs that another process adds.
   *
   * @default 1000
   */
  readonly jobPollMs?: number | undefined;
  /**
   * The `DynamoDBStreamsClient` that watches use to read the table's stream.
   *
   * @default a client with the endpoint, region and credentials of `client`
   */
  readonly streams?: { send(command: never): Promise<unknown> } | undefined;
}

const optionNames: Record<keyof TableOptions, true> = {
  client: true,
  table: true,
  create: true,
  strictMode: true,
  partitions: true,
  indexDelayMs: true,
  requestTimeoutMs: true,
  pollMs: true,
  jobPollMs: true,
  streams: true,
};

const TABLE_NAME_OR_ARN = /^(?:arn:aws[a-z-]*:dynamodb:[a-z\d-]+:\d{12}:table\/)?[\w.-]{3,255}$/;

const partitionCounts = [2, 4, 8, 16, 32, 64, 128, 256];

const limits = Object.freeze({ ...defaultLimits, valueBytesMax: VALUE_BYTES_MAX });

/**
 * The maximum number of items in a transaction. It leaves room within DynamoDB's limit for two more
 * records per item: an index entry, and a check of the item's archived tombstone.
 */
const transactionItemCountMax = Math.floor(RECORD_COUNT_MAX / 3);

/** The number of maps that `maps()` checks for items concurrently. */
const MAP_COUNT_MAX = 8;

/** @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_DEADLINE */
function readTableOptions(options: TableOptions) {
  const given = readOptions('table option', options, optionNames);
  const { client, table, streams, create = false, partitions = 4, indexDelayMs = 10_000 } = given;
  const { requestTimeoutMs = 5000, pollMs = 250, jobPollMs = 1000 } = given;
  checkStrictMode(given.strictMode);
  if (typeof client?.send !== 'function') throw invalidOption('client', client, 'a DynamoDBClient');
  if (streams !== undefined && typeof streams?.send !== 'function') {
    throw invalidOption('streams', streams, 'a DynamoDBStreamsClient');
  }
  if (typeof table !== 'string' || !TABLE_NAME_OR_ARN.test(table)) {
    throw invalidOption(
      'table',
      table,
      'a table name of 3 to 255 letters, digits, dots, underscores and hyphens, or the ARN of a table',
    );
  }
  if (!partitionCounts.includes(partitions)) {
    throw invalidOption('partitions', partitions, 'a power of two from 2 to 256');
  }
  return {
    client,
    table,
    streams,
    create: checkBoolean('create', create),
    wanted: { partitions, indexDelayMs: checkNumber('indexDelayMs', indexDelayMs, 10, 600_000) },
    requestTimeoutMs: checkTimeout('requestTimeoutMs', requestTimeoutMs),
    pollMs: checkNumber('pollMs', pollMs, 1, 60_000),
    jobPollMs: checkNumber('jobPollMs', jobPollMs, 1, 60_000),
  };
}

type TableConfig = ReturnType<typeof readTableOptions>;

/**
 * Checks the options against the settings that are stored in the table.
 *
 * @throws {RingletError} RINGLET_OPTION_INVALID if they differ.
 */
function checkFit(options: TableOptions, settings: TableSettings): void {
  for (const name of ['partitions', 'indexDelayMs'] as const) {
    if (options[name] === undefined || options[name] === settings[name]) continue;
    const problem = `openTable(): \`${name}\` is ${options[name]}, but it was fixed at ${settings[name]} when the table was first opened`;
    const advice = `Omit \`${name}\`, or pass ${settings[name]}.`;
    throw new RingletError('RINGLET_OPTION_INVALID', problem, { advice });
  }
}

/**
 * Opens a DynamoDB table, or a table on a compatible server, as a store of maps. The maps have the
 * same API as those of a cluster, and their updates are atomic across all machines. Unlike in a
 * cluster, reads outside of a transaction can see part of a transaction that is still in flight.
 *
 * On ScyllaDB, these restrictions apply:
 *
 * - Set the write isolation policy to `always_use_lwt`, and write in only one data center. Ringlet
 *   checks neither, and updates can otherwise be lost.
 * - There are no transactions, so job queues and unique indexes fail, as does a transaction that
 *   uses several items and writes any of them.
 * - TTL must stay disabled, because it can erase an item that was written again. Items still
 *   expire, but only scans remove their tombstones, so occasionally run `count()` on a map that you
 *   never scan.
 * - Avoid watches. They lag by 10 seconds, report changes from before their start, and must poll
 *   many shards.
 *
 * @throws {RingletError} RINGLET_TABLE, RINGLET_UNAVAILABLE, RINGLET_OPTION_INVALID,
 * RINGLET_FORMAT_NEWER
 * @example
 * const store = await openTable({ client: new DynamoDBClient({}), table: 'shop' });
 * await store.map<number>('cups').update('green', (count = 0) => count + 1);
 * await store.close();
 */
export async function openTable(options: TableOptions): Promise<TableStore> {
  const config = readTableOptions(options);
  const random = new Prng(randomInt(2 ** 48 - 1));
  const requests = new TableRequests(config.table, config.client, random);
  const nextCall = () => callOf('openTable', settingsOf(config));
  const settings = await setUpTable(
    { requests, nextCall, mayCreate: config.create },
    config.wanted,
  );
  checkFit(options, settings);
  return new TableStore(config, settings, requests, random);
}

/**
 * A store of maps that is backed by a DynamoDB table. {@link openTable} returns one.
 *
 * DynamoDB keeps no earlier versions, so each read of new keys in a snapshot or a transaction reads all
 * earlier keys again. The commit of a transaction with several keys reads them once more.
 *
 * If an item that a snapshot has read changes or expires, its reads of new keys fail with
 * RINGLET_SNAPSHOT_EXPIRED. If one key depends on the value of another, use a transaction, which does not
 * need to write. It runs its callback again after a conflict, with a random backoff of up to one second,
 * and fails after 100 attempts or when its `timeoutMs` has passed.
 */
export class TableStore extends MapAccess implements MapStore {
  static {
    definePublicCalls(TableStore.prototype, { clockOf: () => hostTime }, { maps: {} });
  }

  /** The name or the ARN of the DynamoDB table, as it was passed to {@link openTable}. */
  readonly table: string;
  protected readonly mapEnvironment: StoreEnvironment;
  private readonly requests: TableRequests;
  private readonly catalog: MapCatalog;
  private readonly reads: ItemReads;
  private readonly watches: TableWatches;
  private readonly polled: PolledWatches;
  private readonly closed = new AbortController();

  /** For internal use. Use {@link openTable} instead. */
  constructor(config: TableConfig, kept: OpenedTable, requests: TableRequests, random: Prng) {
    super();
    const settings = settingsOf(config);
    const ring = createTableRing(kept.partitions);
    const records = new TableRecords(requests, random);
    const cursorCipher = new CursorKey(kept.cursorKey, () =>
      readCursorKey(requests, callOf('page', settings)),
    );
    const catalog = new MapCatalog(records, kept.indexDelayMs / 2, async (call) =>
      cursorCipher.use(await restoreSettings(requests, kept, call)),
    );
    const archive = new TombstoneArchive(records, catalog);
    const { hasSafeTtl } = kept;
    const sweeper = new TombstoneSweeper({ ring, records, catalog, archive, settings, hasSafeTtl });
    const lists = new TableLists(requests, kept.partitions, sweeper);
    const { jobPollMs: pollMs } = config;
    const polled = new PolledWatches({ requests, lists, pollMs, bytesMax: limits.watchBytesMax });
    const claims = new ClaimRecords(records, lists, ring);
    const entries = new IndexEntries(records, catalog, claims, ring);
    const uniqueWrites = new UniqueWrites({ ring, records, lists, catalog, claims, settings });
    let streams: StreamAccess | undefined;
    const watches = new TableWatches({
      requests,
      lists,
      catalog,
      loadStreams: async () => (streams ??= await loadStreams(config, requests)),
      expire: (location) => changes.expire(location, settings),
      settings,
      pollMs: config.pollMs,
      bytesMax: limits.watchBytesMax,
    });
    const time = hostTime;
    const attempts = new Set<TableSnapshot>();
    const awaitWatches = (key: RecordKey, call: Call) =>
      watches.awaitStart(key, keyAfter(key), call);
    const keyTypes = createKeyTypeGuard(
      catalog,
      () => reads.readerOf(undefined, settings),
      settings,
    );
    const changes: TableItems = new TableItems({
      checkKeys: keyCheckOf(keyTypes, catalog),
      requests,
      records,
      catalog,
      entries,
      uniqueWrites,
      archive,
      onWrite: (write) => {
        polled.onWrite(write);
        for (const attempt of attempts) attempt.onWrite(write);
      },
      heldBytesMax: limits.clientHeldBytesMax,
      awaitWatches,
    });
    const snapshots: SnapshotServices = {
      requests,
      records,
      changes,
      random,
      readQueue: new KeyQueue({ time: hostTime }),
      attempts,
      awaitWatches,
    };
    const reads: ItemReads = openTableReads(records, lists, watches, settings);
    const callService = hostServices(() => ({ ...this.mapEnvironment, time: hostTime }));
    const items: ItemAccess = {
      read: (location, own) => fromCaller(reads.readerOf(undefined, own).read(location)),
      set: (operation, location, next, settings) =>
        fromCaller(changes.set(operation, location, next, settings)),
      setMany: (...request) => changes.setMany(...request),
      change: (operation, locations, decide, own) =>
        changes.change(operation, locations, decide, own),
      host: null,
      knownKeyType: (name) => {
        const known = catalog.recent(name);
        // A cached type may have been dropped by another process, so it must not reject a call.
        return known !== null && known.map.keyType === undefined ? null : undefined;
      },
      knownIndexes: (key) => catalog.recent(splitRecordKey(key).name)?.map.indexes,
      ready: async () => true,
      ...withoutInDoubtWrites,
      indexes: openTableIndexes({ requests, catalog, entries, claims, uniqueWrites, keyTypes }),
      watch: (...request) => watches.open(...request),
      // A table cannot detect that a process has exited, so ephemeral items are never deleted. Only
      // missed heartbeats reveal an exit.
      setEphemeral: async () => ({ term: 0, isBeside: false }),
      // A service works for all callers, and its requests run the middleware of the SDK client.
      callService: (...request) => runDetached(() => callService(...request)),
    };
    this.table = config.table;
    this.requests = requests;
    this.catalog = catalog;
    this.reads = reads;
    this.watches = watches;
    this.polled = polled;
    const queues: QueueSupport = {
      pollMs,
      register: (name) => void catalog.queueMaps.add(name),
      watch: (...request) => polled.open(...request),
    };
    this.mapEnvironment = {
      ring,
      items,
      reads,
      limits,
      isTable: true,
      isUpgradedTable: kept.isUpgraded,
      bulkWindow: TABLE_WINDOW,
      transactionItemCountMax,
      queues,
      cursorCipher,
      openSnapshot: async (request, own) => new TableSnapshot(snapshots, request, own),
      closed: this.closed.signal,
      random,
      time,
    };
  }

  /**
   * Returns the names of all maps that have at least one item, in lexicographic order.
   *
   * @throws {RingletError} the same errors as `map.keys`
   * @example for (const name of await store.maps()) console.log(name);
   */
  async maps(options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions): Promise<string[]> {
    const given = readOptions('maps option', options, { timeoutMs: true, signal: true });
    const { settings } = this.reads;
    const timeoutMs = checkTimeout('timeoutMs', given.timeoutMs ?? settings.timeoutMs);
    const own = { ...settings, timeoutMs, signal: checkSignal(given.signal) };
    // The names of cached maps are included, because after the table was emptied, a map can have
    // items before its catalog record is restored.
    const all = new Set(this.catalog.names.map((name) => publicKey(name) as string));
    for await (const { key } of flatten(this.reads.readerOf(undefined, own).keys(catalogScan))) {
      all.add(publicKey(key.slice(INDEXED_PREFIX.length)) as string);
    }
    const names: string[] = [];
    await inParallel([...all], MAP_COUNT_MAX, async (name) => {
      for await (const _ of this.map(name, { keyType: 'any' }).keys({ ...given, limit: 1 }))
        names.push(name);
    });
    return names.sort();
  }

  /**
   * Closes the store, which ends its watches and aborts requests in flight. The DynamoDB client
   * stays open.
   */
  async close(): Promise<void> {
    this.closed.abort();
    this.watches.close(null);
    this.polled.close();
    this.requests.close();
  }

  /** Calls {@link close}, so that the store can be declared with `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Returns the short description that `console.log` prints for the store. */
  [inspect](): string {
    return `TableStore(${this.table}, ${this.requests.isClosed ? 'closed' : 'open'})`;
  }
}

function settingsOf({ requestTimeoutMs: timeoutMs }: TableConfig): RequestSettings {
  return { replication: defaultReplication(1), timeoutMs, signal: null, required: EMPTY_VECTOR };
}

/**
 * Awaits a request. If it fails with an error that was created in a timer, that error gets the
 * stack trace of the application's call.
 */
async function fromCaller<Result>(request: Promise<Result>): Promise<Result> {
  try {
    return await request;
  } catch (error) {
    throw withCaller(error);
  }
}

/**
 * Matches the hosts of AWS, where streams have a separate endpoint that the SDK knows. Other
 * servers use one endpoint for everything.
 */
const AWS_HOST = /\.(?:amazonaws\.com(?:\.cn)?|api\.aws)$/;

/**
 * Loads the DynamoDB Streams SDK for the first watch, and creates a client for it. Call it after a
 * request to the table, which reveals the endpoint.
 *
 * @throws {RingletError} RINGLET_UNSUPPORTED
 */
async function loadStreams(
  { client, streams }: TableConfig,
  { lastRequest }: TableRequests,
): Promise<StreamAccess> {
  const commands = await import('@aws-sdk/client-dynamodb-streams').catch((cause: unknown) => {
    if (codeOf(cause) !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const advice = 'Run `npm install @aws-sdk/client-dynamodb-streams`.';
    const problem = 'watch(): the AWS SDK package for DynamoDB Streams is not installed';
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { cause, advice });
  });
  if (streams !== undefined) return { commands, client: streams };
  if (lastRequest === null || client.config === undefined) {
    const problem =
      "watch(): the endpoint of the table's stream cannot be determined from `client`";
    throw new RingletError('RINGLET_UNSUPPORTED', problem, {
      advice: 'Pass a DynamoDBStreamsClient to openTable() as the option `streams`.',
    });
  }
  const { protocol, hostname, port, path } = lastRequest;
  const endpoint = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}${path}`;
  // The new client shares the application's connections, so it does not need to be closed.
  const { region, credentials, requestHandler } = client.config;
  const endpointOption = AWS_HOST.test(hostname) ? {} : { endpoint };
  const own = new commands.DynamoDBStreamsClient({
    region,
    credentials,
    requestHandler,
    ...endpointOption,
  });
  return { commands, client: own };
}
