/** The definition of the DynamoDB table that `tables-child.ts` writes to. */

export const itemCount = 200;

const indexOf = (name: string) => ({
  IndexName: `by-${name}`,
  KeySchema: [{ AttributeName: name, KeyType: 'HASH' }],
  Projection: { ProjectionType: 'ALL' },
});

export const crashedTable = {
  TableName: 'crashed',
  BillingMode: 'PAY_PER_REQUEST',
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  AttributeDefinitions: ['id', 'team', 'day'].map((AttributeName) => ({
    AttributeName,
    AttributeType: 'S',
  })),
  GlobalSecondaryIndexes: [indexOf('team'), indexOf('day')],
};
