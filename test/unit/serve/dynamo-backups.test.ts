/** Tests DynamoDB backups and restores, and the settings that are stored for deployment tools. */
import test from 'ava';
import { copyItems } from '../../../lib/emulators/dynamo/operations/backups.ts';
import {
  type Call,
  openSimulatedService,
  tableRequest,
} from '../../helpers/serve/simulated-service.ts';

const keySchema = [
  { AttributeName: 'team', KeyType: 'HASH' },
  { AttributeName: 'at', KeyType: 'RANGE' },
];
const index = (IndexName: string) => ({
  IndexName,
  KeySchema: keySchema,
  Projection: { ProjectionType: 'ALL' },
});

/** Creates a table with more items than a backup copies concurrently. */
async function fillTable(call: Call) {
  const request = tableRequest('users', {
    GlobalSecondaryIndexes: [index('byTeam'), index('other')],
    StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
    DeletionProtectionEnabled: false,
  });
  request.AttributeDefinitions.push({ AttributeName: 'team', AttributeType: 'S' });
  await call('CreateTable', request);
  const items = Array.from({ length: 150 }, (_, at) => ({
    id: { S: `user ${at % 7}` },
    at: { N: `${at}` },
    team: { S: `team ${at % 2}` },
  }));
  for (const Item of items) await call('PutItem', { TableName: 'users', Item });
}

async function countOf(call: Call, TableName: string, IndexName?: string): Promise<unknown> {
  if (IndexName === undefined) {
    return (await call('Scan', { TableName, Select: 'COUNT', ConsistentRead: true })).Count;
  }
  const query = {
    ...{ TableName, IndexName, Select: 'COUNT', KeyConditionExpression: 'team = :team' },
    ExpressionAttributeValues: { ':team': { S: 'team 1' } },
  };
  return (await call('Query', query)).Count;
}

interface Details {
  readonly BackupArn: string;
  readonly BackupStatus: string;
}

test('DynamoDB: a backup survives the deletion of its table, and can be restored as a new table [slow]', async (t) => {
  const call = openSimulatedService();
  await fillTable(call);
  const named = { TableName: 'users', BackupName: 'daily' };
  const { BackupDetails: details } = await call<{ BackupDetails: Details }>('CreateBackup', named);
  const { BackupArn } = details;
  t.is(details.BackupStatus, 'CREATING');
  await call('DeleteTable', { TableName: 'users' });
  const { BackupDescription: found } = await call<{
    BackupDescription: { BackupDetails: Details; SourceTableDetails: object };
  }>('DescribeBackup', { BackupArn });
  t.is(found.BackupDetails.BackupStatus, 'AVAILABLE');
  t.like(found.SourceTableDetails, { TableName: 'users', ItemCount: 150 });

  const restore = {
    BackupArn,
    TargetTableName: 'again',
    GlobalSecondaryIndexOverride: [index('byTeam')],
  };
  await call('RestoreTableFromBackup', restore);
  t.is(await countOf(call, 'again'), 150);
  t.is(await countOf(call, 'again', 'byTeam'), 75);
  const { Table: table } = await call<{ Table: { GlobalSecondaryIndexes: object[] } }>(
    'DescribeTable',
    { TableName: 'again' },
  );
  t.is(table.GlobalSecondaryIndexes.length, 1);
  t.false('StreamSpecification' in table);
  await t.throwsAsync(call('RestoreTableFromBackup', restore), {
    name: 'TableAlreadyExistsException',
  });

  await call('DeleteBackup', { BackupArn });
  await t.throwsAsync(call('DescribeBackup', { BackupArn }), { name: 'BackupNotFoundException' });
  t.is(await countOf(call, 'again'), 150);
});

test('DynamoDB: a failed table copy rejects only after its in-flight writes have completed', async (t) => {
  async function* items() {
    for (const at of [1, 2, 3]) yield { at: { N: `${at}` } };
  }
  const ended: string[] = [];
  const write = async ({ at }: { readonly at?: { readonly N?: string } }) => {
    if (at?.N === '1') throw new Error('no quorum');
    await Promise.resolve();
    ended.push(at!.N!);
  };
  await t.throwsAsync(copyItems(items(), write), { message: 'no quorum' });
  t.deepEqual(ended, ['2', '3']);
});

