/**
 * Makes new tables of backups, or of a table as it is now.
 *
 * Invariant: when a request is answered, its table has all items. If it fails, there is no table, or none
 * once the nodes are back.
 */

import { randomUUID } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import { attempt, repeat } from '../../background.ts';
import { DynamoError, invalidParameter } from '../errors.ts';
import type {
  RestoreTableFromBackup,
  RestoreTableToPointInTime,
} from '../requests/tool-requests.ts';
import { arnOf } from '../tables/arns.ts';
import type { Catalogue } from '../tables/catalogue.ts';
import { keyOfItem } from '../tables/key-schema.ts';
import type { SecondaryIndex } from '../tables/secondary-index.ts';
import type { TableRecord, TableSettings } from '../tables/table-record.ts';
import type { Item } from '../values/attribute-value.ts';
import { copyItems, openBackup } from './backups.ts';
import { describeRecord } from './describe-table.ts';
import { readShown, readUnits } from './table-settings.ts';
import { findTable } from './tables.ts';

const RETRY_MS = 200;

interface Source {
  readonly table: TableRecord;
  readonly items: AsyncIterable<Item>;
}

type RestoreRequest = Omit<RestoreTableFromBackup, 'BackupArn'>;

/** @throws {DynamoError} BackupNotFoundException, TableAlreadyExistsException, ValidationException */
export async function restoreFromBackup(
  catalogue: Catalogue,
  request: RestoreTableFromBackup,
): Promise<object> {
  const { BackupArn: SourceBackupArn } = request;
  return restore(catalogue, await openBackup(catalogue, SourceBackupArn), request, {
    SourceBackupArn,
  });
}

/** Earlier states are not kept, so the only time is the latest. */
export async function restoreToPointInTime(
  catalogue: Catalogue,
  request: RestoreTableToPointInTime,
): Promise<object> {
  const name = request.SourceTableName ?? request.SourceTableArn;
  if (name === undefined) {
    throw invalidParameter('One of SourceTableName or SourceTableArn must be provided');
  }
  const { record: table, items } = await findTable(catalogue, name);
  if ((table.recoveryDays ?? null) === null) {
    const problem = `Point in time recovery is not enabled for table '${table.name}'`;
    throw new DynamoError('PointInTimeRecoveryUnavailableException', problem);
  }
  if (request.UseLatestRestorableTime !== true) {
    const problem = 'Ringlet keeps no earlier states of tables: set UseLatestRestorableTime';
    throw new DynamoError('InvalidRestoreTimeException', problem);
  }
  return restore(catalogue, { table, items: items.all() }, request);
}

async function restore(
  catalogue: Catalogue,
  { table, items }: Source,
  request: RestoreRequest,
  origin: object = {},
): Promise<object> {
  const { TargetTableName: name } = request;
  if ((await catalogue.find(name)) !== undefined) {
    throw new DynamoError('TableAlreadyExistsException', `Table already exists: ${name}`);
  }
  const settings = settingsOf(table, request);
  const id = randomUUID();
  let record: TableRecord;
  try {
    record = await catalogue.create(name, settings, id);
    const target = await findTable(catalogue, name);
    await copyItems(items, (item) => target.items.put(keyOfItem(record.keys, item), item));
  } catch (error) {
    // A client sends the request again, and finds no half of a table.
    await abandon(catalogue, { id, name });
    throw error;
  }
  return {
    TableDescription: {
      ...describeRecord(record, 'CREATING'),
      RestoreSummary: {
        ...origin,
        SourceTableArn: arnOf(table.name),
        RestoreDateTime: hostTime.wallMs / 1000,
        RestoreInProgress: true,
      },
    },
  };
}

/** Deletes a table if it is there. The nodes are often still away, and then it tries again in the background. */
async function abandon(
  catalogue: Catalogue,
  table: Pick<TableRecord, 'id' | 'name'>,
): Promise<void> {
  const dropped = new AbortController();
  const drop = async () => {
    await catalogue.drop(table);
    dropped.abort();
  };
  await attempt(drop);
  void repeat(drop, RETRY_MS, 0, dropped.signal);
}

/** The settings of a restored table. Like the service, this leaves out stream, time to live, tags, policies and protection. */
function settingsOf(table: TableRecord, request: RestoreRequest): TableSettings {
  const { BillingModeOverride: billingMode = table.billingMode } = request;
  const isSame = billingMode === table.billingMode;
  const { ProvisionedThroughputOverride: units } = request;
  const own = { readUnits: table.readUnits, writeUnits: table.writeUnits };
  const global = new Map(request.GlobalSecondaryIndexOverride?.map((one) => [one.IndexName, one]));
  const local = new Set(request.LocalSecondaryIndexOverride?.map((one) => one.IndexName));
  const isKept = ({ kind, name }: SecondaryIndex) =>
    kind === 'global'
      ? request.GlobalSecondaryIndexOverride === undefined || global.has(name)
      : request.LocalSecondaryIndexOverride === undefined || local.has(name);
  const restoredIndex = (index: SecondaryIndex): SecondaryIndex => {
    const given = global.get(index.name)?.ProvisionedThroughput;
    const isOwn = isSame && given === undefined;
    const isUnlimited = isOwn || index.kind === 'local';
    return { ...index, isFilling: false, ...(!isUnlimited && readUnits(billingMode, given)) };
  };
  return {
    keys: table.keys,
    billingMode,
    ...(isSame && units === undefined ? own : readUnits(billingMode, units)),
    indexes: table.indexes.filter(isKept).map(restoredIndex),
    isProtected: false,
    stream: null,
    expiryAttribute: null,
    tags: {},
    ...(table.tableClass && { tableClass: table.tableClass }),
    ...(table.encryptionKey && { encryptionKey: table.encryptionKey }),
    ...readShown({
      ...(request.SSESpecificationOverride && {
        SSESpecification: request.SSESpecificationOverride,
      }),
      ...(request.OnDemandThroughputOverride && {
        OnDemandThroughput: request.OnDemandThroughputOverride,
      }),
    }),
  };
}
