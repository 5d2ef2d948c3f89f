/** Tests PartiQL statements through the AWS SDK. */
import {
  CreateTableCommand,
  DynamoDBClient,
  type TransactionCanceledException,
} from '@aws-sdk/client-dynamodb';
import {
  BatchExecuteStatementCommand,
  DynamoDBDocumentClient,
  ExecuteStatementCommand,
  type ExecuteStatementCommandInput,
  ExecuteTransactionCommand,
  PutCommand,
} from '@aws-sdk/lib-dynamodb';
import test, { type ExecutionContext } from 'ava';
import { DynamoServer } from '../../../lib/emulators/dynamo/server.ts';
import { undisturbed } from '../../../lib/emulators/faults.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { settingsOf } from '../../helpers/serve/client-settings.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const cluster = await openServedCluster();
let server = await DynamoServer.open(cluster, { port: 0 });
const open = (endpoint = server.url) =>
  DynamoDBDocumentClient.from(
    new DynamoDBClient({
      ...settingsOf(endpoint),
      maxAttempts: 1,
    }),
  );
let client = open();

test.after.always(async () => {
  client.destroy();
  await server.close();
  await cluster.close();
});

/** Creates a table with the key `artist`, `year` or with `artist` alone. */
async function createTable(TableName: string, hasYear = true): Promise<void> {
  const keys = [
    { AttributeName: 'artist', AttributeType: 'S', KeyType: 'HASH' },
    { AttributeName: 'year', AttributeType: 'N', KeyType: 'RANGE' },
  ] as const;
  const used = hasYear ? keys : keys.slice(0, 1);
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: used.map(({ AttributeName, AttributeType }) => {
        return { AttributeName, AttributeType };
      }),
      KeySchema: used.map(({ AttributeName, KeyType }) => ({ AttributeName, KeyType })),
    }),
  );
}

async function execute(
  Statement: string,
  Parameters?: unknown[],
  options?: Partial<ExecuteStatementCommandInput>,
) {
  const input = { Statement, ConsistentRead: true, ...(Parameters && { Parameters }), ...options };
  return client.send(new ExecuteStatementCommand(input));
}
const find = async (statement: string, parameters?: unknown[]) =>
  (await execute(statement, parameters)).Items!;

async function refuses(t: ExecutionContext, statement: string, message: string): Promise<void> {
  await t.throwsAsync(execute(statement), { name: 'ValidationException', message }, statement);
}

test.serial('PartiQL: a NextToken continues a SELECT, even after a server restart', async (t) => {
  const TableName = 'browsed-table';
  await createTable(TableName, false);
  const artists = Array.from({ length: 25 }, (_, index) => `artist ${index}`);
  const put = (artist: string) => client.send(new PutCommand({ TableName, Item: { artist } }));
  await Promise.all(artists.map(put));
  const Statement = `SELECT * FROM "${TableName}"`;
  const found: unknown[] = [];
  let token: string | undefined;
  const isPage = limitPages();
  do {
    const page = await execute(Statement, undefined, { Limit: 10, NextToken: token });
    found.push(...page.Items!.map(({ artist }) => artist));
    token = page.NextToken;
    if (found.length !== 10) continue;
    t.true('artist' in page.LastEvaluatedKey!);
    const other = execute(`${Statement} WHERE a = 1`, undefined, { NextToken: token });
    await t.throwsAsync(other, { message: 'NextToken does not match request' });
    const garbage = execute(Statement, undefined, { NextToken: 'x' });
    await t.throwsAsync(garbage, { message: 'Invalid NextToken' });
    client.destroy();
    await server.close();
    server = await DynamoServer.open(cluster, { port: 0 });
    client = open();
  } while (isPage(token !== undefined));
  t.deepEqual(found.toSorted(), artists.toSorted());
});

