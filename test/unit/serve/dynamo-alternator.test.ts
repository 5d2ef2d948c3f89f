/** Tests that `--like alternator` rejects exactly the features that Alternator does not support. */
import test from 'ava';
import { checkAlternatorSupport } from '../../../lib/emulators/dynamo/alternator.ts';

/** The two names have 220 characters in total. */
const [TableName, IndexName] = ['a'.repeat(192), 'b'.repeat(28)];
const tooLong = (index: string, max: number) =>
  `The total length of table name ('${TableName}') and index name ('${index}') cannot exceed ${max} characters`;

test("serve --like alternator rejects unsupported features with Alternator's error messages", (t) => {
  const refused: [name: string, request: unknown, message: string][] = [
    ['TransactWriteItems', {}, 'Unsupported operation TransactWriteItems'],
    ['', {}, 'Unsupported operation '],
    [
      'CreateTable',
      { SSESpecification: { Enabled: true } },
      'SSESpecification: configuring encryption-at-rest is not yet supported.',
    ],
    ['UpdateTable', { ProvisionedThroughput: {} }, 'ProvisionedThroughput not supported'],
    [
      'UpdateTable',
      { GlobalSecondaryIndexUpdates: [{ Update: {} }] },
      'GlobalSecondaryIndexUpdates Update not yet supported',
    ],
    [
      'CreateTable',
      { TableName: 'a'.repeat(193) },
      'TableName must be at least 3 characters long and at most 192 characters long',
    ],
    [
      'CreateTable',
      { TableName, LocalSecondaryIndexes: [{ IndexName: `${IndexName}bb` }] },
      tooLong(`${IndexName}bb`, 220),
    ],
    [
      'UpdateTable',
      { TableName, GlobalSecondaryIndexUpdates: [{ Create: { IndexName: `${IndexName}bb` } }] },
      tooLong(`${IndexName}bb`, 221),
    ],
  ];
  for (const [name, request, message] of refused) {
    t.throws(() => checkAlternatorSupport(name, request), { message });
  }
  const accepted: [name: string, request: unknown][] = [
    ['CreateTable', { SSESpecification: { Enabled: false }, ProvisionedThroughput: {} }],
    ['UpdateTable', { GlobalSecondaryIndexUpdates: [{ Create: {} }] }],
    ['CreateTable', { TableName, GlobalSecondaryIndexes: [{ IndexName: `${IndexName}b` }] }],
    ['CreateTable', { TableName, LocalSecondaryIndexes: [{ IndexName }] }],
    ['GetRecords', {}],
    // Malformed requests pass this check, and are rejected by the normal validation.
    ['PutItem', null],
    ['UpdateTable', 'text'],
  ];
  for (const [name, request] of accepted) t.notThrows(() => checkAlternatorSupport(name, request));
});
