/**
 * Dispatches DynamoDB operations by name, independently of HTTP. The service also removes the items
 * of deleted tables in the background.
 */

import { hostTime, setTimeout } from '../../../workers/system/host-time.ts';
import { FailureStreak } from '../../core/base/failure-streak.ts';
import { parsePlainJson } from '../../core/base/json-marks.ts';
import { retryUntilDone, tryOnce } from '../background.ts';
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
import { repairDefinition } from './requests/lenient-definitions.ts';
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

/** @param address The address through which the client reached the server. */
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
 * Builds the handler of an item operation, which parses, validates and executes a request. The
 * steps for capacity reports and metrics do nothing for most requests.
 * @param prepare Validates the request, and returns the function that executes it.
 */
function onItems<T extends ItemRequest>(
  kind: RequestKind,
  shape: Shape<T>,
  prepare: (catalog: Catalog, request: T) => Promise<PreparedRequest>,
): Operation {
  return async (catalog, given, context) => {
    // 1. Parse the request, and translate its legacy parameters into expressions.
    const original = toExpressions(readRequest(shape, given));
    // 2. If throughput is limited, make the request report its consumed capacity.
    const isLimited = context.faults.options.burstSeconds != null;
    const request = isLimited ? withCapacityReport(original) : original;
    // 3. Validate the request against its tables.
    const perform = await prepare(catalog, request);
    // 4. Execute the request, with fault injection.
    const target = targetOf(kind, request);
    let response = await withFaults(catalog, perform, target, context);
    // 5. Return exactly the metrics that the client requested.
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

/**
 * Builds the handler of a PartiQL operation. Only the parsed statements show which tables the
 * request uses and whether it writes. Fault injection is therefore left to `execute`.
 */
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
    const repaired = faults.selector ? repairDefinition(given) : null;
    const request = readRequest(tableRequests.createTable, repaired?.request ?? given);
    const response = await tables.createTable(catalog, request, repaired?.projections);
    if (repaired?.problems.length) {
      faults.selector?.onInvalidTable(request.TableName, repaired.problems, sender);
    }
    if (faults.mayInject('tableLagMs', sender)) catalog.delayActivation(request.TableName);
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
 * The delay before the items of deleted tables are removed. Tests delete tables constantly, and
 * removing the items immediately would slow the tests down. Removal starts earlier if the deleted
 * tables had received `CLEAR_WRITE_COUNT` writes in total.
 */
const CLEAR_DELAY_MS = 60_000;
const CLEAR_WRITE_COUNT = 10_000;

/**
 * An earlier process may have deleted tables without removing their items. Those items are removed
 * this long after startup, so that the first requests are served first. The delay is short, because
 * short-lived processes would otherwise let the items pile up.
 */
const START_DELAY_MS = 100;

/** A check that can reject a request before any other validation. */
export type RequestCheck = (operation: string, request: unknown) => void;

interface RequestSource {
  /** The address through which the client reached the server, or '' if there is none. */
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
  /** The chain of background jobs that remove the items of deleted tables, one job at a time. */
  private clearing: Promise<unknown> = Promise.resolve();
  private isClearingDue = false;
  private readonly clearingFailures = new FailureStreak(
    hostTime,
    'Removing the items of deleted tables',
  );

  constructor(cluster: DynamoCluster, faults: FaultDraws, check: RequestCheck = () => {}) {
    this.check = check;
    this.faults = faults;
    this.catalog = Catalog.of(cluster);
    this.unregisterLags = this.catalog.registerLags(() => lagsOf(faults.options));
    // An earlier process may have left items of deleted tables behind.
    setTimeout(() => this.clearNow(), START_DELAY_MS).unref();
    void retryUntilDone(
      'Resuming the TTL and index backfills of tables',
      () => this.catalog.open(),
      this.closing.signal,
    );
  }

  /**
   * Executes an operation and returns its response as an object.
   * @param given The parsed JSON request.
   * @throws {DynamoError} for every failure
   */
  async request(name: string, given: unknown): Promise<object> {
    const handle = await this.handle(name, given);
    return handle instanceof JsonText ? (parsePlainJson(handle.text || '{}') as object) : handle;
  }

  /** Like {@link request}, but may return an already serialized {@link JsonText}. */
  async handle(
    name: string,
    given: unknown,
    { address = '', client, sender = null }: RequestSource = {},
  ): Promise<object> {
    const { faults } = this;
    faults.log.requestCount++;
    try {
      const context = { operation: name, faults, client, sender };
      const handle = await operations[name]!(this.catalog, given, context, address);
      // Deleting a table or an index leaves unreachable items or index entries, which are removed
      // in the background.
      if (name === 'DeleteTable' || name === 'UpdateTable') this.clearLater();
      return handle;
    } catch (error) {
      throw toDynamoError(error);
    }
  }

  /**
   * Empties all tables immediately and deletes all backups. The old items are removed in the
   * background.
   */
  async clear(): Promise<void> {
    await Promise.all([this.catalog.clear(), backups.clearBackups(this.catalog)]);
    refill(this.faults.options);
    this.clearLater();
  }

  /**
   * Stops background work without waiting for it, because nodes may be slow to respond. Another
   * server on the cluster resumes that work.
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

  /**
   * Removes the items of deleted tables. After a failure, the next deletion or startup removes the
   * rest.
   */
  private clearDropped(): Promise<unknown> {
    return tryOnce(() => this.catalog.clearDropped(this.closing.signal), this.clearingFailures);
  }
}