test('PartiQL: INSERT, UPDATE and DELETE change items and honor conditions and RETURNING', async (t) => {
  await createTable('albums');
  const tracks = [{ name: 'Jungle' }];
  const album = { artist: "Guns N' Roses", year: 1987, tracks, price: 9.5 };
  const where = "WHERE artist = 'Guns N'' Roses' AND year = 1987";
  const insert = `INSERT INTO albums VALUE {'artist': 'Guns N'' Roses', 'year': 1987,
    'tracks': [{'name': ?}], 'price': 9.5, 'note': NULL}`;
  t.deepEqual((await execute(insert, ['Jungle'])).Items, []);
  await t.throwsAsync(execute(insert, ['Jungle']), {
    name: 'DuplicateItemException',
    message: 'Duplicate primary key exists in table',
  });
  t.deepEqual(await find(`SELECT * FROM albums ${where}`), [{ ...album, note: null }]);
  const update = `UPDATE albums SET price = price - 1 SET tracks = list_append(tracks, [?]), tags = <<'rock', 'live'>>
    REMOVE note ${where} AND price > ? RETURNING`;
  const tags = new Set(['live', 'rock']);
  const changed = { ...album, price: 8.5, tracks: [...tracks, 'Paradise'], tags };
  t.deepEqual((await execute(`${update} ALL NEW *`, ['Paradise', 9])).Items, [changed]);
  const failed = execute(`${update} ALL NEW *`, ['Paradise', 9], {
    ReturnValuesOnConditionCheckFailure: 'ALL_OLD',
  });
  const error = await t.throwsAsync(failed, { name: 'ConditionalCheckFailedException' });
  t.is((error as unknown as { Item: { price: { N: string } } }).Item.price.N, '8.5');
  const untag = `UPDATE albums SET tags = set_delete(tags, <<'live'>>) ${where} RETURNING MODIFIED`;
  t.deepEqual(await find(`${untag} OLD *`), [{ tags }]);
  t.deepEqual(await find(`${untag} NEW *`), [{ tags: new Set(['rock']) }]);
  await t.throwsAsync(execute('UPDATE albums SET a = 1 WHERE artist = \'X\' AND "year" = 1'), {
    name: 'ConditionalCheckFailedException',
  });
  await t.throwsAsync(execute(`DELETE FROM albums ${where} AND price = 1`), {
    name: 'ConditionalCheckFailedException',
  });
  const remove = `DELETE FROM albums ${where} AND price = 8.5 RETURNING ALL OLD *`;
  t.is((await find(remove)).length, 1);
  t.deepEqual(await find(remove), [], 'the item is already deleted');
});

test('PartiQL: a SELECT returns the matching items, and uses key conditions to avoid a full scan', async (t) => {
  const TableName = 'songs';
  await createTable(TableName);
  const items = ['a', 'b', 'c'].flatMap((artist) =>
    [1, 2, 3].map((year) => {
      return { artist, year, name: artist + year, more: { length: [year, 'x'] }, none: null };
    }),
  );
  await Promise.all(items.map((Item) => client.send(new PutCommand({ TableName, Item }))));
  const cases: [where: string, names: string, scanned: number][] = [
    ["artist = 'a' AND year = 2", 'a2', 1],
    ["artist = 'a' AND year > 1", 'a2 a3', 2],
    ["artist = 'a' AND 2 <= year AND year < 3", 'a2', 2],
    ["artist = 'a' AND year BETWEEN 2 AND 9 AND name <> 'a3'", 'a2', 2],
    ["artist = 'a' AND NOT year = 2", 'a1 a3', 3],
    ["artist IN ['a', 'c'] AND year = 3", 'a3 c3', 2],
    ["artist = 'a' AND year = 1 OR artist = 'b' AND year = 2", 'a1 b2', 6],
    ["(artist = 'c' OR artist = 'a') AND year NOT IN (1, 3)", 'c2 a2', 6],
    ["artist IN ['b', 'a'] ORDER BY artist, year DESC", 'a3 a2 a1 b3 b2 b1', 6],
    ["artist = 'b' ORDER BY year", 'b1 b2 b3', 3],
    ["artist = 'b' ORDER BY artist", 'b3 b2 b1', 3],
    ["begins_with(name, 'a') AND more.length[0] = 3", 'a3', 9],
    ["contains(name, 'b') AND size(more) = 1 AND year != 2", 'b1 b3', 9],
    [
      "year = 1 AND attribute_type(none, 'NULL') AND none IS NULL AND name IS NOT NULL",
      'a1 b1 c1',
      9,
    ],
    ["artist > 'b' AND gone IS MISSING AND more['length'] IS NOT MISSING", 'c1 c2 c3', 9],
    ['gone = 1 OR gone IS NULL', '', 9],
  ];
  const check = async ([where, names, scanned]: (typeof cases)[number]) => {
    const statement = `SELECT name FROM songs WHERE ${where}`;
    const { Items: items = [], ConsumedCapacity: capacity } = await execute(statement, undefined, {
      ReturnConsumedCapacity: 'TOTAL',
    });
    const found = items.map(({ name }) => name);
    // A Scan has no order among partition keys.
    if (scanned === 9) found.sort();
    t.deepEqual(found.join(' '), names, where);
    t.truthy(capacity?.CapacityUnits);
    let [count, NextToken]: [number, string | undefined] = [0, undefined];
    const isPage = limitPages();
    do {
      ({ NextToken } = await execute(statement, undefined, { Limit: 1, NextToken }));
      count++;
    } while (isPage(NextToken !== undefined));
    // Each item takes a page of its own. The last one may be empty.
    t.true(count >= scanned && count <= scanned + 3, `${where}: ${count} pages`);
  };
  await Promise.all(cases.map(check));
  const columns = "SELECT name, more.length[1], more['length'] [0] FROM songs WHERE artist = 'a'";
  t.deepEqual((await find(columns))[0], { name: 'a1', 'length[1]': 'x', 'length[0]': 1 });
});

