/** DynamoDB's operations by their names, without HTTP around them. */

import { setTimeout } from '../../../workers/system/host-time.ts';
import { attempt } from '../background.ts';
import { type FaultDraws, lagsOf } from '../faults.ts';
import type { Sender } from '../sender.ts';
import { toDynamoError } from './errors.ts';
import { type WriteRequest, withItemCollections } from './item-collections.ts';
import { JsonText } from './json-text.ts';
import * as backups from './operations/backups.ts';
import * as batches from './operations/batches.ts';
import { returnsCapacity } from './operations/capacity.ts';
import * as items from './operations/items.ts';
import { prepareQuery, prepareScan } from './operations/query-scan.ts';
import * as resources from './operations/resources.ts';
import {
  batchExecuteStatement,
  executeStatement,
  executeTransaction,
} from './operations/statements.ts';
import * as streams from './operations/streams.ts';
import * as tables from './operations/tables.ts';
import * as tools from './operations/tool-operations.ts';
import { prepareTransactGet, prepareTransactWrite } from './operations/transactions.ts';
import {
  type PreparedRequest,
  type RequestContext,
  type RequestTarget,
  type WaitingClient,
  withFaults,
} from './request-faults.ts';
import * as itemRequests from './requests/item-requests.ts';
import { toExpressions } from './requests/legacy-parameters.ts';
import { readRequest, type Shape } from './requests/shapes.ts';
import * as tableRequests from './requests/table-requests.ts';
import * as toolRequests from './requests/tool-requests.ts';
import { Catalog } from './tables/catalog.ts';
import type { DynamoCluster } from './tables/dynamo-cluster.ts';
import {
  type CapacityRequest,
  type RequestKind,
  refill,
  withCapacityReport,
  withRequestedCapacity,
} from './throughput.ts';

/** @param address The address at which the program reached the server. */
type Operation = (
  catalog: Catalog,
  given: unknown,
  context: RequestContext,
  address: string,
) => Promise<object>;

function onTables<T>(
  shape: Shape<T>,
  execute: (catalog: Catalog, request: T) => Promise<object>,
): Operation {
  return async (catalog, given) => execute(catalog, readRequest(shape, given));
}

type ItemRequest = CapacityRequest & { readonly ReturnItemCollectionMetrics?: string } & (
    | { readonly TableName: string }
    | { readonly RequestItems: object }
    | { readonly TransactItems: readonly object[] }
  );

/**
 * All that happens to a request about items, in its order. Most requests need nothing of steps 2 and 5.
 *
 * @param prepare Checks the request, and returns what then reads or writes.
 */
function onItems<T extends ItemRequest>(
  kind: RequestKind,
  shape: Shape<T>,
  prepare: (catalog: Catalog, request: T) => Promise<PreparedRequest>,
): Operation {
  return async (catalog, given, context) => {
    // 1. The request is read, and its older parameters become expressions.
    const original = toExpressions(readRequest(shape, given));
    // 2. While throughput is limited, each request has to say what it consumes.
    const isLimited = context.faults.options.burstSeconds != null;
    const request = isLimited ? withCapacityReport(original) : original;
    // 3. It is checked against its tables.
    const perform = await prepare(catalog, request);
    // 4. It reads or writes, and may meet faults.
    const target = targetOf(kind, request);
    let response = await withFaults(catalog, perform, target, context);
    // 5. The answer gets what the program has asked for, and no more.
    if (original.ReturnItemCollectionMetrics === 'SIZE') {
      response = await withItemCollections(catalog, original as WriteRequest, response);
    }
    return isLimited || returnsCapacity(original.ReturnConsumedCapacity)
      ? withRequestedCapacity(response, original, target.tables)
      : response;
  };
}

function targetOf(kind: RequestKind, request: ItemRequest): RequestTarget {
  const index = 'IndexName' in request ? (request.IndexName as string) : null;
  return { kind, tables: tablesOf(request), index, isBatch: 'RequestItems' in request, request };
}

function tablesOf(request: ItemRequest): readonly string[] {
  if ('TableName' in request) return [request.TableName];
  if ('RequestItems' in request) return Object.keys(request.RequestItems);
  const parts = request.TransactItems.flatMap((part) => Object.values(part));
  return [...new Set(parts.map(({ TableName }) => TableName as string))];
}

/** Statements say themselves whether they read or write, and which table. */
function onStatements<T extends CapacityRequest>(
  shape: Shape<T>,
  execute: (catalog: Catalog, request: T, context: RequestContext) => Promise<object>,
): Operation {
  return async (catalog, given, context) => {
    const original = readRequest(shape, given);
    if (context.faults.options.burstSeconds == null) return execute(catalog, original, context);
    return withRequestedCapacity(
      await execute(catalog, withCapacityReport(original), context),
      original,
      [],
    );
  };
}

