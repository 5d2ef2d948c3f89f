/**
 * Parses and validates the settings of `CreateTable`, including the throughput of tables and
 * indexes. `UpdateTable` shares these checks.
 */

import { dateAt, hostTime } from '../../../../workers/system/host-time.ts';
import { invalidParameter, validationError } from '../errors.ts';
import type {
  CreateTable,
  EncryptionRequest,
  IndexRequest,
  OnDemandRequest,
  StreamRequest,
  ThroughputRequest,
} from '../requests/table-requests.ts';
import type { TableSettings } from '../tables/table-record.ts';
import { withTags } from '../tables/tags.ts';
import {
  type Throughput,
  unitsOf,
  type WarmUnits,
  warmUnitsOf,
} from '../tables/throughput-settings.ts';
import { arnOf } from '../values/arns.ts';
import {
  checkAllUsed,
  checkIndexes,
  readDefinitions,
  readIndex,
  readKeys,
} from './index-settings.ts';
import { newPolicy } from './resources.ts';

/** The maximum number of capacity units, which is above the quota of any AWS account. */
const UNITS_MAX = 2 ** 31 - 1;

/** The value that removes an on-demand throughput limit in `UpdateTable`. */
export const NO_LIMIT = -1;

const INITIAL =
  'initial throughput for OnDemand. See: https://docs.aws.amazon.com/amazondynamodb/latest/developerguide/on-demand-capacity-mode.html#on-demand-capacity-mode-initial';

type BillingMode = TableSettings['billingMode'];

/**
 * Returns the settings of a new table. The checks run in DynamoDB's order, so the same error is
 * reported first.
 * @throws {DynamoError} ValidationException
 */
export function readSettings(request: CreateTable): TableSettings {
  const { BillingMode: billingMode = 'PROVISIONED' } = request;
  const units = readUnits(billingMode, request.ProvisionedThroughput);
  const definitions = readDefinitions(request.AttributeDefinitions);
  if (request.KeySchema.length > definitions.size) {
    throw validationError('Invalid KeySchema: Some index key attribute have no definition');
  }
  const keys = readKeys(request.KeySchema, definitions);
  for (const name of ['LocalSecondaryIndexes', 'GlobalSecondaryIndexes'] as const) {
    if (request[name]?.length === 0) throw invalidParameter(`List of ${name} is empty`);
  }
  const isLocal = { kind: 'local', isFilling: false } as const;
  const isGlobal = { kind: 'global', isFilling: false } as const;
  const local = request.LocalSecondaryIndexes ?? [];
  const global = request.GlobalSecondaryIndexes ?? [];
  checkAllUsed([request, ...local, ...global], definitions);
  const indexes = [
    ...local.map((one) => readIndex(one, definitions, isLocal)),
    ...global.map((one) => readIndex(one, definitions, isGlobal)),
  ];
  checkIndexes(keys, indexes);
  for (const index of global) {
    checkNewIndex(billingMode, index);
    const { IndexName: name, ProvisionedThroughput: units } = index;
    if ((billingMode === 'PROVISIONED') === (units !== undefined)) continue;
    throw invalidParameter(
      units === undefined
        ? `ProvisionedThroughput is not specified for index: ${name}`
        : `ProvisionedThroughput should not be specified for index: ${name} when BillingMode is PAY_PER_REQUEST`,
    );
  }
  checkOnDemand(billingMode, request.OnDemandThroughput, null);
  checkWarm(billingMode, request.WarmThroughput, null, { ...units, isNew: true });
  return {
    keys,
    billingMode,
    indexes,
    ...units,
    isProtected: request.DeletionProtectionEnabled ?? false,
    stream: readStream(request.StreamSpecification, {
      noView: 'Table is being created with a stream enabled, UpdateViewType is required',
      needlessView:
        'Table is being created with a stream disabled, UpdateViewType should not be specified',
    }),
    expiryAttribute: null,
    tags: withTags({}, request.Tags ?? []),
    ...(request.ResourcePolicy && {
      policies: { [arnOf(request.TableName)]: newPolicy(request.ResourcePolicy) },
    }),
    ...readDescriptiveSettings(request),
  };
}

type DescriptiveSettings = Pick<
  CreateTable,
  'TableClass' | 'SSESpecification' | 'OnDemandThroughput' | 'WarmThroughput'
>;

/**
 * Parses the settings that Ringlet mainly stores for `DescribeTable`, because deployment tools
 * compare them with their configuration.
 */
export function readDescriptiveSettings(request: DescriptiveSettings): Partial<TableSettings> {
  const { TableClass, SSESpecification, OnDemandThroughput, WarmThroughput } = request;
  return {
    ...(TableClass && { tableClass: TableClass }),
    ...(SSESpecification && { encryptionKey: readEncryption(SSESpecification) }),
    ...(OnDemandThroughput && { onDemand: OnDemandThroughput }),
    ...(WarmThroughput && { warm: WarmThroughput }),
  };
}