test('PartiQL: a SELECT on an index returns items in index order', async (t) => {
  const TableName = 'indexed';
  const types = { id: 'S', team: 'S', points: 'N' } as const;
  const key = (hash: string, range: string) => [
    { AttributeName: hash, KeyType: 'HASH' as const },
    { AttributeName: range, KeyType: 'RANGE' as const },
  ];
  const Projection = { ProjectionType: 'KEYS_ONLY' } as const;
  await client.send(
    new CreateTableCommand({
      TableName,
      BillingMode: 'PAY_PER_REQUEST',
      AttributeDefinitions: Object.entries(types).map(([AttributeName, AttributeType]) => {
        return { AttributeName, AttributeType };
      }),
      KeySchema: key('team', 'id'),
      LocalSecondaryIndexes: [{ IndexName: 'local', KeySchema: key('team', 'points'), Projection }],
      GlobalSecondaryIndexes: [{ IndexName: 'all', KeySchema: key('id', 'points'), Projection }],
    }),
  );
  for (const [id, points] of [
    ['a', 3],
    ['b', 1],
    ['c', 2],
  ] as const) {
    await client.send(new PutCommand({ TableName, Item: { id, team: 'x', points, note: id } }));
  }
  const local = 'FROM "indexed"."local" WHERE team = \'x\' ORDER BY points DESC';
  t.deepEqual(await find(`SELECT note ${local}`), [{ note: 'a' }, { note: 'c' }, { note: 'b' }]);
  const [first] = await find(`SELECT * ${local}`);
  t.deepEqual(
    first,
    { id: 'a', team: 'x', points: 3 },
    'only the projected attributes are returned',
  );
  const ids: unknown[] = [];
  let NextToken: string | undefined;
  const isPage = limitPages();
  do {
    const page = await execute(`SELECT id ${local}`, undefined, { Limit: 1, NextToken });
    ids.push(...page.Items!.map(({ id }) => id));
    ({ NextToken } = page);
  } while (isPage(NextToken !== undefined));
  t.deepEqual(ids, ['a', 'c', 'b']);
  const global = "SELECT * FROM indexed.all WHERE id = 'b' AND points < 5".replace('all', '"all"');
  await refuses(t, global, 'Strongly consistent read is not supported on Global Secondary Indexes');
  const options = { ConsistentRead: false };
  // The index follows the table some time later.
  for (let found: unknown[] = []; found.length === 0; ) {
    found = (await execute(global, undefined, options)).Items!;
    if (found.length > 0) t.deepEqual(found, [{ id: 'b', team: 'x', points: 1 }]);
  }
  const batch = new BatchExecuteStatementCommand({ Statements: [{ Statement: global }] });
  const { Responses: responses } = await client.send(batch);
  t.regex(responses?.[0]?.Error?.Message ?? '', /must specify the primary key/);
});

test('PartiQL: a result page is limited to 10 partition keys and 1 MB', async (t) => {
  await createTable('many', false);
  const artists = Array.from({ length: 12 }, (_, index) => `${index}`);
  await Promise.all(artists.map((name) => execute("INSERT INTO many VALUE {'artist': ?}", [name])));
  const statement = `SELECT * FROM many WHERE artist IN [${artists.map(() => '?')}]`;
  const first = await execute(statement, artists);
  t.is(first.Items?.length, 10);
  const second = await execute(statement, artists, { NextToken: first.NextToken });
  t.deepEqual(second.Items, [{ artist: '10' }, { artist: '11' }]);
  t.is(second.NextToken, undefined);
  const long = 'x'.repeat(390_000);
  await Promise.all(
    artists.slice(0, 4).map((artist) => {
      return execute('UPDATE many SET bio = ? WHERE artist = ?', [long, artist]);
    }),
  );
  t.is((await execute(statement, artists)).Items?.length, 3);
  const limited = await execute(statement.replace('*', 'artist'), artists, { Limit: 3 });
  t.deepEqual(limited.Items, [{ artist: '0' }, { artist: '1' }, { artist: '2' }]);
});

