/**
 * The table operations CreateTable, UpdateTable, DescribeTable, ListTables, DeleteTable,
 * UpdateTimeToLive and DescribeTimeToLive.
 */
import { DynamoError, invalidParameter, validationError } from '../errors.ts';
import type {
  CreateTable,
  IndexUpdate,
  ListTables,
  NamedTable,
  UpdateTable,
  UpdateTimeToLive,
} from '../requests/table-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { Table } from '../tables/table.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { describeRecord } from './describe-table.ts';
import { readSettings } from './table-settings.ts';
import { applyTableUpdate } from './update-table.ts';

const LIST_COUNT_MAX = 100;

export async function createTable(catalog: Catalog, request: CreateTable): Promise<object> {
  const record = await catalog.create(request.TableName, readSettings(request));
  // The response says CREATING, so applications must wait for the table as they do with DynamoDB.
  return { TableDescription: describeRecord(record, 'CREATING') };
}

export async function describeTable(
  catalog: Catalog,
  { TableName: name }: NamedTable,
): Promise<object> {
  const { record, counts } = await findTable(catalog, name);
  if (catalog.isCreating(name)) return { Table: describeRecord(record, 'CREATING') };
  const isFilling = record.indexes.some((index) => index.isFilling);
  return { Table: describeRecord(record, isFilling ? 'UPDATING' : 'ACTIVE', await counts.read()) };
}

export async function updateTable(catalog: Catalog, request: UpdateTable): Promise<object> {
  checkUpdate(request);
  const { record: old, log } = await findTable(catalog, request.TableName);
  // A stream that this request disables must include all changes that were acknowledged before it.
  const lastNumber = request.StreamSpecification === undefined ? 0 : await log.last();
  const change = (present: TableRecord) => applyTableUpdate(present, request, lastNumber);
  const { record, counts } = await catalog.update(old.name, change);
  return { TableDescription: describeRecord(record, 'UPDATING', counts.last) };
}

export async function deleteTable(
  catalog: Catalog,
  { TableName: name }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalog, name);
  if (record.isProtected) {
    throw validationError(
      `Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first.`,
    );
  }
  await catalog.drop(record);
  const {
    AttributeDefinitions: _definitions,
    KeySchema: _keys,
    CreationDateTime: _created,
    GlobalSecondaryIndexes: _global,
    LocalSecondaryIndexes: _local,
    ...left
  } = describeRecord(record, 'DELETING') as Readonly<Record<string, unknown>>;
  return { TableDescription: left };
}

export async function updateTimeToLive(
  catalog: Catalog,
  { TableName: name, TimeToLiveSpecification: given }: UpdateTimeToLive,
): Promise<object> {
  const { Enabled: isEnabled, AttributeName: attribute } = given;
  await findTable(catalog, name);
  await catalog.update(name, (record) => {
    if (isEnabled === (record.expiryAttribute !== null)) {
      throw validationError(`TimeToLive is already ${isEnabled ? 'enabled' : 'disabled'}`);
    }
    if (!isEnabled && record.expiryAttribute !== attribute) {
      throw validationError(
        `TimeToLive is active on a different AttributeName: current AttributeName is ${record.expiryAttribute}`,
      );
    }
    return { ...record, expiryAttribute: isEnabled ? attribute : null };
  });
  return { TimeToLiveSpecification: given };
}

export async function describeTimeToLive(
  catalog: Catalog,
  { TableName: name }: NamedTable,
): Promise<object> {
  const { expiryAttribute } = (await findTable(catalog, name)).record;
  const status = expiryAttribute === null ? 'DISABLED' : 'ENABLED';
  const attribute = expiryAttribute === null ? {} : { AttributeName: expiryAttribute };
  return { TimeToLiveDescription: { TimeToLiveStatus: status, ...attribute } };
}

/**
 * Looks up a table. Unlike item operations, table operations include the name in the not-found
 * error.
 */
export async function findTable(catalog: Catalog, name: string): Promise<Table> {
  const table = await catalog.find(name);
  if (table !== undefined) return table;
  const problem = `Requested resource not found: Table: ${name} not found`;
  throw new DynamoError('ResourceNotFoundException', problem);
}

export async function listTables(
  catalog: Catalog,
  { ExclusiveStartTableName: after, Limit: limit = LIST_COUNT_MAX }: ListTables,
): Promise<object> {
  const names = await catalog.names(after, limit);
  const page = names.slice(0, limit);
  const next = names.length > limit ? { LastEvaluatedTableName: page.at(-1) } : {};
  return { TableNames: page, ...next };
}

