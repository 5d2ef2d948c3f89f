/** The entry `ringlet/dynamodb`: maps whose items are in a table of DynamoDB, for any number of machines. */
import { randomInt } from 'node:crypto';
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { hostTime } from '../../workers/system/host-time.ts';
import { INDEXED_PREFIX, keyAfter, type RecordKey } from '../base/address.ts';
import {
  checkBoolean,
  checkNumber,
  checkSignal,
  invalidOption,
  noOptions,
  readOptions,
} from '../base/check.ts';
import { inspect } from '../base/console.ts';
import { createHashSeed } from '../base/hash.ts';
import { publicKey } from '../base/key.ts';
import { checkEach } from '../base/lists.ts';
import { inParallel } from '../base/parallel.ts';
import { Prng } from '../base/prng.ts';
import type { RequestSettings } from '../client/client.ts';
import { NOTHING } from '../clock/version-vector.ts';
import { checkTimeout, defaultLimits, defaultReplication } from '../config.ts';
import { codeOf, RingletError, withCaller } from '../errors.ts';
import { itemAt } from '../map/item.ts';
import type { ItemAccess } from '../map/item-access.ts';
import type { ItemReader, ItemReads, ItemScan } from '../map/item-reads.ts';
import { MapAccess, type MapStore } from '../map/map-access.ts';
import type { StoreEnvironment } from '../map/map-environment.ts';
import type { ItemOptions } from '../map/options.ts';
import type { CopyChoice } from '../map/single-copies.ts';
import { createMembers, createRing } from '../ring/ring.ts';
import { IndexEntries } from './index-entries.ts';
import { catalogScan, MapCatalog } from './map-catalog.ts';
import type { StreamAccess } from './stream-reader.ts';
import { keyOf, VALUE_BYTES_MAX } from './table-format.ts';
import { openTableIndexes } from './table-indexes.ts';
import { TableItems } from './table-items.ts';
import { TableLists } from './table-lists.ts';
import { RECORD_COUNT_MAX, TableRecords } from './table-records.ts';
import { callOf, TableRequests } from './table-requests.ts';
import { setUpTable, type TableSettings } from './table-setup.ts';
import { TableWatches } from './table-watches.ts';

// Without this the package's files are cut into those that a table needs and the rest, and all programs load more.
import '../index.ts';

/** Options of `openTable`. */
export interface TableOptions {
  /** The application's client. Closing the store leaves it open. */
  readonly client: Pick<DynamoDBClient, 'send' | 'config'>;
  /** The name of the table. It holds all maps, and nothing else. */
  readonly table: string;
  /**
   * Makes the table if there is none, paid by request and with a stream, and switches its time to live on.
   *
   * @default false
   */
  readonly create?: boolean | undefined;
  /**
   * Partition keys over which the items of each map are spread: a power of two from 2 to 256. AWS promises 1,000 writes
   * a second for each. A list of a whole map asks them all. A table keeps the number with which it was first opened.
   *
   * @default 4
   */
  readonly partitions?: number | undefined;
  /**
   * Milliseconds that an index of a map with items takes to reach all processes, before it is filled. Each reads the
   * indexes of the maps that it writes twice in this time. A table keeps the time with which it was first opened.
   *
   * @default 10000
   */
  readonly indexDelayMs?: number | undefined;
  /** Milliseconds until a request fails. @default 5000 */
  readonly requestTimeoutMs?: number | undefined;
  /** Milliseconds between two looks at the table's stream, while there is a watch. @default 250 */
  readonly pollMs?: number | undefined;
  /**
   * A `DynamoDBStreamsClient`, for watches.
   *
   * @default one with the server, region and credentials of `client`
   */
  readonly streams?: { send(command: never): Promise<unknown> } | undefined;
}

const optionNames: Record<keyof TableOptions, true> = {
  client: true,
  table: true,
  create: true,
  partitions: true,
  indexDelayMs: true,
  requestTimeoutMs: true,
  pollMs: true,
  streams: true,
};

const partitionCounts = [2, 4, 8, 16, 32, 64, 128, 256];

const limits = Object.freeze({ ...defaultLimits, valueBytesMax: VALUE_BYTES_MAX });

/** Leaves room for an entry of an index beside each item. */
const stepCountMax = RECORD_COUNT_MAX / 2;

/** Maps in which `maps()` looks for an item at the same time. */
const MAP_COUNT_MAX = 8;

