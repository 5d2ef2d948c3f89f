/** Tests the migration of table settings to servers that support all, some or none of them. */
import test from 'ava';
import { ApiClient, ApiError } from '../../../lib/dynamodb/move/api-client.ts';
import {
  definitionDifferences,
  type TableDescription,
} from '../../../lib/dynamodb/move/table-definition.ts';
import { copySettings } from '../../../lib/dynamodb/move/table-settings.ts';

type Answers = Readonly<Record<string, (body: Record<string, unknown>) => object>>;

/** A client with scripted responses, which rejects other operations as unknown. */
class ScriptedClient extends ApiClient {
  readonly sent: string[] = [];
  private readonly answers: Answers;

  constructor(answers: Answers) {
    const credentials = { keyId: 'any', secret: 'any' };
    const { signal } = new AbortController();
    super('http://127.0.0.1', { credentials, region: 'any', signal });
    this.answers = answers;
  }

  override async request<T>(operation: string, body: object): Promise<T> {
    const answer = this.answers[operation];
    if (answer === undefined) throw new ApiError('UnknownOperationException', operation);
    if (!/^(Describe|List)/.test(operation)) {
      this.sent.push(`${operation} ${JSON.stringify(body)}`);
    }
    return answer(body as Record<string, unknown>) as T;
  }
}

const plain: TableDescription = {
  TableName: 'orders',
  TableStatus: 'ACTIVE',
  AttributeDefinitions: [
    { AttributeName: 'id', AttributeType: 'S' },
    { AttributeName: 'day', AttributeType: 'S' },
  ],
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  TableArn: 'arn',
};

const rich: Answers = {
  DescribeTable: () => ({
    Table: {
      ...plain,
      StreamSpecification: { StreamEnabled: true, StreamViewType: 'NEW_IMAGE' },
      DeletionProtectionEnabled: true,
      TableClassSummary: { TableClass: 'STANDARD_INFREQUENT_ACCESS' },
      OnDemandThroughput: { MaxReadRequestUnits: 5 },
      SSEDescription: { SSEType: 'KMS' },
    },
  }),
  DescribeTimeToLive: () => ({
    TimeToLiveDescription: { TimeToLiveStatus: 'ENABLED', AttributeName: 'end' },
  }),
  ListTagsOfResource: ({ NextToken: page }) =>
    page === undefined
      ? { Tags: [{ Key: 'team', Value: 'shop' }], NextToken: '2' }
      : { Tags: [{ Key: 'aws:stack', Value: 's' }] },
  DescribeContinuousBackups: () => ({
    ContinuousBackupsDescription: {
      PointInTimeRecoveryDescription: { PointInTimeRecoveryStatus: 'ENABLED' },
    },
  }),
};

test('migration copies all supported table settings, with deletion protection last', async (t) => {
  let table: object = plain;
  let expiry = {};
  let recovery = 'DISABLED';
  const to = new ScriptedClient({
    DescribeTable: () => ({ Table: table }),
    UpdateTable: ({ TableClass, ...update }) => {
      const kind = TableClass === undefined ? {} : { TableClassSummary: { TableClass } };
      table = { ...table, ...update, ...kind };
      return {};
    },
    ListTagsOfResource: () => ({}),
    TagResource: () => ({}),
    DescribeTimeToLive: () => ({ TimeToLiveDescription: expiry }),
    UpdateTimeToLive: ({ TimeToLiveSpecification: given }) => {
      expiry = { TimeToLiveStatus: 'ENABLING', ...Object(given) };
      return {};
    },
    DescribeContinuousBackups: () => ({
      ContinuousBackupsDescription: {
        PointInTimeRecoveryDescription: { PointInTimeRecoveryStatus: recovery },
      },
    }),
    UpdateContinuousBackups: () => {
      recovery = 'ENABLED';
      return {};
    },
  });
  t.deepEqual(await copySettings({ from: new ScriptedClient(rich), to }, 'orders'), [
    'KMS encryption (set it up with a key from the target account and region)',
    'the tag aws:stack (only AWS can set it)',
  ]);
  t.deepEqual(to.sent, [
    'UpdateTable {"TableName":"orders","StreamSpecification":{"StreamEnabled":true,"StreamViewType":"NEW_IMAGE"}}',
    'UpdateTable {"TableName":"orders","TableClass":"STANDARD_INFREQUENT_ACCESS"}',
    'UpdateTable {"TableName":"orders","OnDemandThroughput":{"MaxReadRequestUnits":5}}',
    'TagResource {"ResourceArn":"arn","Tags":[{"Key":"team","Value":"shop"}]}',
    'UpdateContinuousBackups {"TableName":"orders","PointInTimeRecoverySpecification":{"PointInTimeRecoveryEnabled":true}}',
    'UpdateTimeToLive {"TableName":"orders","TimeToLiveSpecification":{"Enabled":true,"AttributeName":"end"}}',
    'UpdateTable {"TableName":"orders","DeletionProtectionEnabled":true}',
  ]);
});

test('migration reports the table settings that the target ignores, rejects or does not support', async (t) => {
  const to = new ScriptedClient({
    DescribeTable: () => ({ Table: plain }),
    UpdateTable: ({ StreamSpecification: stream }) => {
      if (stream !== undefined) throw new ApiError('ValidationException', 'no streams');
      return {};
    },
    DescribeTimeToLive: () => ({
      TimeToLiveDescription: { TimeToLiveStatus: 'ENABLED', AttributeName: 'other' },
    }),
  });
  t.deepEqual(await copySettings({ from: new ScriptedClient(rich), to }, 'orders'), [
    'KMS encryption (set it up with a key from the target account and region)',
    'the stream with view type NEW_IMAGE (ValidationException: no streams)',
    'the table class STANDARD_INFREQUENT_ACCESS (the target accepted the setting but did not apply it)',
    'the on-demand throughput limits (the target accepted the setting but did not apply it)',
    'the tag aws:stack (only AWS can set it)',
    'the tags team (UnknownOperationException: TagResource)',
    'point-in-time recovery (UnknownOperationException: UpdateContinuousBackups)',
    'the TTL setting (the source uses the attribute end, but the target uses the attribute other; disable TTL on the target)',
    'deletion protection (the target accepted the setting but did not apply it)',
  ]);
});

test('migration reports no problems for a source table without settings', async (t) => {
  const answers = { DescribeTable: () => ({ Table: plain }) };
  const clients = { from: new ScriptedClient(answers), to: new ScriptedClient(answers) };
  t.deepEqual(await copySettings(clients, 'orders'), []);
});

test('migration accepts a target index that projects ALL for a KEYS_ONLY source index', (t) => {
  const withIndex = (ProjectionType: string): TableDescription => ({
    ...plain,
    GlobalSecondaryIndexes: [
      {
        IndexName: 'by-day',
        KeySchema: [{ AttributeName: 'day', KeyType: 'HASH' }],
        Projection: { ProjectionType },
      },
    ],
  });
  t.deepEqual(definitionDifferences(withIndex('KEYS_ONLY'), withIndex('ALL')), []);
  t.deepEqual(definitionDifferences(withIndex('ALL'), withIndex('ALL')), []);
  t.deepEqual(definitionDifferences(withIndex('ALL'), withIndex('KEYS_ONLY')), [
    'only the source has the global index by-day with HASH day (S), which projects ALL',
    'only the target has the global index by-day with HASH day (S), which projects KEYS_ONLY',
  ]);
  t.deepEqual(definitionDifferences(plain, withIndex('ALL')), [
    'only the target has the global index by-day with HASH day (S), which projects ALL',
  ]);
});