// The checks of `UpdateTable` that do not need the table. DynamoDB allows only a few kinds of
// changes to be combined in one request.

/** @throws {DynamoError} ValidationException */
function checkUpdate(request: UpdateTable): void {
  const { GlobalSecondaryIndexUpdates: updates } = request;
  const changes = changesIn(request);
  if (changes.length === 0 || (changes.length === 1 && updates?.length === 0)) {
    throw validationError(
      'At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates, SSESpecification, ReplicaUpdates, MultiAccountReplicaReady, ReplicaTransitRoleArn, MultiRegionConsistency, DeletionProtectionEnabled, OnDemandThroughput, WarmThroughput or TableClass is required',
    );
  }
  if (updates?.length === 0) throw invalidParameter('List of GlobalSecondaryIndexUpdates is empty');
  if (request.BillingMode === 'PROVISIONED' && request.ProvisionedThroughput === undefined) {
    throw invalidParameter(
      'ProvisionedThroughput must be specified when BillingMode is PROVISIONED',
    );
  }
  checkIndexUpdates(updates ?? []);
  const problem = problemOfCombination(request, changes);
  if (problem !== null) throw invalidParameter(problem);
}

type Change = Exclude<keyof UpdateTable, 'TableName' | 'AttributeDefinitions'>;

function changesIn(request: UpdateTable): readonly Change[] {
  const names = Object.keys(request) as (keyof UpdateTable)[];
  return names.filter((name) => name !== 'TableName' && name !== 'AttributeDefinitions');
}

function checkIndexUpdates(updates: readonly IndexUpdate[]): void {
  const names = new Set<string>();
  for (const update of updates) {
    const [action, ...others] = Object.values(update);
    if (action === undefined) {
      throw invalidParameter(
        'One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, GlobalSecondaryIndexUpdate.Delete must not be null',
      );
    }
    if (others.length > 0) {
      throw invalidParameter(
        'Only one global secondary index action is allowed per GlobalSecondaryIndexUpdate object',
      );
    }
    const { IndexName: name } = action;
    if (names.has(name)) {
      throw invalidParameter(
        `Only one global secondary index update per index is allowed simultaneously. Index: ${name}`,
      );
    }
    names.add(name);
  }
}

/**
 * The changes that must be the only one in their request, in the order in which DynamoDB reports
 * them.
 */
const exclusiveChanges: readonly (readonly [Change, string])[] = [
  ['SSESpecification', 'Server-Side Encryption modification'],
  ['TableClass', 'TableClass modification'],
  ['DeletionProtectionEnabled', 'DeletionProtection modification'],
];

/** Returns the error message if a request's changes cannot be combined, or `null`. */
function problemOfCombination(request: UpdateTable, changes: readonly Change[]): string | null {
  const has = (...names: readonly Change[]) => names.some((name) => changes.includes(name));
  // DynamoDB rejects this combination, but earlier Ringlet releases accepted it, so it stays
  // allowed.
  const isGrandfathered =
    changes.length === 2 && has('DeletionProtectionEnabled') && has('BillingMode');
  const exclusive =
    changes.length > 1 && !isGrandfathered && exclusiveChanges.find(([name]) => has(name));
  if (exclusive) return `${exclusive[1]} must be the only operation in the request`;
  if (has('OnDemandThroughput') && has('StreamSpecification', 'WarmThroughput')) {
    return 'OnDemandThroughput can only be combined with BillingMode in an UpdateTable request';
  }
  const isBilled = has('ProvisionedThroughput');
  const updates = request.GlobalSecondaryIndexUpdates ?? [];
  const changed = updates.find(({ Update }) => Update === undefined);
  if (changed !== undefined) {
    if (has('StreamSpecification')) {
      return 'You cannot create or delete index while changing stream status';
    }
    if (has('WarmThroughput')) {
      const action = changed.Create === undefined ? 'Delete' : 'Create';
      return `${action} global secondary index cannot be specified when updating WarmThroughput`;
    }
    if (isBilled) return 'You cannot create or delete index while updating table IOPS';
  }
  if (has('WarmThroughput') && has('StreamSpecification', 'BillingMode', 'ProvisionedThroughput')) {
    return 'WarmThroughput must be the only operation in the request';
  }
  if (!isBilled || !has('StreamSpecification')) return null;
  return 'You cannot modify stream status while updating table IOPS';
}
