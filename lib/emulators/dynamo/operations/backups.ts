/**
 * DynamoDB's on-demand backups, and restores from a backup or from a table's current state. A
 * backup consists of a record and a map with copies of the items.
 *
 * Invariants:
 * 1. A backup becomes AVAILABLE only when it has all items. If the process exits earlier, the
 *    backup stays CREATING until it is deleted.
 * 2. A backup outlives its table.
 * 3. When a restore succeeds, the new table has all items. When it fails, the table is deleted, at
 *    the latest once the nodes are back up.
 */

import { randomBytes, randomUUID } from 'node:crypto';
import { hostTime } from '../../../../workers/system/host-time.ts';
import type { ClusterMap, MapKey } from '../../../index.ts';
import { resuming } from '../../../maps/api/internal.ts';
import { runPeriodically, tryOnce } from '../../background.ts';
import { DynamoError, invalidParameter } from '../errors.ts';
import type {
  CreateBackup,
  ListBackups,
  NamedBackup,
  RestoreTableFromBackup,
  RestoreTableToPointInTime,
} from '../requests/tool-requests.ts';
import type { Catalog } from '../tables/catalog.ts';
import { itemCodec } from '../tables/item-codec.ts';
import { ANY_BYTES, itemKeyOf } from '../tables/key-layout.ts';
import type { SecondaryIndex } from '../tables/secondary-index.ts';
import { mapName, type Table } from '../tables/table.ts';
import type { TableRecord, TableSettings } from '../tables/table-record.ts';
import { arnOf, tableNameOf } from '../values/arns.ts';
import type { Item } from '../values/attribute-value.ts';
import { itemSize } from '../values/item-size.ts';
import { keyOfItem } from '../values/key-schema.ts';
import { describeRecord } from './describe-table.ts';
import { readDescriptiveSettings, readUnits } from './table-settings.ts';
import { findTable } from './tables.ts';

const RETRY_MS = 200;

interface Backup {
  /** The backup's ID. It starts with the creation time, so backups are listed chronologically. */
  readonly id: string;
  readonly name: string;
  readonly status: 'CREATING' | 'AVAILABLE' | 'DELETED';
  readonly createdMs: number;
  readonly table: TableRecord;
  readonly itemCount: number;
  readonly bytes: number;
}

/**
 * The group (the first part of the map key) of all backup records. A group is stored together, so
 * listing the backups involves few nodes.
 */
const ALL = 'all';
/** The number of digits before the dash in DynamoDB's backup IDs. */
const TIME_DIGITS = 14;
const LIST_COUNT_MAX = 100;
/** The number of items that are copied concurrently. */
const COPY_CONCURRENCY = 64;

function recordsOf({ cluster }: Catalog): ClusterMap<Backup> {
  return resuming(cluster.map('dynamodb backups'));
}

function itemsOf({ cluster }: Catalog, { id }: Pick<Backup, 'id'>): ClusterMap<Item, MapKey> {
  return resuming(cluster.map(mapName(id, ''), { ...ANY_BYTES, codec: itemCodec }));
}

function backupArnOf({ table, id }: Backup): string {
  return `${arnOf(table.name)}/backup/${id}`;
}

