/**
 * Applies an `UpdateTable` request to a table record. The change is validated against the whole
 * table. As in DynamoDB, a request that would change nothing is rejected.
 */

import { DynamoError, invalidParameter, validationError } from '../errors.ts';
import type { IndexUpdate, ThroughputRequest, UpdateTable } from '../requests/table-requests.ts';
import type { SecondaryIndex } from '../tables/secondary-index.ts';
import { endStream, type TableRecord } from '../tables/table-record.ts';
import { type Throughput, unitsOf } from '../tables/throughput-settings.ts';
import { isArn, keyArnOf } from '../values/arns.ts';
import {
  checkIndexes,
  definitionsFor,
  GLOBAL_COUNT_MAX,
  readDefinitions,
  readIndex,
} from './index-settings.ts';
import {
  checkNewIndex,
  checkOnDemand,
  checkThroughput,
  checkWarm,
  NO_LIMIT,
  readDescriptiveSettings,
  readStream,
  readUnits,
} from './table-settings.ts';

/**
 * Returns the updated table record.
 * @param lastNumber The sequence number of the stream's last change, in case the request disables
 * the stream.
 * @throws {DynamoError} ValidationException, ResourceNotFoundException, LimitExceededException
 */
export function applyTableUpdate(
  record: TableRecord,
  request: UpdateTable,
  lastNumber: number,
): TableRecord {
  const { ProvisionedThroughput: units, BillingMode: billingMode = record.billingMode } = request;
  const isBilled = billingMode !== record.billingMode || units !== undefined;
  if (isBilled && billingMode === record.billingMode && billingMode === 'PROVISIONED') {
    checkDifference('table', record, units!);
  }
  const indexes = changedIndexes({ ...record, billingMode }, request);
  if (billingMode === 'PROVISIONED' && record.billingMode !== billingMode) {
    const missing = indexes.find(({ kind, readUnits }) => kind === 'global' && readUnits === 0);
    if (missing !== undefined) {
      throw invalidParameter(`ProvisionedThroughput must be specified for index: ${missing.name}`);
    }
  }
  checkOnDemand(billingMode, request.OnDemandThroughput, null, NO_LIMIT);
  checkWarm(billingMode, request.WarmThroughput, null, record);
  const isOnDemand = billingMode === 'PAY_PER_REQUEST';
  return {
    ...record,
    billingMode,
    indexes: isOnDemand ? indexes.map((one) => ({ ...one, readUnits: 0, writeUnits: 0 })) : indexes,
    ...(isBilled ? readUnits(billingMode, units) : {}),
    isProtected: request.DeletionProtectionEnabled ?? record.isProtected,
    ...changedStreams(record, request, lastNumber),
    ...changedDescriptiveSettings(record, request),
  };
}

function changedDescriptiveSettings(
  record: TableRecord,
  request: UpdateTable,
): Partial<TableRecord> {
  const next = readDescriptiveSettings(request);
  if (next.encryptionKey === null && !record.encryptionKey) {
    throw invalidParameter('Table is already encrypted by default');
  }
  const { encryptionKey: key } = next;
  // DynamoDB rejects an unchanged KMS key only if the request gives its ARN, because an alias may
  // point to a different key by now.
  if (key && isArn(key) && record.encryptionKey && keyArnOf(record.encryptionKey) === key) {
    throw invalidParameter(
      'Table is already encrypted with given KMSMasterKeyId. Use KMSMasterKeyId parameter if you want to change Master Key',
    );
  }
  return { ...next, ...mergedLimits(record, request) };
}

/**
 * Merges a request's on-demand and warm throughput limits into the current ones. Omitted limits are
 * unchanged.
 */
function mergedLimits(
  { onDemand, warm }: Throughput,
  {
    OnDemandThroughput,
    WarmThroughput,
  }: Pick<UpdateTable, 'OnDemandThroughput' | 'WarmThroughput'>,
): Partial<Throughput> {
  return {
    ...(OnDemandThroughput && { onDemand: { ...onDemand, ...OnDemandThroughput } }),
    ...(WarmThroughput && { warm: { ...warm, ...WarmThroughput } }),
  };
}

/**
 * Rejects a provisioned throughput that equals the current one.
 * @param what `table`, or `index` followed by the index name.
 */
function checkDifference(
  what: string,
  { readUnits, writeUnits }: Throughput,
  next: ThroughputRequest,
) {
  const { ReadCapacityUnits: read, WriteCapacityUnits: write } = next;
  if (read !== readUnits || write !== writeUnits) return;
  const [kind] = what.split(' ');
  throw validationError(
    `The provisioned throughput for the ${what} will not change. The requested value equals the current value. Current ReadCapacityUnits provisioned for the ${kind}: ${readUnits}. Requested ReadCapacityUnits: ${read}. Current WriteCapacityUnits provisioned for the ${kind}: ${writeUnits}. Requested WriteCapacityUnits: ${write}. Refer to the Amazon DynamoDB Developer Guide for current limits and how to request higher limits.`,
  );
}

