/** Tests DynamoDB request schemas against the AWS SDK, and their validation messages. */
import * as sdk from '@aws-sdk/client-dynamodb';
import test from 'ava';
import type { Condition } from '../../../lib/emulators/dynamo/expressions/condition-nodes.ts';
import { matchesCondition } from '../../../lib/emulators/dynamo/expressions/evaluate.ts';
import * as itemRequests from '../../../lib/emulators/dynamo/requests/item-requests.ts';
import { toExpressions } from '../../../lib/emulators/dynamo/requests/legacy-parameters.ts';
import { readRequest } from '../../../lib/emulators/dynamo/requests/shapes.ts';
import * as tableRequests from '../../../lib/emulators/dynamo/requests/table-requests.ts';
import * as toolRequests from '../../../lib/emulators/dynamo/requests/tool-requests.ts';
import type { Item } from '../../../lib/emulators/dynamo/values/attribute-value.ts';

/**
 * An SDK schema lists the member names, required ones first, and the number of required members.
 */
type SdkSchema = readonly [unknown, unknown, string, unknown, string[], unknown, number?];

test('DynamoDB: request schemas have the same members as those of the AWS SDK', (t) => {
  const shapes = [
    [tableRequests.createTable, sdk.CreateTableInput$],
    [tableRequests.namedTable, sdk.DescribeTableInput$],
    [tableRequests.namedTable, sdk.DeleteTableInput$],
    [tableRequests.listTables, sdk.ListTablesInput$],
    [tableRequests.updateTable, sdk.UpdateTableInput$],
    [tableRequests.updateTimeToLive, sdk.UpdateTimeToLiveInput$],
    [itemRequests.getItem, sdk.GetItemInput$],
    [itemRequests.putItem, sdk.PutItemInput$],
    [itemRequests.deleteItem, sdk.DeleteItemInput$],
    [itemRequests.updateItem, sdk.UpdateItemInput$],
    [itemRequests.query, sdk.QueryInput$],
    [itemRequests.scan, sdk.ScanInput$],
    [itemRequests.batchGetItem, sdk.BatchGetItemInput$],
    [itemRequests.batchWriteItem, sdk.BatchWriteItemInput$],
    [itemRequests.executeStatement, sdk.ExecuteStatementInput$],
    [itemRequests.batchExecuteStatement, sdk.BatchExecuteStatementInput$],
    [itemRequests.executeTransaction, sdk.ExecuteTransactionInput$],
    [toolRequests.updateContinuousBackups, sdk.UpdateContinuousBackupsInput$],
    [toolRequests.describeContributorInsights, sdk.DescribeContributorInsightsInput$],
    [toolRequests.updateContributorInsights, sdk.UpdateContributorInsightsInput$],
    [toolRequests.putResourcePolicy, sdk.PutResourcePolicyInput$],
    [toolRequests.getResourcePolicy, sdk.GetResourcePolicyInput$],
    [toolRequests.deleteResourcePolicy, sdk.DeleteResourcePolicyInput$],
    [toolRequests.createBackup, sdk.CreateBackupInput$],
    [toolRequests.namedBackup, sdk.DescribeBackupInput$],
    [toolRequests.namedBackup, sdk.DeleteBackupInput$],
    [toolRequests.restoreTableFromBackup, sdk.RestoreTableFromBackupInput$],
    [toolRequests.restoreTableToPointInTime, sdk.RestoreTableToPointInTimeInput$],
    [toolRequests.describeGlobalTable, sdk.DescribeGlobalTableInput$],
    [toolRequests.describeGlobalTable, sdk.DescribeGlobalTableSettingsInput$],
    [toolRequests.describeExport, sdk.DescribeExportInput$],
    [toolRequests.describeImport, sdk.DescribeImportInput$],
    [toolRequests.listBackups, sdk.ListBackupsInput$],
    [toolRequests.listGlobalTables, sdk.ListGlobalTablesInput$],
    [toolRequests.listExports, sdk.ListExportsInput$],
    [toolRequests.listImports, sdk.ListImportsInput$],
    [toolRequests.listContributorInsights, sdk.ListContributorInsightsInput$],
    [tableRequests.namedTable, sdk.DescribeKinesisStreamingDestinationInput$],
    [tableRequests.namedTable, sdk.DescribeTableReplicaAutoScalingInput$],
  ] as const;
  for (const [{ members }, schema] of shapes) {
    const [, , name, , names, , requiredCount = 0] = schema as unknown as SdkSchema;
    t.deepEqual(Object.keys(members).sort(), names.toSorted(), name);
    const shapeOf = members as Readonly<Record<string, { readonly isRequired?: boolean }>>;
    for (const required of names.slice(0, requiredCount)) {
      t.true(shapeOf[required]!.isRequired, `${name}.${required}`);
    }
  }
});

