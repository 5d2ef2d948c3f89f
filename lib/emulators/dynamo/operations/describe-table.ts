/** Builds the `TableDescription` that `DescribeTable` and other table operations return. */

import type { Counts } from '../tables/item-counts.ts';
import type { SecondaryIndex } from '../tables/secondary-index.ts';
import { streamsOf, type TableRecord } from '../tables/table-record.ts';
import { type Throughput, warmUnitsOf } from '../tables/throughput-settings.ts';
import { arnOf, keyArnOf, streamArnOf } from '../values/arns.ts';
import { type KeySchema, keyAttributes, partitionAttributes } from '../values/key-schema.ts';

export type TableStatus = 'CREATING' | 'ACTIVE' | 'UPDATING' | 'DELETING';

export function describeRecord(
  record: TableRecord,
  status: TableStatus,
  counts: Counts = new Map(),
): object {
  const { name, id, keys, billingMode, indexes, stream } = record;
  const latest = streamsOf(record)[0];
  const createdSeconds = record.createdMs / 1000;
  const isOnDemand = billingMode === 'PAY_PER_REQUEST';
  const billing = { BillingMode: billingMode, LastUpdateToPayPerRequestDateTime: createdSeconds };
  const types = new Map(
    [keys, ...indexes.map((index) => index.keys)]
      .flatMap(keyAttributes)
      .map((attribute) => [attribute.name, attribute.type]),
  );
  const local = indexes.filter(({ kind }) => kind === 'local');
  const global = indexes.filter(({ kind }) => kind === 'global');
  const describeIndex = (index: SecondaryIndex) => ({
    IndexName: index.name,
    KeySchema: describeKeys(index.keys),
    Projection: {
      ProjectionType: index.projection,
      ...(index.included.length === 0 ? {} : { NonKeyAttributes: index.included }),
    },
    IndexSizeBytes: counts.get(index.id)?.bytes ?? 0,
    ItemCount: counts.get(index.id)?.items ?? 0,
    IndexArn: `${arnOf(name)}/index/${index.name}`,
  });
  return {
    AttributeDefinitions: [...types]
      .map(([name, type]) => ({ AttributeName: name, AttributeType: type }))
      .sort((a, b) => (a.AttributeName < b.AttributeName ? -1 : 1)),
    TableName: name,
    KeySchema: describeKeys(keys),
    TableStatus: status,
    CreationDateTime: createdSeconds,
    ...describeThroughput(record, isOnDemand),
    TableSizeBytes: counts.get('')?.bytes ?? 0,
    ItemCount: counts.get('')?.items ?? 0,
    TableArn: arnOf(name),
    TableId: id,
    ...(isOnDemand ? { BillingModeSummary: billing } : {}),
    ...(local.length === 0 ? {} : { LocalSecondaryIndexes: local.map(describeIndex) }),
    ...(global.length === 0
      ? {}
      : {
          GlobalSecondaryIndexes: global.map((index) => ({
            ...describeIndex(index),
            IndexStatus: index.isFilling ? 'CREATING' : 'ACTIVE',
            ...(index.isFilling ? { Backfilling: true } : {}),
            ...describeThroughput(index, isOnDemand),
          })),
        }),
    ...(stream && {
      StreamSpecification: { StreamEnabled: true, StreamViewType: stream.view },
    }),
    ...(latest && {
      LatestStreamLabel: latest.label,
      LatestStreamArn: streamArnOf(name, latest.label),
    }),
    ...(record.encryptionKey && {
      SSEDescription: {
        Status: 'ENABLED',
        SSEType: 'KMS',
        KMSMasterKeyArn: keyArnOf(record.encryptionKey),
      },
    }),
    ...(record.tableClass && { TableClassSummary: { TableClass: record.tableClass } }),
    DeletionProtectionEnabled: record.isProtected,
  };
}

export function describeKeys(keys: KeySchema): object[] {
  const partitionCount = partitionAttributes(keys).length;
  return keyAttributes(keys).map(({ name }, index) => ({
    AttributeName: name,
    KeyType: index < partitionCount ? 'HASH' : 'RANGE',
  }));
}

function describeThroughput(throughput: Throughput, isOnDemand: boolean): object {
  const { readUnits, writeUnits, onDemand = {} } = throughput;
  const limits = Object.entries(onDemand).filter(([, limit]) => limit > 0);
  return {
    ProvisionedThroughput: {
      NumberOfDecreasesToday: 0,
      ReadCapacityUnits: readUnits,
      WriteCapacityUnits: writeUnits,
    },
    // Terraform waits until the warm throughput is ACTIVE.
    WarmThroughput: { ...warmUnitsOf(throughput, isOnDemand), Status: 'ACTIVE' },
    ...(isOnDemand && limits.length > 0 && { OnDemandThroughput: Object.fromEntries(limits) }),
  };
}
