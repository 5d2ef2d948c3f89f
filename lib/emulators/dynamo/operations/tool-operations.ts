/**
 * The operations that deployment tools and consoles call to inspect an account and a table's
 * ancillary settings.
 *
 * Invariant: a response never claims that an unsupported resource exists. For example, the list of
 * exports is empty, and `request-handler.ts` rejects requests to create one.
 */

import { DynamoError, type DynamoErrorType, validationError } from '../errors.ts';
import type { NamedTable } from '../requests/table-requests.ts';
import type {
  DescribeContributorInsights,
  ListContributorInsights,
  UpdateContinuousBackups,
  UpdateContributorInsights,
} from '../requests/tool-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { findBackedUp } from './backups.ts';
import { findTable } from './tables.ts';

const RECOVERY_DAYS = 35;

/** DynamoDB lets clients cache its endpoint for one day. */
const CACHE_MINUTES = 1440;

export async function describeBackups(
  catalog: Catalog,
  { TableName: name }: NamedTable,
): Promise<object> {
  return describeRecovery((await findBackedUp(catalog, name)).record);
}

/**
 * Stores the point-in-time recovery setting for tools that compare it. Past states cannot be
 * restored (see `backups.ts`).
 */
export async function updateBackups(
  catalog: Catalog,
  { TableName: name, PointInTimeRecoverySpecification: given }: UpdateContinuousBackups,
): Promise<object> {
  const { PointInTimeRecoveryEnabled: isEnabled, RecoveryPeriodInDays: days } = given;
  if (!isEnabled && days !== undefined) {
    throw validationError(
      'Invalid Request: Cannot specify RecoveryPeriodInDays when disabling point-in-time recovery.',
    );
  }
  await findBackedUp(catalog, name);
  const { record } = await catalog.update(name, (record) => ({
    ...record,
    recoveryDays: isEnabled ? (days ?? record.recoveryDays ?? RECOVERY_DAYS) : null,
  }));
  return describeRecovery(record);
}

function describeRecovery({ recoveryDays: days = null }: TableRecord): object {
  return {
    ContinuousBackupsDescription: {
      // DynamoDB reports ENABLED for every table. Only point-in-time recovery can be switched on
      // and off.
      ContinuousBackupsStatus: 'ENABLED',
      PointInTimeRecoveryDescription: {
        PointInTimeRecoveryStatus: days === null ? 'DISABLED' : 'ENABLED',
        ...(days !== null && { RecoveryPeriodInDays: days }),
      },
    },
  };
}

export async function describeContributorInsights(
  catalog: Catalog,
  { TableName, IndexName }: DescribeContributorInsights,
): Promise<object> {
  const record = await findCounted(catalog, TableName, IndexName);
  return { ...describeInsights(record, IndexName), ContributorInsightsRuleList: [] };
}

/** Stores the Contributor Insights setting for tools that compare it. No metrics are collected. */
export async function updateInsights(
  catalog: Catalog,
  { TableName, IndexName, ...request }: UpdateContributorInsights,
): Promise<object> {
  const { ContributorInsightsMode: mode = 'ACCESSED_AND_THROTTLED_KEYS' } = request;
  const { name } = await findCounted(catalog, TableName, IndexName);
  const { record } = await catalog.update(name, (record) => {
    const { [IndexName ?? '']: _old, ...others } = record.insights ?? {};
    const isOn = request.ContributorInsightsAction === 'ENABLE';
    return { ...record, insights: isOn ? { ...others, [IndexName ?? '']: mode } : others };
  });
  return describeInsights(record, IndexName);
}

export async function listInsights(
  catalog: Catalog,
  { TableName }: ListContributorInsights,
): Promise<object> {
  const names = TableName === undefined ? await catalog.names(undefined) : [TableName];
  // A listed table may be deleted concurrently, so it may not be found.
  const tables = await Promise.all(names.map((name) => catalog.find(name)));
  const summaries = tables.flatMap((table) =>
    Object.keys(table?.record.insights ?? {}).map((name) =>
      describeInsights(table!.record, name || undefined),
    ),
  );
  return { ContributorInsightsSummaries: summaries };
}

async function findCounted(
  catalog: Catalog,
  TableName: string,
  IndexName: string | undefined,
): Promise<TableRecord> {
  const { record } = await findTable(catalog, TableName);
  if (IndexName === undefined || record.indexes.some(({ name }) => name === IndexName)) {
    return record;
  }
  const problem = `Requested resource not found: Index: ${IndexName} not found`;
  throw new DynamoError('ResourceNotFoundException', problem);
}

function describeInsights(record: TableRecord, index: string | undefined): object {
  const mode = record.insights?.[index ?? ''];
  return {
    TableName: record.name,
    ...(index !== undefined && { IndexName: index }),
    ContributorInsightsStatus: mode === undefined ? 'DISABLED' : 'ENABLED',
    ...(mode !== undefined && { ContributorInsightsMode: mode }),
  };
}

export async function describeStreamingDestination(
  catalog: Catalog,
  { TableName }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalog, TableName);
  return { TableName: record.name, KinesisDataStreamDestinations: [] };
}

/**
 * Describes replica auto scaling. The list is empty, because tables have no replicas in other
 * regions.
 */
export async function describeReplicaScaling(
  catalog: Catalog,
  { TableName }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalog, TableName);
  return {
    TableAutoScalingDescription: { TableName: record.name, TableStatus: 'ACTIVE', Replicas: [] },
  };
}

/**
 * Creates an operation that describes a kind of resource that never exists in Ringlet.
 * @param what The resource's name in the error message, such as `Export`.
 */
export const neverFound =
  <Name extends string>(type: DynamoErrorType, what: string, member: Name) =>
  async (_catalogue: Catalog, request: Readonly<Record<Name, string>>): Promise<object> => {
    throw new DynamoError(type, `${what} not found: ${request[member]}`);
  };

/** Creates a list operation whose result is always empty. */
export const emptyList = (member: string) => async (): Promise<object> => ({ [member]: [] });

/** Returns DynamoDB's default quotas. Ringlet does not enforce them. */
export async function describeLimits(): Promise<object> {
  return {
    AccountMaxReadCapacityUnits: 80_000,
    AccountMaxWriteCapacityUnits: 80_000,
    TableMaxReadCapacityUnits: 40_000,
    TableMaxWriteCapacityUnits: 40_000,
  };
}

/** Implements endpoint discovery by returning the address that the client already uses. */
export function describeEndpoints(address: string): object {
  return { Endpoints: [{ Address: address, CachePeriodInMinutes: CACHE_MINUTES }] };
}
