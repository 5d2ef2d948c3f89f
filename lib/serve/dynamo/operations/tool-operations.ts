/**
 * Questions of deployment tools and consoles about an account, and about a table besides its description.
 *
 * Invariant: nothing is said to exist that does not. So lists of exports are empty, and whoever wants to make one is
 * refused: see `request-handler.ts`.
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

/** The service gives its own address for a day. */
const CACHE_MINUTES = 1440;

export async function describeBackups(
  catalog: Catalog,
  { TableName: name }: NamedTable,
): Promise<object> {
  return describeRecovery((await findBackedUp(catalog, name)).record);
}

/** Only the setting is kept, for tools that compare it. No moment of the past can be restored: see `backups.ts`. */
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
      // The service says so of every table. What programs switch is the recovery.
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

/** Only the setting is kept, for tools that compare it. Nothing is counted. */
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
  // A table may be deleted meanwhile.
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

/** A table without replicas in other regions has nothing that scales by itself. */
export async function describeReplicaScaling(
  catalog: Catalog,
  { TableName }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalog, TableName);
  return {
    TableAutoScalingDescription: { TableName: record.name, TableStatus: 'ACTIVE', Replicas: [] },
  };
}

/** Answers a question about something that is never there. @param what As in the message, such as `Export`. */
export const neverFound =
  <Name extends string>(type: DynamoErrorType, what: string, member: Name) =>
  async (_catalogue: Catalog, request: Readonly<Record<Name, string>>): Promise<object> => {
    throw new DynamoError(type, `${what} not found: ${request[member]}`);
  };

/** Answers a request for a list that is always empty. */
export const emptyList = (member: string) => async (): Promise<object> => ({ [member]: [] });

/** The service's own limits. Nothing here enforces them. */
export async function describeLimits(): Promise<object> {
  return {
    AccountMaxReadCapacityUnits: 80_000,
    AccountMaxWriteCapacityUnits: 80_000,
    TableMaxReadCapacityUnits: 40_000,
    TableMaxWriteCapacityUnits: 40_000,
  };
}

/** Tells programs which address to use: the one that they have. */
export function describeEndpoints(address: string): object {
  return { Endpoints: [{ Address: address, CachePeriodInMinutes: CACHE_MINUTES }] };
}