function changedStreams(
  record: TableRecord,
  { StreamSpecification: given }: UpdateTable,
  lastNumber: number,
): Partial<TableRecord> {
  if (given === undefined) return {};
  const { stream } = record;
  const next = readStream(given, {
    noView: 'If stream is being enabled then UpdateViewType is required',
    needlessView: 'If stream is being disabled, then UpdateViewType must not be specified',
  });
  if ((next === null) === (stream === null)) {
    const problem =
      next === null ? 'Table has no stream to disable' : 'Table already has an enabled stream';
    throw validationError(`${problem}: TableName: ${record.name}`);
  }
  return next === null ? endStream(record, lastNumber) : { stream: next };
}

function changedIndexes(record: TableRecord, request: UpdateTable): readonly SecondaryIndex[] {
  const { GlobalSecondaryIndexUpdates: updates = [] } = request;
  const isCreating = updates.some(({ Create }) => Create !== undefined);
  const fillingCount = isCreating ? record.indexes.filter(({ isFilling }) => isFilling).length : 0;
  if (updates.filter(({ Update }) => Update === undefined).length + fillingCount > 1) {
    throw new DynamoError(
      'LimitExceededException',
      'Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table',
    );
  }
  return updates.reduce<readonly SecondaryIndex[]>((indexes, { Create, Delete, Update }) => {
    if (Create !== undefined) return withIndex({ ...record, indexes }, request, Create);
    const { IndexName: name } = (Delete ?? Update)!;
    const found = indexes.find((index) => index.name === name);
    if (found === undefined) {
      const problem = `Requested resource not found: Index ${name} for table ${record.name}`;
      throw new DynamoError('ResourceNotFoundException', problem);
    }
    if (found.kind === 'local') {
      const action = Delete === undefined ? 'update' : 'delete';
      throw validationError(
        `Cannot ${action} an index that is not a GlobalSecondaryIndex: ${name}`,
      );
    }
    if (Update === undefined) return indexes.filter((index) => index !== found);
    const next = changedIndex(record, found, Update);
    return indexes.map((index) => (index === found ? next : index));
  }, record.indexes);
}

function withIndex(
  { keys, indexes, billingMode }: TableRecord,
  { AttributeDefinitions: given }: UpdateTable,
  create: NonNullable<IndexUpdate['Create']>,
): readonly SecondaryIndex[] {
  const { IndexName: name, ProvisionedThroughput: units } = create;
  if (indexes.some((index) => index.name === name)) {
    throw validationError('Attempting to create an index which already exists');
  }
  if (given === undefined) {
    throw invalidParameter(`AttributeDefinitions is not specified for index: ${name}`);
  }
  if ((billingMode === 'PROVISIONED') !== (units !== undefined)) {
    throw invalidParameter(
      units === undefined
        ? `Both ReadCapacityUnits and WriteCapacityUnits must be specified for index: ${name}`
        : `Neither ReadCapacityUnits nor WriteCapacityUnits can be specified for index: ${name} when BillingMode is PAY_PER_REQUEST`,
    );
  }
  checkNewIndex(billingMode, create);
  if (indexes.filter(({ kind }) => kind === 'global').length >= GLOBAL_COUNT_MAX) {
    throw new DynamoError(
      'LimitExceededException',
      `Subscriber limit exceeded: Number of global secondary indexes exceeds per-table limit of ${GLOBAL_COUNT_MAX}`,
    );
  }
  const schemas = [keys, ...indexes.map((index) => index.keys)];
  const definitions = definitionsFor(create, schemas, readDefinitions(given));
  const next = [
    ...indexes,
    readIndex(create, definitions, { kind: 'global', isFilling: true } as const),
  ];
  checkIndexes(keys, next);
  return next;
}

function changedIndex(
  { billingMode }: TableRecord,
  index: SecondaryIndex,
  update: NonNullable<IndexUpdate['Update']>,
): SecondaryIndex {
  const { name } = index;
  const { ProvisionedThroughput: units, OnDemandThroughput, WarmThroughput } = update;
  if (units !== undefined) {
    if (billingMode === 'PAY_PER_REQUEST') {
      throw invalidParameter(
        `The only Updates for index: ${name} when TableThroughputMode is PAY_PER_REQUEST can be to OnDemandThroughput, WarmThroughput`,
      );
    }
    checkThroughput(units);
    checkDifference(`index ${name}`, index, units);
  } else if (OnDemandThroughput === undefined && WarmThroughput === undefined) {
    throw invalidParameter(
      `Both ReadCapacityUnits and WriteCapacityUnits must be specified for index: ${name}`,
    );
  }
  checkOnDemand(billingMode, OnDemandThroughput, name, NO_LIMIT);
  checkWarm(billingMode, WarmThroughput, name, index);
  return {
    ...index,
    ...(units && unitsOf(units)),
    ...mergedLimits(index, update),
  };
}