test('DynamoDB: type errors precede constraint violations, of which at most ten are reported', (t) => {
  const { createTable } = tableRequests;
  const key = { AttributeName: '', KeyType: 'KEY' };
  const request = { TableName: 'a', AttributeDefinitions: [], KeySchema: Array(9).fill(key) };
  t.throws(() => readRequest(createTable, { ...request, KeySchema: [1] }), {
    name: 'SerializationException',
  });
  const error = t.throws(() => readRequest(createTable, request), { name: 'ValidationException' });
  t.regex(error.message, /^10 validation errors detected: Value 'a' at 'tableName' failed/);
  t.is(error.message.split('; ').length, 10);
});

test('DynamoDB: constraint violations are reported with the same messages as on AWS', (t) => {
  const { createTable, namedTable, listTables } = tableRequests;
  const { batchGetItem, batchWriteItem, getItem, putItem, query, scan } = itemRequests;
  const broken = (...problems: string[]) =>
    `${problems.length} validation error${problems.length > 1 ? 's' : ''} detected: ${problems.join('; ')}`;
  const failed = (what: string, rule: string) =>
    `${what} failed to satisfy constraint: Member must ${rule}`;
  const table = { TableName: 'users' };
  const element = (AttributeName: string, KeyType: string) => ({ AttributeName, KeyType });
  const definition = { AttributeName: 'id', AttributeType: 'S' };
  const created = { ...table, AttributeDefinitions: [], KeySchema: [element('id', 'HASH')] };
  const noTable = "The parameter 'TableName' is required but was not present in the request";
  const write = { DeleteRequest: { Key: { id: { S: 'a' } } } };
  const empty = failed("Value '' at 'tableName'", 'have length greater than or equal to 1');
  const lengths =
    '[Member must have length less than or equal to 25, Member must have length greater than or equal to 1]';
  const cases: [shape: typeof query, request: object, message: string][] = [
    [createTable, {}, noTable],
    [namedTable, {}, noTable],
    [batchGetItem, {}, 'The requestItems parameter is required for BatchGetItem'],
    [
      batchWriteItem,
      { RequestItems: {} },
      'The requestItems parameter is required for BatchWriteItem',
    ],
    [
      getItem,
      { TableName: '', Key: {} },
      broken(failed("Value at 'TableName'", 'have length greater than or equal to 1')),
    ],
    [namedTable, { TableName: '' }, broken(empty)],
    [createTable, { ...created, TableName: '' }, broken(empty)],
    [
      createTable,
      { ...created, TableName: 'ab' },
      broken(failed("Value 'ab' at 'tableName'", 'have length greater than or equal to 3')),
    ],
    [putItem, { TableName: '', Item: {} }, broken(empty)],
    [
      query,
      { ...table, Limit: 0 },
      broken(failed("Value at 'Limit'", 'have value greater than or equal to 1')),
    ],
    [
      scan,
      { ...table, Limit: 0 },
      broken(failed("Value '0' at 'limit'", 'have value greater than or equal to 1')),
    ],
    [
      listTables,
      { Limit: 101 },
      broken(failed("Value '101' at 'limit'", 'have value less than or equal to 100')),
    ],
    [
      batchGetItem,
      { RequestItems: { users: { Keys: Array(101).fill({ id: { S: 'a' } }) } } },
      broken(
        failed(
          "Value at 'RequestItems.users.member.Keys'",
          'have length less than or equal to 100',
        ),
      ),
    ],
    [
      batchWriteItem,
      { RequestItems: { users: Array(26).fill(write) } },
      broken(
        `Value '{users=[${Array(26).fill('WriteRequest(putRequest=null, deleteRequest=DeleteRequest(key={id={S=a}}))').join(', ')}]}' at 'requestItems' failed to satisfy constraint: Map value must satisfy constraint: ${lengths}`,
      ),
    ],
    [
      createTable,
      { ...created, KeySchema: ['id', 'at', 'x'].map((name) => element(name, 'RANGE')) },
      broken(
        failed(
          "Value '[KeySchemaElement(attributeName=id, keyType=RANGE), KeySchemaElement(attributeName=at, keyType=RANGE), KeySchemaElement(attributeName=x, keyType=RANGE)]' at 'keySchema'",
          'have length less than or equal to 2',
        ),
      ),
    ],
    [
      createTable,
      { ...created, AttributeDefinitions: [{ ...definition, AttributeType: 'X' }] },
      broken(
        failed(
          "Value 'X' at 'attributeDefinitions.1.member.attributeType'",
          'satisfy enum value set: [B, N, S]',
        ),
      ),
    ],
    [
      query,
      { ...table, Select: 'X' },
      broken(
        failed(
          "Value 'X' at 'select'",
          'satisfy enum value set: [SPECIFIC_ATTRIBUTES, COUNT, ALL_ATTRIBUTES, ALL_PROJECTED_ATTRIBUTES]',
        ),
      ),
    ],
    [
      putItem,
      { ...table, ReturnValues: 'X' },
      broken(
        failed("Value null at 'item'", 'not be null'),
        failed(
          "Value 'X' at 'returnValues'",
          'satisfy enum value set: [ALL_NEW, UPDATED_OLD, ALL_OLD, NONE, UPDATED_NEW]',
        ),
      ),
    ],
  ] as never;
  for (const [shape, request, message] of cases) {
    t.throws(() => readRequest(shape, request), { name: 'ValidationException', message });
  }
});

