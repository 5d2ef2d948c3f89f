/**
 * Questions of deployment tools and consoles about a table, besides its description.
 *
 * Invariant: nothing is said to exist that does not. So lists of exports are empty, and whoever wants to make one is
 * refused: see `answers.ts`.
 */
import { DynamoError, type DynamoErrorType, validationError } from '../errors.ts';
import type { NamedTable } from '../requests/table-requests.ts';
import type {
  DescribeContributorInsights,
  ListContributorInsights,
  UpdateContinuousBackups,
  UpdateContributorInsights,
} from '../requests/tool-requests.ts';
import type { Catalogue } from '../tables/catalogue.ts';
import type { TableRecord } from '../tables/table-record.ts';
import { findTable } from './tables.ts';

const RECOVERY_DAYS = 35;

export async function describeBackups(
  catalogue: Catalogue,
  { TableName: name }: NamedTable,
): Promise<object> {
  return describeRecovery(await findBackedUp(catalogue, name));
}

/** Only the setting is kept, for tools that compare it. No moment of the past can be restored: see `restores.ts`. */
export async function updateBackups(
  catalogue: Catalogue,
  { TableName: name, PointInTimeRecoverySpecification: given }: UpdateContinuousBackups,
): Promise<object> {
  const { PointInTimeRecoveryEnabled: isEnabled, RecoveryPeriodInDays: days } = given;
  if (!isEnabled && days !== undefined) {
    throw validationError(
      'Invalid Request: Cannot specify RecoveryPeriodInDays when disabling point-in-time recovery.',
    );
  }
  const old = await findBackedUp(catalogue, name);
  const { record } = await catalogue.update(old.name, (record) => ({
    ...record,
    recoveryDays: isEnabled ? (days ?? record.recoveryDays ?? RECOVERY_DAYS) : null,
  }));
  return describeRecovery(record);
}

async function findBackedUp(catalogue: Catalogue, name: string): Promise<TableRecord> {
  const table = await catalogue.find(name);
  if (table !== undefined) return table.record;
  throw new DynamoError('TableNotFoundException', `Table not found: ${name}`);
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
  catalogue: Catalogue,
  { TableName, IndexName }: DescribeContributorInsights,
): Promise<object> {
  const record = await findCounted(catalogue, TableName, IndexName);
  return { ...describeInsights(record, IndexName), ContributorInsightsRuleList: [] };
}

/** Only the setting is kept, for tools that compare it. Nothing is counted. */
export async function updateInsights(
  catalogue: Catalogue,
  { TableName, IndexName, ...request }: UpdateContributorInsights,
): Promise<object> {
  const { ContributorInsightsMode: mode = 'ACCESSED_AND_THROTTLED_KEYS' } = request;
  const { name } = await findCounted(catalogue, TableName, IndexName);
  const { record } = await catalogue.update(name, (record) => {
    const { [IndexName ?? '']: _old, ...others } = record.insights ?? {};
    const isOn = request.ContributorInsightsAction === 'ENABLE';
    return { ...record, insights: isOn ? { ...others, [IndexName ?? '']: mode } : others };
  });
  return describeInsights(record, IndexName);
}

export async function listInsights(
  catalogue: Catalogue,
  { TableName }: ListContributorInsights,
): Promise<object> {
  const names = TableName === undefined ? await catalogue.names(undefined) : [TableName];
  // A table may be deleted meanwhile.
  const tables = await Promise.all(names.map((name) => catalogue.find(name)));
  const summaries = tables.flatMap((table) =>
    Object.keys(table?.record.insights ?? {}).map((name) =>
      describeInsights(table!.record, name || undefined),
    ),
  );
  return { ContributorInsightsSummaries: summaries };
}

async function findCounted(
  catalogue: Catalogue,
  TableName: string,
  IndexName: string | undefined,
): Promise<TableRecord> {
  const { record } = await findTable(catalogue, TableName);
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
  catalogue: Catalogue,
  { TableName }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalogue, TableName);
  return { TableName: record.name, KinesisDataStreamDestinations: [] };
}

/** A table without replicas in other regions has nothing that scales by itself. */
export async function describeReplicaScaling(
  catalogue: Catalogue,
  { TableName }: NamedTable,
): Promise<object> {
  const { record } = await findTable(catalogue, TableName);
  return {
    TableAutoScalingDescription: { TableName: record.name, TableStatus: 'ACTIVE', Replicas: [] },
  };
}

/** Answers a question about something that is never there. @param what As in the message, such as `Export`. */
export const neverFound =
  <Name extends string>(type: DynamoErrorType, what: string, member: Name) =>
  async (_catalogue: Catalogue, request: Readonly<Record<Name, string>>): Promise<object> => {
    throw new DynamoError(type, `${what} not found: ${request[member]}`);
  };

/** Answers a request for a list that is always empty. */
export const emptyList = (member: string) => async (): Promise<object> => ({ [member]: [] });
