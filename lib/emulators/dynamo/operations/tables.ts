/**
 * The table operations CreateTable, UpdateTable, DescribeTable, ListTables, DeleteTable,
 * UpdateTimeToLive and DescribeTimeToLive.
 */
import { DynamoError, validationError } from '../errors.ts';
import type {
  CreateTable,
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
import { checkUpdate } from './update-table-checks.ts';

const LIST_COUNT_MAX = 100;

/** @param projections Replaces the `NonKeyAttributes` of the named indexes after validation. */
export async function createTable(
  catalog: Catalog,
  request: CreateTable,
  projections?: ReadonlyMap<string, readonly string[]>,
): Promise<object> {
  const settings = readSettings(request);
  const indexes = settings.indexes.map((index) => ({
    ...index,
    included: projections?.get(index.name) ?? index.included,
  }));
  const record = await catalog.create(request.TableName, { ...settings, indexes });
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
  // The request may disable the table's stream. The stream must then still include every change
  // that was acknowledged before this request, so its last sequence number is read now.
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