test('DynamoDB: a validation message truncates a very long value', (t) => {
  const KeySchema = Array(100_000).fill({ AttributeName: 'x'.repeat(100), KeyType: 'HASH' });
  const request = { TableName: 'users', AttributeDefinitions: [], KeySchema };
  const { message } = t.throws(() => readRequest(tableRequests.createTable, request));
  t.true(message.length < 11_000);
});

test('DynamoDB: a map or list with too many elements for an item is rejected before they are parsed', (t) => {
  const names = Object.fromEntries(Array.from({ length: 150_001 }, (_, index) => [index, 0]));
  for (const value of [{ M: names }, { L: Array(400 * 1024 + 1).fill(0) }]) {
    const request = { TableName: 'users', Item: { value } };
    t.throws(() => readRequest(itemRequests.putItem, request), {
      message: 'Item size has exceeded the maximum allowed size',
    });
  }
});

const condition = (ComparisonOperator: string, ...AttributeValueList: object[]) => ({
  ComparisonOperator,
  AttributeValueList,
});
const a = { S: 'a' };

test('DynamoDB: legacy comparison operators handle every attribute type and missing attributes', (t) => {
  const item: Item = {
    text: { S: 'open' },
    number: { N: '5' },
    bytes: { B: 'b3Blbg==' },
    texts: { SS: ['open', ''] },
    numbers: { NS: ['5', '6'] },
    list: { L: [{ S: 'open' }, { N: '5' }] },
    map: { M: { open: { S: 'open' } } },
    flag: { BOOL: true },
    nothing: { NULL: true },
  };
  const all = Object.keys(item);
  const but = (...names: string[]) => all.filter((name) => !names.includes(name));
  const [open, five, bytes] = [{ S: 'open' }, { N: '5' }, { B: 'b3Blbg==' }];
  const cases: [operator: string, values: object[], found: string[]][] = [
    ['EQ', [open], ['text']],
    ['EQ', [{ NS: ['6', '5'] }], ['numbers']],
    ['EQ', [{ NULL: true }], ['nothing']],
    ['NE', [open], [...but('text'), 'missing']],
    ['LT', [{ N: '6' }], ['number']],
    ['LE', [open], ['text']],
    ['GT', [{ S: 'a' }], ['text']],
    ['GE', [bytes], ['bytes']],
    ['BETWEEN', [{ N: '4' }, five], ['number']],
    ['IN', [{ S: 'a' }, open], ['text']],
    ['NULL', [], ['missing']],
    ['NOT_NULL', [], all],
    ['BEGINS_WITH', [{ S: 'op' }], ['text']],
    ['BEGINS_WITH', [{ B: 'b3A=' }], ['bytes']],
    ['CONTAINS', [open], ['text', 'texts', 'list']],
    ['CONTAINS', [five], ['numbers', 'list']],
    ['CONTAINS', [bytes], ['bytes']],
    ['CONTAINS', [{ S: '' }], ['text', 'texts']],
    ['NOT_CONTAINS', [open], but('text', 'texts', 'list')],
    ['NOT_CONTAINS', [five], but('numbers', 'list')],
  ];
  for (const [operator, values, found] of cases) {
    const isFound = (name: string) => {
      const ScanFilter = { [name]: condition(operator, ...values) };
      const given = { TableName: 'users', ScanFilter };
      const { FilterExpression } = toExpressions(readRequest(itemRequests.scan, given));
      return matchesCondition(FilterExpression as Condition, item);
    };
    t.deepEqual(
      [...all, 'missing'].filter(isFound),
      found,
      `${operator} ${JSON.stringify(values)}`,
    );
  }
});