const OWN_KEY = 'alias/aws/dynamodb';

/** Returns the KMS key that the request selects, or `null` for DynamoDB's default encryption. */
function readEncryption(given: EncryptionRequest): string | null {
  const { Enabled: isEnabled = false, SSEType: type, KMSMasterKeyId: key } = given;
  if (!isEnabled && (type ?? key) !== undefined) {
    const parameter = type === undefined ? 'KMSMasterKeyId' : 'SSEType';
    throw invalidParameter(`${parameter} can not be specified if Enabled is false`);
  }
  if (type === 'AES256') throw invalidParameter('SSEType AES256 is not supported');
  if (key !== undefined && type === undefined) {
    throw invalidParameter('SSEType KMS is required if KMSMasterKeyId is specified');
  }
  return isEnabled ? (key ?? OWN_KEY) : null;
}

/** @throws {DynamoError} ValidationException */
export function readUnits(billingMode: BillingMode, units: ThroughputRequest | undefined) {
  if (billingMode === 'PAY_PER_REQUEST' && units !== undefined) {
    throw invalidParameter(
      'Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST',
    );
  }
  if (billingMode === 'PROVISIONED' && units === undefined) {
    throw invalidParameter(
      'ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED',
    );
  }
  checkThroughput(units);
  return unitsOf(units);
}

/**
 * The error messages for an enabled stream without a view type, and for a disabled stream with one.
 */
interface StreamProblems {
  readonly noView: string;
  readonly needlessView: string;
}

/** @throws {DynamoError} ValidationException */
export function readStream(
  given: StreamRequest | undefined,
  { noView, needlessView }: StreamProblems,
): TableSettings['stream'] {
  if (given === undefined) return null;
  const { StreamEnabled: isEnabled, StreamViewType: view } = given;
  if (isEnabled !== (view !== undefined)) throw invalidParameter(isEnabled ? noView : needlessView);
  return view === undefined
    ? null
    : { view, label: dateAt(hostTime.wallMs).toISOString().slice(0, -1) };
}

/** @throws {DynamoError} ValidationException */
export function checkThroughput(units: ThroughputRequest | undefined): void {
  for (const [name, value] of Object.entries(units ?? {})) {
    if (value > UNITS_MAX)
      throw validationError(`Given value ${value} for ${name} is out of bounds`);
  }
}

/**
 * Validates on-demand throughput limits.
 * @param index The index name, or `null` for the table.
 * @param others Special values that are allowed in addition to positive limits.
 * @throws {DynamoError} ValidationException
 */
export function checkOnDemand(
  billingMode: BillingMode,
  given: OnDemandRequest | undefined,
  index: string | null,
  ...others: readonly number[]
): void {
  for (const [name, limit] of Object.entries(given ?? {})) {
    if (billingMode === 'PROVISIONED') {
      throw invalidParameter(
        `${name} for OnDemandThroughput cannot be specified when table BillingMode is PROVISIONED`,
      );
    }
    if (limit >= 1 || others.includes(limit)) continue;
    const what = index === null ? 'table' : `index : ${index}`;
    throw invalidParameter(
      `Requested ${name} for OnDemandThroughput for ${what} is outside of valid range`,
    );
  }
}

const warmNames = [
  ['ReadUnitsPerSecond', 'ReadCapacityUnits'],
  ['WriteUnitsPerSecond', 'WriteCapacityUnits'],
] as const;

/**
 * Validates warm throughput, which can only increase.
 * @param index The index name, or `null` for the table.
 * @param present The current throughput of the table or index.
 * @throws {DynamoError} ValidationException
 */
export function checkWarm(
  billingMode: BillingMode,
  given: WarmUnits | undefined,
  index: string | null,
  present: Throughput & { readonly isNew?: boolean },
): void {
  if (given === undefined) return;
  const isOnDemand = billingMode === 'PAY_PER_REQUEST';
  const least = warmUnitsOf(present, isOnDemand);
  for (const [name, unitsName] of warmNames) {
    if ((given[name] ?? least[name]) >= least[name]) continue;
    const ofNew = isOnDemand ? INITIAL : `${unitsName} of ProvisionedThroughput`;
    const lower = present.isNew
      ? ofNew
      : 'current WarmThroughput, decreasing WarmThroughput is not supported';
    const what = index === null ? 'table' : `index ${index}`;
    throw invalidParameter(
      `Requested ${name} for WarmThroughput for ${what} is lower than ${lower}`,
    );
  }
}

/**
 * Validates the throughput of a new index.
 * @throws {DynamoError} ValidationException
 */
export function checkNewIndex(billingMode: BillingMode, request: IndexRequest): void {
  const { IndexName: name, ProvisionedThroughput: units } = request;
  checkThroughput(units);
  checkOnDemand(billingMode, request.OnDemandThroughput, name);
  checkWarm(billingMode, request.WarmThroughput, name, { ...unitsOf(units), isNew: true });
}
