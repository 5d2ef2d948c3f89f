/**
 * The request schemas of the operations that deployment tools and consoles use, such as backups,
 * policies and exports.
 */
import {
  flag,
  integer,
  list,
  oneOf,
  type RequestOf,
  required,
  structure,
  text,
  unsupportedParameter,
} from './shapes.ts';
import {
  encryption,
  globalIndex,
  indexName,
  localIndex,
  onDemand,
  tableName,
  tableNames,
  throughput,
} from './table-requests.ts';

const token = text();
/** A Unix time in seconds. */
const time = integer();
const resourceArn = text({ min: 1, max: 1024 });

export const updateContinuousBackups = structure({
  TableName: required(tableName),
  PointInTimeRecoverySpecification: required(
    structure({
      PointInTimeRecoveryEnabled: required(flag),
      RecoveryPeriodInDays: integer({ min: 1, max: 35 }),
    }),
  ),
});
export type UpdateContinuousBackups = RequestOf<typeof updateContinuousBackups>;

export const describeContributorInsights = structure({
  TableName: required(tableName),
  IndexName: indexName,
});
export type DescribeContributorInsights = RequestOf<typeof describeContributorInsights>;

export const updateContributorInsights = structure({
  TableName: required(tableName),
  IndexName: indexName,
  ContributorInsightsAction: required(oneOf('ENABLE', 'DISABLE')),
  ContributorInsightsMode: oneOf('ACCESSED_AND_THROTTLED_KEYS', 'THROTTLED_KEYS'),
});
export type UpdateContributorInsights = RequestOf<typeof updateContributorInsights>;

const policyArn = required(text({ min: 1, max: 1283 }));
const revision = text({ min: 1, max: 255 });

export const putResourcePolicy = structure({
  ResourceArn: policyArn,
  Policy: required(text()),
  ExpectedRevisionId: revision,
  ConfirmRemoveSelfResourceAccess: flag,
});
export type PutResourcePolicy = RequestOf<typeof putResourcePolicy>;

export const getResourcePolicy = structure({ ResourceArn: policyArn });
export type GetResourcePolicy = RequestOf<typeof getResourcePolicy>;

export const deleteResourcePolicy = structure({
  ResourceArn: policyArn,
  ExpectedRevisionId: revision,
});
export type DeleteResourcePolicy = RequestOf<typeof deleteResourcePolicy>;

const longArn = text({ min: 37, max: 1024 });

export const createBackup = structure({
  TableName: required(tableName),
  BackupName: required(indexName),
});
export type CreateBackup = RequestOf<typeof createBackup>;

export const namedBackup = structure({ BackupArn: required(longArn) });
export type NamedBackup = RequestOf<typeof namedBackup>;

const restored = {
  TargetTableName: required(text(tableNames)),
  BillingModeOverride: oneOf('PROVISIONED', 'PAY_PER_REQUEST'),
  GlobalSecondaryIndexOverride: list(globalIndex),
  LocalSecondaryIndexOverride: list(localIndex),
  VectorIndexOverride: unsupportedParameter(
    'VectorIndexOverride',
    'restore the table without this parameter',
  ),
  ProvisionedThroughputOverride: throughput,
  OnDemandThroughputOverride: onDemand,
  SSESpecificationOverride: encryption,
};

export const restoreTableFromBackup = structure({ ...restored, BackupArn: required(longArn) });
export type RestoreTableFromBackup = RequestOf<typeof restoreTableFromBackup>;

export const restoreTableToPointInTime = structure({
  ...restored,
  SourceTableArn: resourceArn,
  SourceTableName: tableName,
  UseLatestRestorableTime: flag,
  RestoreDateTime: time,
});
export type RestoreTableToPointInTime = RequestOf<typeof restoreTableToPointInTime>;

export const describeGlobalTable = structure({ GlobalTableName: required(indexName) });
export const describeExport = structure({ ExportArn: required(longArn) });
export const describeImport = structure({ ImportArn: required(longArn) });

export const listBackups = structure({
  TableName: tableName,
  Limit: integer({ min: 1, max: 100 }),
  TimeRangeLowerBound: time,
  TimeRangeUpperBound: time,
  ExclusiveStartBackupArn: longArn,
  BackupType: oneOf('USER', 'SYSTEM', 'AWS_BACKUP', 'ALL'),
});
export type ListBackups = RequestOf<typeof listBackups>;

export const listGlobalTables = structure({
  ExclusiveStartGlobalTableName: tableName,
  Limit: integer({ min: 1 }),
  RegionName: text(),
});

export const listExports = structure({
  TableArn: resourceArn,
  MaxResults: integer({ min: 1, max: 25 }),
  NextToken: token,
});

export const listImports = structure({
  TableArn: resourceArn,
  PageSize: integer({ min: 1, max: 25 }),
  NextToken: token,
});

export const listContributorInsights = structure({
  TableName: tableName,
  NextToken: token,
  MaxResults: integer({ max: 100 }),
});
export type ListContributorInsights = RequestOf<typeof listContributorInsights>;