test('PartiQL: invalid statements get the same error messages as in DynamoDB', async (t) => {
  await createTable('mistakes');
  await refuses(t, 'SELECT * FROM mistakes.other', 'The table does not have the specified index');
  await refuses(
    t,
    "UPDATE mistakes SET a = 1 WHERE artist = 'a'",
    'Where clause does not contain a mandatory equality on all key attributes',
  );
  await refuses(
    t,
    'SELECT * FROM mistakes WHERE artist = 1',
    "Key attribute's data type should match its data type in table's schema: Key artist",
  );
  await refuses(
    t,
    "INSERT INTO mistakes VALUE {'artist': 'a'}",
    'Key attribute should be present in the item: Key year',
  );
  await refuses(
    t,
    "UPDATE mistakes SET artist = 'b' WHERE artist = 'a' AND year = 1",
    'One or more parameter values were invalid: Cannot update attribute artist. This attribute is part of the key',
  );
  for (const [rest, message] of [
    ['', 'Must have WHERE clause in the statement when using ORDER BY clause.'],
    [
      "WHERE artist > 'a'",
      'Must have at least one non-optional hash key condition in WHERE clause when using ORDER BY clause.',
    ],
    [
      "WHERE artist IN ['a', 'b']",
      'Must have hash key in ORDER BY clause when more than one hash key condition specified in WHERE clause.',
    ],
  ] as const) {
    await refuses(t, `SELECT * FROM mistakes ${rest} ORDER BY year`, message);
  }
  await refuses(
    t,
    "SELECT * FROM mistakes WHERE artist = 'a' ORDER BY title",
    'Attribute title in ORDER BY clause must be part of the primary key',
  );
  await t.throwsAsync(execute('SELECT * FROM absent'), { name: 'ResourceNotFoundException' });
});

test('PartiQL: each statement of a batch succeeds or fails independently', async (t) => {
  await createTable('batches', false);
  const batch = async (...statements: string[]) => {
    const Statements = statements.map((Statement) => ({ Statement, ConsistentRead: true }));
    const command = new BatchExecuteStatementCommand({
      Statements,
      ReturnConsumedCapacity: 'TOTAL',
    });
    const { Responses: responses, ConsumedCapacity: capacity } = await client.send(command);
    return { responses, capacity };
  };
  const TableName = 'batches';
  const insert = (name: string) => `INSERT INTO batches VALUE {'artist': '${name}'}`;
  await execute(insert('old'));
  const { responses, capacity } = await batch(
    insert('new'),
    insert('old'),
    "UPDATE batches SET a = 1 WHERE artist = 'gone'",
    'UPDATE batches SET a = 1',
    "DELETE FROM gone WHERE artist = 'a'",
    'SELEC * FROM batches',
  );
  t.deepEqual(
    responses?.map(({ Error: error, TableName: table }) => [error?.Code, table]),
    [
      [undefined, TableName],
      ['DuplicateItem', TableName],
      ['ConditionalCheckFailed', TableName],
      ['ValidationError', undefined],
      ['ResourceNotFound', undefined],
      ['ValidationError', undefined],
    ],
  );
  t.deepEqual(capacity, [{ TableName, CapacityUnits: 1 }]);
  const read = (name: string) => `SELECT * FROM batches WHERE artist = '${name}'`;
  const { responses: found } = await batch(read('old'), read('gone'), 'SELECT * FROM batches');
  t.deepEqual(found?.slice(0, 2), [{ TableName, Item: { artist: 'old' } }, { TableName }]);
  t.regex(found?.[2]?.Error?.Message ?? '', /must specify the primary key in the where clause/);
  await t.throwsAsync(batch(read('old'), insert('x')), { message: /^Read and write requests/ });
  await t.throwsAsync(batch(insert('x'), insert('x')), { message: /contains duplicates$/ });
  t.deepEqual(await find(read('x')), []);
});