const operations: Readonly<Record<string, Operation>> = {
  CreateTable: async (catalog, given, { faults, sender }) => {
    const request = readRequest(tableRequests.createTable, given);
    const response = await tables.createTable(catalog, request);
    if (faults.mayMeet('tableLagMs', sender)) catalog.delayActivation(request.TableName);
    return response;
  },
  DescribeTable: onTables(tableRequests.namedTable, tables.describeTable),
  UpdateTable: onTables(tableRequests.updateTable, tables.updateTable),
  DescribeTimeToLive: onTables(tableRequests.namedTable, tables.describeTimeToLive),
  UpdateTimeToLive: onTables(tableRequests.updateTimeToLive, tables.updateTimeToLive),
  TagResource: onTables(tableRequests.tagResource, resources.tagResource),
  UntagResource: onTables(tableRequests.untagResource, resources.untagResource),
  ListTagsOfResource: onTables(tableRequests.taggedResource, resources.listTags),
  DescribeLimits: onTables(tableRequests.nothing, tools.describeLimits),
  DescribeEndpoints: async (_catalogue, given, _context, address) => {
    readRequest(tableRequests.nothing, given);
    return tools.describeEndpoints(address);
  },
  DescribeContinuousBackups: onTables(tableRequests.namedTable, tools.describeBackups),
  UpdateContinuousBackups: onTables(toolRequests.updateContinuousBackups, tools.updateBackups),
  CreateBackup: onTables(toolRequests.createBackup, backups.createBackup),
  DescribeBackup: onTables(toolRequests.namedBackup, backups.describeBackup),
  ListBackups: onTables(toolRequests.listBackups, backups.listBackups),
  DeleteBackup: onTables(toolRequests.namedBackup, backups.deleteBackup),
  RestoreTableFromBackup: onTables(toolRequests.restoreTableFromBackup, backups.restoreFromBackup),
  RestoreTableToPointInTime: onTables(
    toolRequests.restoreTableToPointInTime,
    backups.restoreToPointInTime,
  ),
  PutResourcePolicy: onTables(toolRequests.putResourcePolicy, resources.putPolicy),
  GetResourcePolicy: onTables(toolRequests.getResourcePolicy, resources.getPolicy),
  DeleteResourcePolicy: onTables(toolRequests.deleteResourcePolicy, resources.deletePolicy),
  ListGlobalTables: onTables(toolRequests.listGlobalTables, tools.emptyList('GlobalTables')),
  ListExports: onTables(toolRequests.listExports, tools.emptyList('ExportSummaries')),
  ListImports: onTables(toolRequests.listImports, tools.emptyList('ImportSummaryList')),
  DescribeGlobalTable: onTables(
    toolRequests.describeGlobalTable,
    tools.neverFound('GlobalTableNotFoundException', 'Global table', 'GlobalTableName'),
  ),
  DescribeGlobalTableSettings: onTables(
    toolRequests.describeGlobalTable,
    tools.neverFound('GlobalTableNotFoundException', 'Global table', 'GlobalTableName'),
  ),
  DescribeExport: onTables(
    toolRequests.describeExport,
    tools.neverFound('ExportNotFoundException', 'Export', 'ExportArn'),
  ),
  DescribeImport: onTables(
    toolRequests.describeImport,
    tools.neverFound('ImportNotFoundException', 'Import', 'ImportArn'),
  ),
  ListContributorInsights: onTables(toolRequests.listContributorInsights, tools.listInsights),
  UpdateContributorInsights: onTables(toolRequests.updateContributorInsights, tools.updateInsights),
  DescribeContributorInsights: onTables(
    toolRequests.describeContributorInsights,
    tools.describeContributorInsights,
  ),
  DescribeKinesisStreamingDestination: onTables(
    tableRequests.namedTable,
    tools.describeStreamingDestination,
  ),
  DescribeTableReplicaAutoScaling: onTables(tableRequests.namedTable, tools.describeReplicaScaling),
  ListStreams: onTables(tableRequests.listStreams, streams.listStreams),
  DescribeStream: onTables(tableRequests.describeStream, streams.describeStream),
  GetShardIterator: onTables(tableRequests.getShardIterator, streams.getShardIterator),
  GetRecords: onTables(tableRequests.getRecords, streams.getRecords),
  ListTables: onTables(tableRequests.listTables, tables.listTables),
  DeleteTable: onTables(tableRequests.namedTable, tables.deleteTable),
  GetItem: onItems('Read', itemRequests.getItem, items.prepareGet),
  PutItem: onItems('Write', itemRequests.putItem, items.preparePut),
  DeleteItem: onItems('Write', itemRequests.deleteItem, items.prepareDelete),
  UpdateItem: onItems('Write', itemRequests.updateItem, items.prepareUpdate),
  Query: onItems('Read', itemRequests.query, prepareQuery),
  Scan: onItems('Read', itemRequests.scan, prepareScan),
  BatchGetItem: onItems('Read', itemRequests.batchGetItem, batches.prepareBatchGet),
  BatchWriteItem: onItems('Write', itemRequests.batchWriteItem, batches.prepareBatchWrite),
  ExecuteStatement: onStatements(itemRequests.executeStatement, executeStatement),
  TransactGetItems: onItems('Read', itemRequests.transactGetItems, prepareTransactGet),
  TransactWriteItems: onItems('Write', itemRequests.transactWriteItems, prepareTransactWrite),
  BatchExecuteStatement: onStatements(itemRequests.batchExecuteStatement, batchExecuteStatement),
  ExecuteTransaction: onStatements(itemRequests.executeTransaction, executeTransaction),
};