/** @throws {RingletError} RINGLET_OPTION_INVALID, RINGLET_OPTION_UNKNOWN, RINGLET_OPTION_DEADLINE */
function readTableOptions(options: TableOptions) {
  const given = readOptions('table option', options, optionNames);
  const { client, table, streams, create = false, partitions = 4, indexDelayMs = 10_000 } = given;
  const { requestTimeoutMs = 5000, pollMs = 250 } = given;
  if (typeof client?.send !== 'function') throw invalidOption('client', client, 'a DynamoDBClient');
  if (streams !== undefined && typeof streams?.send !== 'function') {
    throw invalidOption('streams', streams, 'a DynamoDBStreamsClient');
  }
  if (typeof table !== 'string' || !/^[\w.-]{3,255}$/.test(table)) {
    throw invalidOption('table', table, 'a name of 3 to 255 letters, digits, dots, `_` and `-`');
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
  };
}

type TableConfig = ReturnType<typeof readTableOptions>;

/** @throws {RingletError} RINGLET_OPTION_INVALID if an option differs from what the table keeps */
function checkFit(options: TableOptions, settings: TableSettings): void {
  for (const name of ['partitions', 'indexDelayMs'] as const) {
    if (options[name] === undefined || options[name] === settings[name]) continue;
    throw invalidOption(name, options[name], `${settings[name]}, which the table has, or nothing`);
  }
}

/**
 * Opens the maps in a table of DynamoDB's API. They are those of a cluster, and keep the same promises for all processes
 * of all machines.
 *
 * @throws {RingletError} RINGLET_TABLE, RINGLET_UNAVAILABLE, RINGLET_OPTION_INVALID, RINGLET_FORMAT_NEWER
 * @example
 * await using store = await openTable({ client: new DynamoDBClient({}), table: 'shop' });
 * await store.map<number>('cups').update('green', (count = 0) => count + 1);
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

/** The maps in a table. `openTable` returns one. */
export class TableStore extends MapAccess implements MapStore {
  /** The name of the table. */
  readonly table: string;
  protected readonly mapEnvironment: StoreEnvironment;
  private readonly requests: TableRequests;
  private readonly reads: ItemReads;
  private readonly watches: TableWatches;

  /** Use `openTable(options)`. */
  constructor(config: TableConfig, kept: TableSettings, requests: TableRequests, random: Prng) {
    super();
    const settings = settingsOf(config);
    // It only gives keys their partitions, the same in all processes.
    const ring = createRing({
      partitionCount: kept.partitions,
      replicationFactor: 1,
      hashSeed: createHashSeed(0),
      members: createMembers([{ id: 'table', weight: 1, rack: null }]),
    });
    const records = new TableRecords(requests, random);
    const lists = new TableLists(requests, kept.partitions);
    const catalog = new MapCatalog(records, kept.indexDelayMs / 2);
    const entries = new IndexEntries(records, ring);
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
    const changes: TableItems = new TableItems({
      requests,
      records,
      catalog,
      entries,
      heldBytesMax: limits.clientHeldBytesMax,
      awaitWatches: (key, call) => watches.awaitBeginning(key, keyAfter(key), call),
    });
    const reads = openTableReads(records, lists, watches, settings);
    const items: ItemAccess = {
      read: (location, own) => fromCaller(reads.readerOf(undefined, own).read(location)),
      set: (...request) => fromCaller(changes.set(...request)),
      setMany: (writes, own) => changes.setMany(writes, own),
      change: (...request) => changes.change(...request),
      ready: async () => true,
      indexes: openTableIndexes(requests, catalog, entries),
      watch: (...request) => watches.open(...request),
      awaitTold: (own) => watches.awaitTold(callOf('watch', own)),
      // Nobody sees a process of another machine end, so only its silence tells.
      tie: async () => ({ term: 0, isBeside: false }),
    };
    this.table = config.table;
    this.requests = requests;
    this.reads = reads;
    this.watches = watches;
    this.mapEnvironment = { ring, items, reads, limits, stepCountMax, random, time: hostTime };
  }

  /**
   * Lists the names of the maps that have an item, in the order of their characters.
   *
   * @throws {RingletError} as `map.keys`
   * @example for (const name of await store.maps()) console.log(name);
   */
  async maps(options: Pick<ItemOptions, 'timeoutMs' | 'signal'> = noOptions): Promise<string[]> {
    const given = readOptions('maps option', options, { timeoutMs: true, signal: true });
    const { settings } = this.reads;
    const timeoutMs = checkTimeout('timeoutMs', given.timeoutMs ?? settings.timeoutMs);
    const own = { ...settings, timeoutMs, signal: checkSignal(given.signal) };
    const all: string[] = [];
    for await (const { key } of this.reads.readerOf(undefined, own).keys(catalogScan)) {
      all.push(publicKey(key.slice(INDEXED_PREFIX.length)) as string);
    }
    const names: string[] = [];
    await inParallel(all, MAP_COUNT_MAX, async (name) => {
      for await (const _ of this.map(name).keys({ ...given, limit: 1 })) names.push(name);
    });
    return names.sort();
  }