/** Writes items in concurrent batches. No write is in flight when the promise settles. */
export async function copyItems(
  items: AsyncIterable<Item>,
  write: (item: Item) => Promise<unknown>,
): Promise<void> {
  let next: Item[] = [];
  const flush = async () => {
    const written = await Promise.allSettled(next.map(write));
    next = [];
    const failed = written.find((result) => result.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  };
  for await (const item of items) {
    if (next.push(item) === COPY_CONCURRENCY) await flush();
  }
  await flush();
}

/**
 * Looks up a table for a backup operation. These operations have their own error type for a missing
 * table.
 * @throws {DynamoError} TableNotFoundException
 */
export async function findBackedUp(catalog: Catalog, name: string): Promise<Table> {
  const table = await catalog.find(name);
  if (table !== undefined) return table;
  throw new DynamoError('TableNotFoundException', `Table not found: ${name}`);
}

/** @throws {DynamoError} TableNotFoundException */
export async function createBackup(
  catalog: Catalog,
  { TableName, BackupName: name }: CreateBackup,
): Promise<object> {
  const source = await findBackedUp(catalog, TableName);
  const createdMs = hostTime.wallMs;
  const id = `${String(createdMs).padStart(TIME_DIGITS, '0')}-${randomBytes(4).toString('hex')}`;
  const table = source.record;
  const begun: Backup = {
    ...{ id, name, status: 'CREATING', createdMs, table },
    ...{ itemCount: 0, bytes: 0 },
  };
  const records = recordsOf(catalog);
  const copies = itemsOf(catalog, begun);
  catalog.mayHaveBackups = true;
  await records.set([ALL, id], begun);
  let [itemCount, bytes] = [0, 0];
  try {
    await copyItems(source.items.all(), async (item) => {
      itemCount++;
      bytes += itemSize(item);
      await copies.set(itemKeyOf(keyOfItem(table.keys, item)), item);
    });
    await records.update([ALL, id], (present) => {
      // The backup was deleted concurrently, so it may be incomplete.
      if (present?.status !== 'CREATING') throw notFound(backupArnOf(begun));
      return { ...begun, status: 'AVAILABLE', itemCount, bytes };
    });
  } catch (error) {
    await tryOnce(() => remove(catalog, begun));
    throw error;
  }
  // The response says CREATING, so applications must wait for the backup as they do with DynamoDB.
  return { BackupDetails: describeDetails({ ...begun, bytes }) };
}

/** @throws {DynamoError} BackupNotFoundException */
async function findBackup(catalog: Catalog, arn: string): Promise<Backup> {
  const [, id] = arn.split('/backup/');
  const backup = id === undefined ? undefined : await recordsOf(catalog).get([ALL, id]);
  if (backup !== undefined && backup.status !== 'DELETED') return backup;
  throw notFound(arn);
}

function notFound(arn: string): DynamoError {
  return new DynamoError('BackupNotFoundException', `Backup not found: ${arn}`);
}

export async function describeBackup(
  catalog: Catalog,
  { BackupArn: arn }: NamedBackup,
): Promise<object> {
  return { BackupDescription: describe(await findBackup(catalog, arn)) };
}

export async function deleteBackup(
  catalog: Catalog,
  { BackupArn: arn }: NamedBackup,
): Promise<object> {
  const backup = await findBackup(catalog, arn);
  await remove(catalog, backup);
  return { BackupDescription: describe({ ...backup, status: 'DELETED' }) };
}

async function remove(catalog: Catalog, backup: Backup): Promise<void> {
  const records = recordsOf(catalog);
  // The backup is marked as deleted first, so that a partly removed backup cannot be restored.
  await records.set([ALL, backup.id], { ...backup, status: 'DELETED' });
  await itemsOf(catalog, backup).clear();
  await records.delete([ALL, backup.id]);
}

/** Deletes all backups, including those whose deletion was interrupted. */
export async function clearBackups(catalog: Catalog): Promise<void> {
  if (!catalog.mayHaveBackups) return;
  catalog.mayHaveBackups = false;
  try {
    for await (const backup of recordsOf(catalog).values({ group: ALL })) {
      await remove(catalog, backup);
    }
  } catch (error) {
    catalog.mayHaveBackups = true;
    throw error;
  }
}

export async function listBackups(
  catalog: Catalog,
  {
    TableName,
    Limit: limit = LIST_COUNT_MAX,
    TimeRangeLowerBound: from = 0,
    TimeRangeUpperBound: to = Number.POSITIVE_INFINITY,
    ExclusiveStartBackupArn: after,
    BackupType: type = 'USER',
  }: ListBackups,
): Promise<object> {
  const table = TableName === undefined ? null : tableNameOf(TableName);
  const found: Backup[] = [];
  // Ringlet has only backups of type USER.
  const isListed = type === 'USER' || type === 'ALL';
  const gt = after?.split('/backup/')[1];
  if (isListed) {
    for await (const backup of recordsOf(catalog).values({ group: ALL, gt })) {
      const { createdMs, status } = backup;
      const isMeant = table === null || backup.table.name === table;
      if (!isMeant || status === 'DELETED') continue;
      if (createdMs < from * 1000 || createdMs >= to * 1000) continue;
      found.push(backup);
      if (found.length > limit) break;
    }
  }
  const page = found.slice(0, limit);
  return {
    BackupSummaries: page.map((backup) => ({
      TableName: backup.table.name,
      TableId: backup.table.id,
      TableArn: arnOf(backup.table.name),
      ...describeDetails(backup),
    })),
    ...(found.length > limit && { LastEvaluatedBackupArn: backupArnOf(page.at(-1)!) }),
  };
}

function describeDetails(backup: Backup): object {
  return {
    BackupArn: backupArnOf(backup),
    BackupName: backup.name,
    BackupSizeBytes: backup.bytes,
    BackupStatus: backup.status,
    BackupType: 'USER',
    BackupCreationDateTime: backup.createdMs / 1000,
  };
}

function describe(backup: Backup): object {
  const { table, bytes, itemCount } = backup;
  const described = describeRecord(table, 'ACTIVE') as Readonly<Record<string, unknown>>;
  const pick = (...names: readonly string[]) =>
    Object.fromEntries(
      names.filter((name) => name in described).map((name) => [name, described[name]]),
    );
  const { expiryAttribute: AttributeName } = table;
  return {
    BackupDetails: describeDetails(backup),
    SourceTableDetails: {
      ...pick('TableName', 'TableId', 'TableArn', 'KeySchema', 'ProvisionedThroughput'),
      TableCreationDateTime: described.CreationDateTime,
      BillingMode: table.billingMode,
      TableSizeBytes: bytes,
      ItemCount: itemCount,
    },
    SourceTableFeatureDetails: {
      ...pick('LocalSecondaryIndexes', 'GlobalSecondaryIndexes', 'SSEDescription'),
      ...(table.stream && { StreamDescription: described.StreamSpecification }),
      ...(AttributeName !== null && {
        TimeToLiveDescription: { TimeToLiveStatus: 'ENABLED', AttributeName },
      }),
    },
  };
}

type RestoreRequest = Omit<RestoreTableFromBackup, 'BackupArn'>;

/** @throws {DynamoError} BackupNotFoundException, TableAlreadyExistsException, ValidationException */
export async function restoreFromBackup(
  catalog: Catalog,
  request: RestoreTableFromBackup,
): Promise<object> {
  const { BackupArn: arn } = request;
  const backup = await findBackup(catalog, arn);
  if (backup.status !== 'AVAILABLE') {
    throw new DynamoError('BackupNotFoundException', `Backup is not complete: ${arn}`);
  }
  const items = itemsOf(catalog, backup).values();
  return restore(catalog, backup.table, items, request, { SourceBackupArn: arn });
}

/**
 * Restores a table's current state. Earlier states are not kept, so only `UseLatestRestorableTime`
 * is supported.
 */
export async function restoreToPointInTime(
  catalog: Catalog,
  request: RestoreTableToPointInTime,
): Promise<object> {
  const name = request.SourceTableName ?? request.SourceTableArn;
  if (name === undefined) {
    throw invalidParameter('One of SourceTableName or SourceTableArn must be provided');
  }
  const { record: table, items } = await findTable(catalog, name);
  if ((table.recoveryDays ?? null) === null) {
    const problem = `Point in time recovery is not enabled for table '${table.name}'`;
    throw new DynamoError('PointInTimeRecoveryUnavailableException', problem);
  }
  if (request.UseLatestRestorableTime !== true) {
    const problem =
      'Ringlet cannot restore a table to a past point in time. Set UseLatestRestorableTime to restore its latest state.';
    throw new DynamoError('InvalidRestoreTimeException', problem);
  }
  return restore(catalog, table, items.all(), request);
}

async function restore(
  catalog: Catalog,
  table: TableRecord,
  items: AsyncIterable<Item>,
  request: RestoreRequest,
  origin: object = {},
): Promise<object> {
  const { TargetTableName: name } = request;
  if ((await catalog.find(name)) !== undefined) {
    throw new DynamoError('TableAlreadyExistsException', `Table already exists: ${name}`);
  }
  const settings = settingsOf(table, request);
  const id = randomUUID();
  let record: TableRecord;
  try {
    record = await catalog.create(name, settings, id);
    const target = await findTable(catalog, name);
    await copyItems(items, (item) => target.items.put(keyOfItem(record.keys, item), item));
  } catch (error) {
    // The incomplete table is deleted, so that the client can retry the restore.
    await abandon(catalog, { id, name });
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

/**
 * Deletes a table if it exists. If that fails because nodes are still down, it retries in the
 * background.
 */
async function abandon(catalog: Catalog, table: Pick<TableRecord, 'id' | 'name'>): Promise<void> {
  const dropped = new AbortController();
  const drop = async () => {
    await catalog.drop(table);
    dropped.abort();
  };
  await tryOnce(drop);
  void runPeriodically('Deleting a partly restored table', drop, RETRY_MS, 0, dropped.signal);
}

/**
 * Returns the settings of a restored table. As in DynamoDB, the stream, TTL, tags, policies and
 * deletion protection are not restored.
 */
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
    ...readDescriptiveSettings({
      ...(request.SSESpecificationOverride && {
        SSESpecification: request.SSESpecificationOverride,
      }),
      ...(request.OnDemandThroughputOverride && {
        OnDemandThroughput: request.OnDemandThroughputOverride,
      }),
    }),
  };
}