test('DynamoDB: ListBackups filters by table and time, and paginates', async (t) => {
  const call = openSimulatedService();
  for (const TableName of ['users', 'others']) {
    await call('CreateTable', tableRequest(TableName));
    for (const day of ['monday', 'tuesday']) {
      await call('CreateBackup', { TableName, BackupName: day });
    }
  }
  const list = async (request: object) => {
    const answer = await call<{
      BackupSummaries: { BackupName: string; TableName: string }[];
      LastEvaluatedBackupArn?: string;
    }>('ListBackups', request);
    const names = answer.BackupSummaries.map((one) => `${one.TableName} ${one.BackupName}`);
    return { names: names.sort(), next: answer.LastEvaluatedBackupArn };
  };
  t.is((await list({})).names.length, 4);
  t.deepEqual((await list({ TableName: 'users' })).names, ['users monday', 'users tuesday']);
  const first = await list({ Limit: 3 });
  const second = await list({ Limit: 3, ExclusiveStartBackupArn: first.next });
  t.is(new Set([...first.names, ...second.names]).size, 4);
  t.is(second.next, undefined);
  t.deepEqual((await list({ TimeRangeUpperBound: 1 })).names, []);
  t.deepEqual((await list({ BackupType: 'SYSTEM' })).names, []);
});

test('DynamoDB: point-in-time recovery supports only the latest restorable time [slow]', async (t) => {
  const call = openSimulatedService();
  await fillTable(call);
  const latest = {
    SourceTableName: 'users',
    TargetTableName: 'again',
    UseLatestRestorableTime: true,
  };
  const restore = (more: object = {}) => call('RestoreTableToPointInTime', { ...latest, ...more });
  await t.throwsAsync(restore(), { name: 'PointInTimeRecoveryUnavailableException' });
  await call('UpdateContinuousBackups', {
    TableName: 'users',
    PointInTimeRecoverySpecification: { PointInTimeRecoveryEnabled: true },
  });
  const earlier = { UseLatestRestorableTime: false, RestoreDateTime: 1_700_000_000 };
  await t.throwsAsync(restore(earlier), { name: 'InvalidRestoreTimeException' });
  const BillingModeOverride = 'PROVISIONED';
  await t.throwsAsync(restore({ BillingModeOverride }), { name: 'ValidationException' });
  await restore();
  t.is(await countOf(call, 'again', 'other'), 75);
});

test('DynamoDB: resource policies of tables and streams can be stored, read and deleted', async (t) => {
  const call = openSimulatedService();
  const { TableDescription: table } = await call<{
    TableDescription: { TableArn: string; LatestStreamArn: string };
  }>(
    'CreateTable',
    tableRequest('users', {
      ResourcePolicy: '{"first":1}',
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
    }),
  );
  const get = async (ResourceArn: string) =>
    (await call('GetResourcePolicy', { ResourceArn })).Policy;
  const { TableArn: ResourceArn, LatestStreamArn: stream } = table;
  t.is(await get(ResourceArn), '{"first":1}');
  const put = (Policy: string, ExpectedRevisionId?: string) =>
    call('PutResourcePolicy', {
      ...{ ResourceArn, Policy },
      ...(ExpectedRevisionId && { ExpectedRevisionId }),
    });
  const { RevisionId: revision } = await put('{"second":2}');
  t.like(await put('{"second":2}', revision as string), { RevisionId: revision });
  const name = 'PolicyNotFoundException';
  await t.throwsAsync(put('{"third":3}', 'another'), { name });
  await t.throwsAsync(put('{"third":3}', 'NO_POLICY'), { name });
  t.is(await get(ResourceArn), '{"second":2}');
  for (const text of ['nonsense', '[]', '1']) {
    await t.throwsAsync(put(text), { message: 'Invalid policy document' });
    const create = call('CreateTable', tableRequest('refused', { ResourcePolicy: text }));
    await t.throwsAsync(create, { message: 'Invalid policy document' });
  }
  await t.throwsAsync(get(stream), { name });
  t.deepEqual(await call('DeleteResourcePolicy', { ResourceArn }), { RevisionId: revision });
  t.deepEqual(await call('DeleteResourcePolicy', { ResourceArn }), {});
  await t.throwsAsync(get(ResourceArn), { name });
});

test('DynamoDB: the Contributor Insights setting can be enabled, listed and disabled', async (t) => {
  const call = openSimulatedService();
  await fillTable(call);
  const named = { TableName: 'users', IndexName: 'byTeam' };
  const on = {
    ...named,
    ContributorInsightsStatus: 'ENABLED',
    ContributorInsightsMode: 'ACCESSED_AND_THROTTLED_KEYS',
  };
  const set = (ContributorInsightsAction: string) =>
    call('UpdateContributorInsights', { ...named, ContributorInsightsAction });
  t.deepEqual(await set('ENABLE'), on);
  t.like(await call('DescribeContributorInsights', named), on);
  t.like(await call('DescribeContributorInsights', { TableName: 'users' }), {
    ContributorInsightsStatus: 'DISABLED',
  });
  t.deepEqual(await call('ListContributorInsights', {}), { ContributorInsightsSummaries: [on] });
  t.deepEqual(await set('DISABLE'), { ...named, ContributorInsightsStatus: 'DISABLED' });
  t.deepEqual(await call('ListContributorInsights', {}), { ContributorInsightsSummaries: [] });
});
