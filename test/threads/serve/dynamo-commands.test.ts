/**
 * Tests the DynamoDB API with Python's boto3 and the AWS CLI. Each test is skipped if its client is missing.
 * The Debian packages are python3-boto3 and awscli.
 */

import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import { serve } from '../../../lib/emulators/serve.ts';
import { limitPages } from '../../helpers/runner/ask-until.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { openServedCluster } from '../../helpers/serve/served-cluster.ts';

const run = promisify(execFile);

/** This environment keeps the clients from looking for settings and credentials elsewhere. */
const env = {
  PATH: process.env.PATH,
  AWS_ACCESS_KEY_ID: 'test',
  AWS_SECRET_ACCESS_KEY: 'test',
  AWS_DEFAULT_REGION: 'eu-central-1',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_PAGER: '',
};

const works = (command: string, ...args: readonly string[]) =>
  spawnSync(command, args, { env }).status === 0;
// The package is for the system's Python, and there may be another one.
const python = ['python3', '/usr/bin/python3'].find((name) => works(name, '-c', 'import boto3'));

const cluster = await openServedCluster();
const server = await serve(cluster, { port: 0 });

test.before(() => server.setFaults({ partialBatches: 0.5 }));

test.after.always(async () => {
  await server.close();
  await cluster.close();
});

needing(
  'boto3',
  python !== undefined,
  test,
)('a Python application that uses boto3 works against the DynamoDB API', async (t) => {
  t.timeout(230_000);
  const program = path.join(import.meta.dirname, '../../helpers/serve/boto3-program.py');
  await t.notThrowsAsync(run(python!, [program, server.url], { env }));
});

const testWithAws = needing('aws', works('aws', '--version'), test);

testWithAws('the AWS CLI creates, writes to, queries and deletes a table', async (t) => {
  t.timeout(230_000);
  const TableName = 'music';
  const aws = async (operation: string, input: object = {}, ...more: readonly string[]) => {
    const words = operation.split(' ');
    const given = words[0] === 'wait' ? [] : ['--cli-input-json', JSON.stringify(input)];
    const args = ['--endpoint-url', server.url, 'dynamodb', ...words, ...given, ...more];
    return (await run('aws', [...args, '--output', 'json'], { env })).stdout;
  };
  const table = ['--table-name', TableName];
  const index = (name: string, attribute: string) =>
    `IndexName=${name},KeySchema=[{AttributeName=${attribute},KeyType=HASH}],Projection={ProjectionType=ALL}`;
  const attributes = ['artist', 'song', 'album'];
  await run(
    'aws',
    [
      ...['--endpoint-url', server.url, 'dynamodb', 'create-table', ...table],
      '--attribute-definitions',
      ...attributes.map((name) => `AttributeName=${name},AttributeType=S`),
      ...['--key-schema', 'AttributeName=artist,KeyType=HASH', 'AttributeName=song,KeyType=RANGE'],
      ...['--billing-mode', 'PAY_PER_REQUEST', '--global-secondary-indexes'],
      ...[index('byAlbum', 'album'), index('bySong', 'song')],
    ],
    { env },
  );
  await aws('wait table-exists', {}, ...table);
  const songs = ['a', 'b', 'c', 'd', 'e'].map((song) => ({
    artist: { S: 'ann' },
    song: { S: song },
    album: { S: 'first' },
  }));
  let RequestItems = { [TableName]: songs.map((Item) => ({ PutRequest: { Item } })) };
  const isBatch = limitPages();
  while (isBatch(Object.keys(RequestItems).length > 0)) {
    RequestItems = JSON.parse(await aws('batch-write-item', { RequestItems })).UnprocessedItems;
  }
  const condition = {
    TableName,
    Item: songs[0],
    ConditionExpression: 'attribute_not_exists(song)',
  };
  await t.throwsAsync(aws('put-item', condition), { message: /ConditionalCheckFailedException/ });
  const query = {
    TableName,
    IndexName: 'byAlbum',
    KeyConditionExpression: 'album = :album',
    ExpressionAttributeValues: { ':album': { S: 'first' } },
  };
  const pages: string[][] = [];
  let token: string | undefined;
  do {
    const start = token === undefined ? [] : ['--starting-token', token];
    const page = JSON.parse(
      await aws('query', query, '--max-items', '3', '--page-size', '2', ...start),
    );
    pages.push(page.Items.map((item: (typeof songs)[0]) => item.song.S));
    token = page.NextToken;
  } while (token !== undefined);
  t.deepEqual(pages, [
    ['a', 'b', 'c'],
    ['d', 'e'],
  ]);
  await aws('delete-table', { TableName });
  await aws('wait table-not-exists', {}, ...table);
});