test('PartiQL: ExecuteTransaction applies its statements atomically', async (t) => {
  await createTable('accounts', false);
  const transact = async (...statements: string[]) => {
    const TransactStatements = statements.map((Statement) => {
      return { Statement, ReturnValuesOnConditionCheckFailure: 'ALL_OLD' } as const;
    });
    const command = new ExecuteTransactionCommand({ TransactStatements });
    return (await client.send(command)).Responses;
  };
  const insert = (name: string) => `INSERT INTO accounts VALUE {'artist': '${name}', 'sum': 10}`;
  const add = (name: string, sum: number) =>
    `UPDATE accounts SET "sum" = "sum" + ${sum} WHERE artist = '${name}'`;
  const hasSum = (name: string, sum: number) =>
    `EXISTS(SELECT * FROM accounts WHERE artist = '${name}' AND "sum" >= ${sum})`;
  const read = (name: string) => `SELECT "sum" FROM accounts WHERE artist = '${name}'`;
  const fails = async (statements: string[], codes: (string | undefined)[]) => {
    const error = await t.throwsAsync(transact(...statements), {
      name: 'TransactionCanceledException',
    });
    const { CancellationReasons: reasons } = error as TransactionCanceledException;
    t.deepEqual(
      reasons?.map(({ Code: code }) => code),
      codes,
    );
  };
  t.deepEqual(await transact(insert('a'), insert('b'), insert('c')), []);
  t.deepEqual(await transact(hasSum('c', 10), add('a', -5), add('b', 5)), []);
  await fails([hasSum('c', 11), add('a', -5)], ['ConditionalCheckFailed', 'None']);
  await fails([add('a', -5), insert('b')], ['None', 'DuplicateItem']);
  await fails([add('a', -5), 'UPDATE accounts SET a = 1'], ['None', 'ValidationError']);
  await fails([add('a', -5), "DELETE FROM gone WHERE a = 'a'"], ['None', 'ResourceNotFound']);
  const found = [{ Item: { sum: 5 } }, { Item: { sum: 15 } }, {}];
  t.deepEqual(await transact(read('a'), read('b'), read('nobody')), found);
  const start = 'Validation failed in TransactStatements';
  for (const [statements, message] of [
    [
      [read('a'), add('a', 1)],
      'ExecuteTransaction API does not support both read and write operations in the same request.',
    ],
    [
      [add('a', 1), 'UPDATE WHERE'],
      `${start}[1]: Statement wasn't well formed, can't be processed: Expected identifier for simple path`,
    ],
    [
      ['SELECT * FROM accounts'],
      `${start}[0]: Select statements within ExecuteTransaction must specify the primary key in the where clause.`,
    ],
    [
      ["EXISTS(SELECT * FROM accounts WHERE artist = 'a')"],
      `${start}[0]: EXISTS() must contain a single item read with additional condition`,
    ],
    [
      [`${add('a', 1)} RETURNING ALL NEW *`],
      `${start}[0]: RETURNING clause is not supported in ExecuteTransaction.`,
    ],
    [
      [add('a', 1), add('a', 1)],
      'Transaction request cannot include multiple operations on one item',
    ],
  ] as const) {
    await t.throwsAsync(transact(...statements), { name: 'ValidationException', message }, message);
  }
  await refuses(t, hasSum('a', 1), 'EXISTS can only be used in ExecuteTransaction write requests.');
});

test('PartiQL: faults are injected into each statement of a batch independently', async (t) => {
  await createTable('faulty', false);
  const drawn: string[] = [];
  let isNext = true;
  const draw = (kind: string) => {
    drawn.push(kind);
    if (kind !== 'throttled') return false;
    isNext = !isNext;
    return isNext;
  };
  const begin = () => ({ ...undisturbed, draw });
  const faults = {
    options: {},
    isOn: true,
    log: { requestCount: 0 },
    begin,
    mayInject: () => true,
  };
  const faulty = await DynamoServer.open(cluster, { port: 0, faults });
  const hasty = open(faulty.url);
  t.teardown(async () => {
    hasty.destroy();
    await faulty.close();
  });
  const Statement = "SELECT * FROM faulty WHERE artist IN ['a', 'b']";
  await hasty.send(new ExecuteStatementCommand({ Statement }));
  t.deepEqual(
    drawn,
    ['throttled', 'staleReads'],
    'faults are drawn once for all reads of a statement',
  );
  await t.throwsAsync(hasty.send(new ExecuteStatementCommand({ Statement })), {
    name: 'ThrottlingException',
  });
  const Statements = ['a', 'b'].map((artist) => {
    return { Statement: `INSERT INTO faulty VALUE {'artist': '${artist}'}` };
  });
  const batch = await hasty.send(new BatchExecuteStatementCommand({ Statements }));
  t.deepEqual(
    batch.Responses?.map(({ Error: error }) => error?.Code),
    [undefined, 'ThrottlingError'],
  );
  t.deepEqual(await find('SELECT * FROM faulty'), [{ artist: 'a' }]);
});