  /** Ends watches and the requests that are under way. The client stays open. */
  async close(): Promise<void> {
    this.watches.close(null);
    this.requests.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  [inspect](): string {
    return `TableStore(${this.table}, ${this.requests.isClosed ? 'closed' : 'open'})`;
  }
}

function settingsOf({ requestTimeoutMs: timeoutMs }: TableConfig): RequestSettings {
  return { replication: defaultReplication(1), timeoutMs, signal: null, required: NOTHING };
}

/** An error that a timer has made gets a stack that leads to the application. */
async function fromCaller<Result>(request: Promise<Result>): Promise<Result> {
  try {
    return await request;
  } catch (error) {
    throw withCaller(error);
  }
}

// Loads the SDK's package for streams when the first watch needs it, and gives it a client.

/** AWS has hosts of their own for streams, which the SDK knows. Other servers have one for everything. */
const AWS_HOST = /\.(?:amazonaws\.com(?:\.cn)?|api\.aws)$/;

/** Call this after a request to the table. @throws {RingletError} RINGLET_UNSUPPORTED */
async function loadStreams(
  { client, streams }: TableConfig,
  { lastRequest }: TableRequests,
): Promise<StreamAccess> {
  const commands = await import('@aws-sdk/client-dynamodb-streams').catch((cause: unknown) => {
    if (codeOf(cause) !== 'ERR_MODULE_NOT_FOUND') throw cause;
    const advice = 'npm install @aws-sdk/client-dynamodb-streams';
    const problem = "watch: the SDK's package for streams is missing";
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { cause, advice });
  });
  if (streams !== undefined) return { commands, client: streams };
  if (lastRequest === null || client.config === undefined) {
    const problem = 'watch: `client` does not tell where the table is';
    throw new RingletError('RINGLET_UNSUPPORTED', problem, { advice: 'pass `streams`' });
  }
  const { protocol, hostname, port, path } = lastRequest;
  const endpoint = `${protocol}//${hostname}${port === undefined ? '' : `:${port}`}${path}`;
  // With the same connections there is nothing to close.
  const { region, credentials, requestHandler } = client.config;
  const place = AWS_HOST.test(hostname) ? {} : { endpoint };
  const own = new commands.DynamoDBStreamsClient({ region, credentials, requestHandler, ...place });
  return { commands, client: own };
}

/** Lists and reads of maps whose items are in a table. A read of a single `copy` is one that may be old. */
function openTableReads(
  records: TableRecords,
  lists: TableLists,
  watches: TableWatches,
  defaultSettings: RequestSettings,
): ItemReads {
  function readerOf(copy: CopyChoice | undefined, settings: RequestSettings): ItemReader {
    const isLatest = copy === undefined;
    const nextCall = () => callOf('get', settings);
    async function* existing(scan: ItemScan, keysOnly: boolean) {
      if (scan.limit === 0) return;
      await watches.awaitBeginning(scan.from, scan.to, callOf('scan', settings));
      let count = 0;
      for await (const found of lists.list({ ...scan, keysOnly, isLatest }, settings)) {
        const item = itemAt(found.record, hostTime.wallMs);
        if (item.value === null) continue;
        yield { key: found.key, partition: found.partition, item, isSure: true };
        if (++count === scan.limit) return;
      }
    }
    return {
      list: (scan) => existing(scan, false),
      keys: (scan) => existing(scan, true),
      async read(location) {
        const call = nextCall();
        await watches.awaitBeginning(location.recordKey, keyAfter(location.recordKey), call);
        return itemAt(await records.get(location, call, isLatest), hostTime.wallMs);
      },
      async readMany(locations, name) {
        if (locations.length === 0) return [];
        if (name !== null) checkEach(name, locations, keyOf);
        const keys: RecordKey[] = locations.map(({ recordKey }) => recordKey).sort();
        await watches.awaitBeginning(keys[0]!, keyAfter(keys.at(-1)!), nextCall());
        const found = await records.getMany(locations, nextCall, isLatest);
        return found.map((record) => itemAt(record, hostTime.wallMs));
      },
      isOfCopies: !isLatest,
    };
  }
  return { settings: defaultSettings, readerOf };
}
