/**
 * `ringlet try` on small projects in temporary directories: tests that start their own emulator,
 * tests that run under pytest, and transactions that only create items.
 */
import { execFile, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { type CommandResult, commandLine } from '../helpers/command/command.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import test from '../helpers/runner/serial.ts';

const nodeTests = [process.execPath, '--test', 'app.test.mjs'];

/** Keeps the machine's AWS settings and pytest plugins out of the projects. */
const env = {
  ...process.env,
  AWS_ACCESS_KEY_ID: 'test',
  AWS_SECRET_ACCESS_KEY: 'test',
  AWS_CONFIG_FILE: os.devNull,
  AWS_SHARED_CREDENTIALS_FILE: os.devNull,
  AWS_EC2_METADATA_DISABLED: 'true',
  PYTEST_DISABLE_PLUGIN_AUTOLOAD: '1',
  // pytest truncates its summary to the terminal's width, except in CI.
  COLUMNS: '80',
  CI: undefined,
  BUILD_NUMBER: undefined,
};

const python = ['python3', '/usr/bin/python3'].find(
  (name) => spawnSync(name, ['-c', 'import boto3, pytest'], { env }).status === 0,
);

const usersTable = {
  TableName: 'users',
  BillingMode: 'PAY_PER_REQUEST',
  KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
};

/** Writes a project that can import this repository's packages, and returns its directory. */
function writeProject(t: ExecutionContext, files: Record<string, string>): string {
  const folder = fs.realpathSync(fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-try-test-')));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  const packages = path.join(import.meta.dirname, '../../node_modules');
  fs.symlinkSync(packages, path.join(folder, 'node_modules'), 'junction');
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(path.join(folder, name), text);
  return folder;
}

async function tryProject(cwd: string, fault: string, tests: readonly string[]) {
  const given = ['try', '--json', '--port', '0', '--logs', 'logs', '--only', fault];
  const [node, ...args] = commandLine([...given, '--', ...tests]);
  const result = await new Promise<CommandResult>((resolve) => {
    const child = execFile(node!, args, { cwd, env }, (_error, stdout, stderr) =>
      resolve({ status: child.exitCode, stdout, stderr }),
    );
  });
  const report = JSON.parse(result.stdout || '{}') as {
    findings: Record<string, string>[];
    failedBefore: string[];
  };
  return { ...result, ...report };
}

/** Application code that handles small pages correctly. */
const app = `
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { DynamoDBDocument } from '@aws-sdk/lib-dynamodb';

export function connect(endpoint) {
  return DynamoDBDocument.from(new DynamoDBClient({ region: 'local', endpoint }));
}

export async function addUser(db, id) {
  await db.put({ TableName: 'users', Item: { id, team: 'red' } });
}

export async function listUsers(db) {
  const ids = [];
  let ExclusiveStartKey;
  do {
    const page = await db.scan({ TableName: 'users', ConsistentRead: true, ExclusiveStartKey });
    ids.push(...page.Items.map(({ id }) => id));
    ExclusiveStartKey = page.LastEvaluatedKey;
  } while (ExclusiveStartKey !== undefined);
  return ids.sort();
}

export async function register(db, id, email) {
  const ConditionExpression = 'attribute_not_exists(id)';
  const create = (key) => ({ Put: { TableName: 'users', Item: { id: key }, ConditionExpression } });
  await db.transactWrite({ TransactItems: [create(id), create(email)] });
}
`;

/**
 * The beginning of each project's test file. `withEmulator` listens on the same port in every call.
 * Its server never responds, so a test passes only if `ringlet try` redirects the requests.
 */
const testHeader = `
import assert from 'node:assert/strict';
import net from 'node:net';
import test from 'node:test';
import { CreateTableCommand, ListTablesCommand } from '@aws-sdk/client-dynamodb';
import { addUser, connect, listUsers, register } from './app.mjs';

const usersTable = ${JSON.stringify(usersTable)};
let emulatorPort = 0;

async function withEmulator(use) {
  const emulator = net.createServer((socket) => socket.destroy());
  await new Promise((resolve) => emulator.listen(emulatorPort, '127.0.0.1', resolve));
  emulatorPort = emulator.address().port;
  try {
    await use(connect('http://127.0.0.1:' + emulatorPort));
  } finally {
    await new Promise((resolve) => emulator.close(resolve));
  }
}
`;

function writeNodeProject(t: ExecutionContext, tests: string): string {
  return writeProject(t, { 'app.mjs': app, 'app.test.mjs': testHeader + tests });
}

test('an emulator that the tests restart on the same port is empty each time [slow]', async (t) => {
  const tests = `
for (const ids of [['ann', 'bob'], ['cat', 'dan']]) {
  test('lists only ' + ids.join(' and '), () => withEmulator(async (db) => {
    assert.deepEqual((await db.send(new ListTablesCommand({}))).TableNames, []);
    await db.send(new CreateTableCommand(usersTable));
    for (const id of ids) await addUser(db, id);
    assert.deepEqual(await listUsers(db), ids);
  }));
}
`;
  const result = await tryProject(writeNodeProject(t, tests), 'small-pages', nodeTests);
  t.deepEqual(result.failedBefore, [], result.stderr);
  t.deepEqual(result.findings, []);
  t.is(result.status, 0, result.stderr);
});

test("GetItem finds an item in an indexed table on an emulator's port [slow]", async (t) => {
  const tests = `
test('stores users', () => withEmulator(async (db) => {
  await db.send(new CreateTableCommand({
    ...usersTable,
    AttributeDefinitions: [
      ...usersTable.AttributeDefinitions,
      { AttributeName: 'team', AttributeType: 'S' },
    ],
    GlobalSecondaryIndexes: [{
      IndexName: 'byTeam',
      KeySchema: [{ AttributeName: 'team', KeyType: 'HASH' }],
      Projection: { ProjectionType: 'ALL' },
    }],
  }));
  for (const id of ['ann', 'bob']) await addUser(db, id);
  const { Item } = await db.get({ TableName: 'users', Key: { id: 'ann' } });
  assert.deepEqual(Item, { id: 'ann', team: 'red' });
  assert.deepEqual(await listUsers(db), ['ann', 'bob']);
}));
`;
  const result = await tryProject(writeNodeProject(t, tests), 'small-pages', nodeTests);
  t.deepEqual(result.failedBefore, [], result.stderr);
  t.deepEqual(result.findings, []);
  t.is(result.status, 0, result.stderr);
});

needing(
  'pytest with boto3',
  python !== undefined,
  test,
)("a finding under pytest shows the test's error [slow]", async (t) => {
  const folder = writeProject(t, {
    'users.py': `
def count_users(db):
    return len(db.scan(TableName="users", ConsistentRead=True)["Items"])
`,
    // The long name leaves no room for the error in pytest's summary line.
    'test_users.py': `
import boto3
from users import count_users

def test_count_includes_all_three_users_that_were_stored_during_setup():
    db = boto3.client("dynamodb", region_name="eu-central-1")
    db.create_table(**${JSON.stringify(usersTable)})
    for name in ["ann", "bob", "cat"]:
        db.put_item(TableName="users", Item={"id": {"S": name}})
    assert count_users(db) == 3
`,
  });
  const result = await tryProject(folder, 'small-pages', [python!, '-m', 'pytest']);
  t.is(result.status, 1, result.stderr);
  t.is(result.findings.length, 1);
  t.like(result.findings[0], { rule: 'ignored-page', function: 'count_users' });
  t.regex(result.findings[0]!.error ?? '', /assert 1 == 3/);
});

test('a transaction that only creates items gets a conflict if it has conditions [slow]', async (t) => {
  const tests = `
test('registers a user', async () => {
  const db = connect();
  await db.send(new CreateTableCommand(usersTable));
  await register(db, 'ann', 'ann@example.com');
});
`;
  const { findings, stderr } = await tryProject(writeNodeProject(t, tests), 'conflicts', nodeTests);
  t.deepEqual(
    findings.map((one) => [one.rule, one.function]),
    [['unretried-conflict', 'register']],
    stderr,
  );
});

const smallPagesTest = (body: string) => `
import fs from 'node:fs';
import { CreateTableCommand } from '@aws-sdk/client-dynamodb';
import { addUser, connect, listUsers } from './app.mjs';
const isFirstRun = !fs.existsSync('ran');
fs.writeFileSync('ran', '');
const db = connect();
async function useApplication() {
  await db.send(new CreateTableCommand(${JSON.stringify(usersTable)}));
  for (const id of ['ann', 'bob']) await addUser(db, id);
  await listUsers(db);
}
${body}
`;

test('a test that always fails does not hide a crash under faults [slow]', async (t) => {
  const folder = writeProject(t, {
    'app.mjs': app,
    'app.test.mjs': smallPagesTest(`
console.log('not ok 1 - always fails');
await useApplication();
if (!isFirstRun) process.kill(process.pid, 'SIGKILL');
process.exit(1);`),
  });
  const tests = [process.execPath, 'app.test.mjs'];
  const { status, stderr, failedBefore } = await tryProject(folder, 'small-pages', tests);
  t.deepEqual(failedBefore, ['always fails']);
  t.is(status, 1, stderr);
});

test('tests that can run only once are rejected instead of blamed on faults [slow]', async (t) => {
  const folder = writeProject(t, {
    'app.mjs': app,
    'app.test.mjs': smallPagesTest('if (!isFirstRun) process.exit(1);\nawait useApplication();'),
  });
  const { status, stdout, stderr } = await tryProject(folder, 'small-pages', nodeTests);
  t.is(status, 2);
  t.regex(stdout + stderr, /can run repeatedly/);
});

test('ringlet try invalidates the AWS signature of a request that bypasses it through a mock agent [slow]', async (t) => {
  const folder = writeProject(t, {
    'app.mjs': app,
    'app.test.mjs': smallPagesTest(`
import { once } from 'node:events';
import http from 'node:http';
await useApplication();
const other = http.createServer((request, response) => {
  fs.writeFileSync('authorization', request.headers.authorization);
  response.end();
});
await once(other.listen(0, '127.0.0.1'), 'listening');
class MockAgent extends http.Agent {}
const headers = { 'x-amz-target': 'DynamoDB_20120810.Scan', Authorization: 'AWS4 Signature=ab12' };
const target = { host: '127.0.0.1', port: other.address().port, agent: new MockAgent(), headers };
await once(http.request(target).end(), 'response');
process.exit(0);`),
  });
  await tryProject(folder, 'lost-updates', nodeTests);
  t.is(fs.readFileSync(path.join(folder, 'authorization'), 'utf8'), 'AWS4 Signature=0');
});

needing(
  'pytest with boto3',
  python !== undefined,
  test,
)('boto3 is redirected even if a test clears the environment [slow]', async (t) => {
  const folder = writeProject(t, {
    'test_app.py': `
import os
import boto3

def test_without_environment():
    os.environ.clear()
    keys = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
    client = boto3.client("dynamodb", "local", endpoint_url="http://127.0.0.1:1", **keys)
    client.create_table(**${JSON.stringify(usersTable)})
    client.put_item(TableName="users", Item={"id": {"S": "ann"}})
    os.environ["PYTEST_CURRENT_TEST"] = ""
`,
  });
  const { status, stderr } = await tryProject(folder, 'lost-updates', [python!, '-m', 'pytest']);
  t.is(status, 0, stderr);
});

test('tests can delete a table that was created with deletion protection [slow]', async (t) => {
  const folder = writeProject(t, {
    'app.mjs': app,
    'app.test.mjs': smallPagesTest(`
import { DeleteTableCommand } from '@aws-sdk/client-dynamodb';
await useApplication();
const table = { ...${JSON.stringify(usersTable)}, TableName: 'protected' };
await db.send(new CreateTableCommand({ ...table, DeletionProtectionEnabled: true }));
await db.send(new DeleteTableCommand({ TableName: 'protected' }));`),
  });
  const result = await tryProject(folder, 'table-definitions', nodeTests);
  t.like(result, { status: 0, failedBefore: [], findings: [] }, result.stderr);
  t.deepEqual(result.failedBefore, []);
});