test('DynamoDB: invalid legacy parameters are rejected with the same messages as on AWS', (t) => {
  const invalid = (problem: string) => `One or more parameter values were invalid: ${problem}`;
  const mixed = (older: string, expressions: string) =>
    `Can not use both expression and non-expression parameters in the same request: Non-expression parameters: {${older}} Expression parameters: {${expressions}}`;
  const { getItem, putItem, query, scan, updateItem } = itemRequests;
  const mistakes: [typeof scan | typeof query | typeof putItem, object, string][] = [
    [
      scan,
      { ScanFilter: {}, AttributesToGet: ['a'], FilterExpression: 'a', ProjectionExpression: 'a' },
      mixed('AttributesToGet, ScanFilter', 'ProjectionExpression, FilterExpression'),
    ],
    [query, { QueryFilter: {}, FilterExpression: 'a' }, mixed('QueryFilter', 'FilterExpression')],
    [
      scan,
      { ScanFilter: {}, ExpressionAttributeNames: { '#a': 'a' } },
      'ExpressionAttributeNames can only be specified when using expressions',
    ],
    [
      scan,
      { ConditionalOperator: 'OR' },
      'ConditionalOperator cannot be used without Filter or Expected',
    ],
    [
      scan,
      { ConditionalOperator: 'OR', ScanFilter: { a: condition('NULL') } },
      'ConditionalOperator can only be used when Filter or Expected has two or more elements',
    ],
    [scan, { AttributesToGet: ['a', 'b', 'a'] }, invalid('Duplicate value in attribute name: a')],
    [
      scan,
      { AttributesToGet: ['a'], Select: 'COUNT' },
      'Cannot specify the AttributesToGet when choosing to get only the Count',
    ],
    [
      query,
      { KeyConditions: { a: condition('NE', a) } },
      'Attempted conditional constraint is not an indexable operation',
    ],
    [query, { KeyConditions: {} }, 'Conditions can be of length 1 or 2 only'],
  ];
  for (const [operator, values, problem] of [
    ['EQ', [], 'Invalid number of argument(s) for the EQ ComparisonOperator'],
    ['IN', [], 'Invalid number of argument(s) for the IN ComparisonOperator'],
    ['NULL', [a], 'Invalid number of argument(s) for the NULL ComparisonOperator'],
    ['BETWEEN', [a], 'Invalid number of argument(s) for the BETWEEN ComparisonOperator'],
    ['IN', [a, { N: '1' }], 'AttributeValues inside AttributeValueList must be of same type'],
    ['LT', [{ BOOL: true }], 'ComparisonOperator LT is not valid for BOOL AttributeValue type'],
    [
      'BEGINS_WITH',
      [{ N: '1' }],
      'ComparisonOperator BEGINS_WITH is not valid for N AttributeValue type',
    ],
  ] as const) {
    mistakes.push([scan, { ScanFilter: { a: condition(operator, ...values) } }, invalid(problem)]);
  }
  for (const [expected, problem] of [
    [{}, 'Value must be provided when Exists is null'],
    [{ Exists: true }, 'Value must be provided when Exists is true'],
    [{ Exists: false, Value: a }, 'Value cannot be used when Exists is false'],
    [{ AttributeValueList: [a] }, 'AttributeValueList can only be used with a ComparisonOperator'],
    [{ AttributeValueList: [a], Value: a }, 'Value and AttributeValueList cannot be used together'],
    [
      { Exists: true, ComparisonOperator: 'EQ' },
      'Exists and ComparisonOperator cannot be used together',
    ],
    [
      { ComparisonOperator: 'EQ' },
      'Value or AttributeValueList must be used with ComparisonOperator: EQ',
    ],
  ] as const) {
    const message = invalid(`${problem} for Attribute: a`);
    mistakes.push([putItem, { Item: {}, Expected: { a: expected } }, message]);
  }
  for (const [update, problem] of [
    [{ Action: 'ADD' }, 'Only DELETE action is allowed when no attribute value is specified'],
    [{ Action: 'ADD', Value: a }, 'ADD action is not supported for the type S'],
    [{ Action: 'DELETE', Value: a }, 'DELETE action with value is not supported for the type S'],
  ] as const) {
    const request = { Key: {}, AttributeUpdates: { a: update } };
    mistakes.push([updateItem as never, request, invalid(problem)]);
  }
  for (const [shape, request, message] of mistakes) {
    const given = { TableName: 'users', ...request };
    const read = () => toExpressions(readRequest(shape as typeof scan, given));
    t.throws(read, { name: 'ValidationException', message }, message);
  }
  const request = { TableName: 'users', Key: {}, ProjectionExpression: 'a' };
  t.deepEqual(toExpressions(readRequest(getItem, request)), request as never);
});