export function isOperation(name: string): boolean {
  return Object.hasOwn(operations, name);
}

/**
 * Items of deleted tables are removed together, after a minute or when there are many. Tests delete tables all
 * the time: the next one does not wait meanwhile, and most have ended by then.
 */
const CLEAR_DELAY_MS = 60_000;
const CLEAR_WRITE_COUNT = 10_000;

/**
 * Items that an earlier process has left are removed at once, or short processes would leave more and more. Only the
 * first requests come before.
 */
const START_DELAY_MS = 100;

/** Refuses requests before anything else looks at them. */
export type RequestCheck = (operation: string, request: unknown) => void;

interface RequestSource {
  /** The address at which the program reached the server; '' if there is none. */
  readonly address?: string | undefined;
  readonly client?: WaitingClient;
  readonly sender?: Sender | null;
}

export class DynamoService {
  /** @throws {DynamoError} */
  readonly check: RequestCheck;
  private readonly catalog: Catalog;
  private readonly faults: FaultDraws;
  private readonly unregisterLags: () => void;
  private readonly closing = new AbortController();
  /** Removes the items of deleted tables, one table after another. */
  private clearing: Promise<unknown> = Promise.resolve();
  private isClearingDue = false;

  constructor(cluster: DynamoCluster, faults: FaultDraws, check: RequestCheck = () => {}) {
    this.check = check;
    this.faults = faults;
    this.catalog = Catalog.of(cluster);
    this.unregisterLags = this.catalog.registerLags(() => lagsOf(faults.options));
    // An earlier process may have left some.
    setTimeout(() => this.clearNow(), START_DELAY_MS).unref();
    // What goes wrong here shows again when somebody uses the table.
    void attempt(() => this.catalog.open());
  }

  /**
   * @param given The request as JSON.
   * @throws {DynamoError} whatever goes wrong
   */
  async request(name: string, given: unknown): Promise<object> {
    const handle = await this.handle(name, given);
    return handle instanceof JsonText ? (JSON.parse(handle.text || '{}') as object) : handle;
  }

  /** As {@link request}, for those who send the answer as JSON. It may be a {@link JsonText}. */
  async handle(
    name: string,
    given: unknown,
    { address = '', client, sender = null }: RequestSource = {},
  ): Promise<object> {
    const { faults } = this;
    faults.notes.requestCount++;
    try {
      const context = { operation: name, faults, client, sender };
      const handle = await operations[name]!(this.catalog, given, context, address);
      // Either may leave items that nobody can reach.
      if (name === 'DeleteTable' || name === 'UpdateTable') this.clearLater();
      return handle;
    } catch (error) {
      throw toDynamoError(error);
    }
  }

  /** Empties all tables at once, and deletes backups. Items of tables are removed in the background. */
  async clear(): Promise<void> {
    await Promise.all([this.catalog.clear(), backups.clearBackups(this.catalog)]);
    refill(this.faults.options);
    this.clearLater();
  }

  /**
   * Stops what goes on in the background, without waiting for it: nodes may be slow to answer. Another
   * server of the cluster continues it.
   */
  close(): void {
    this.closing.abort();
    this.unregisterLags();
  }

  private clearLater(): void {
    if (this.catalog.droppedWriteCount >= CLEAR_WRITE_COUNT) this.clearNow();
    if (this.isClearingDue) return;
    this.isClearingDue = true;
    setTimeout(() => {
      this.isClearingDue = false;
      this.clearNow();
    }, CLEAR_DELAY_MS).unref();
  }

  private clearNow(): void {
    this.catalog.droppedWriteCount = 0;
    this.clearing = this.clearing.then(() => this.clearDropped());
  }

  /** After a failure the rest is removed with the next deletion or start. */
  private clearDropped(): Promise<unknown> {
    return attempt(() => this.catalog.clearDropped(this.closing.signal));
  }
}
