/**
 * `ringlet try`, with the example shop from the guide and with test commands that it must reject.
 */
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { runCommand } from '../helpers/command/command.ts';
import test from '../helpers/runner/serial.ts';

const shopTests = fileURLToPath(new URL('../../examples/shop/shop.test.ts', import.meta.url));
const testing = new URL('../../lib/testing/setup/testing.ts', import.meta.url).href;
const { execPath } = process;

function openFolder(t: ExecutionContext): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-try-test-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  return folder;
}

interface Report {
  readonly requestCount: number;
  readonly failedBefore: readonly string[];
  readonly findings: readonly {
    readonly fault: string;
    readonly severity: string;
    readonly place: string;
    readonly request: string;
    readonly error: string;
    readonly tests: readonly string[];
    readonly withFault: { readonly runs: number; readonly failed: number };
    readonly without: { readonly runs: number; readonly failed: number };
    readonly story: string;
  }[];
  readonly unexplained: readonly string[];
  readonly runs: readonly {
    readonly fault: string;
    readonly outcome: string;
    readonly failed: readonly string[];
    readonly metCount: number;
    readonly requests: readonly string[];
    readonly met: Readonly<Record<string, number>>;
    readonly repeat: string;
  }[];
}

/** Returns the source location of the request that contains this text. */
function lineOf(file: string, text: string): string {
  const lines = fs.readFileSync(file, 'utf8').split('\n');
  const end = lines.findIndex((line) => line.includes(text));
  const line = lines.slice(0, end + 1).findLastIndex((one) => /\bawait (?:db|redis)\./.test(one));
  return `${path.relative(process.cwd(), file)}:${line + 1}`;
}

test('ringlet try finds the five bugs of the example shop at their call sites, even with ringlet/testing [slow]', async (t) => {
  const logs = openFolder(t);
  const command = [execPath, '--import', testing, '--test', shopTests];
  const { status, stdout, stderr } = await runCommand([
    ...['try', '--json', '--logs', logs, '--seed', '7', '--', ...command],
  ]);
  t.is(status, 1, stderr);
  const { findings, runs, unexplained, failedBefore } = JSON.parse(stdout) as Report;
  t.deepEqual([unexplained, failedBefore], [[], []]);
  const shop = fileURLToPath(new URL('../../examples/shop/shop.ts', import.meta.url));
  const line = (text: string) => lineOf(shop, text);
  const found = findings.map(({ fault, request, place }) => [fault, request, place]);
  t.deepEqual(found.toSorted(), [
    ['conflicts', 'TransactWriteItems books', line('new TransactWriteCommand')],
    ['late-indexes', 'Query orders/byState', line('new QueryCommand')],
    ['lost-answers', 'UpdateItem pages', line("TableName: 'pages'")],
    ['partial-batches', 'BatchWriteItem books', line('new BatchWriteCommand')],
    ['stale-reads', 'GetItem carts', line('new GetCommand')],
  ]);
  for (const { fault, severity, withFault, without } of findings) {
    // The requests prove the other mistakes, so only stale reads need confirmation runs.
    const runs = ['stale-reads', 'late-indexes'].includes(fault) ? 2 : 1;
    t.deepEqual(
      [withFault, without],
      [
        { runs, failed: runs },
        { runs, failed: 0 },
      ],
      fault,
    );
    t.is(severity, fault === 'conflicts' ? 'warning' : 'error');
  }
  const lost = findings.find(({ fault }) => fault === 'lost-answers')!;
  t.deepEqual(lost.tests, ['each visit counts once']);
  t.regex(lost.error, /^AssertionError: \d !== 3$/);
  const story = fs.readFileSync(lost.story, 'utf8');
  t.regex(story, /^1\. `.*shop\.ts:\d+`: UpdateItem .*the response was lost/m);
  t.regex(story, /^2\. .* \(automatic retry\): succeeded \(`visits: 1 → 2`\)$/m);
  t.regex(story, /^# UpdateItem is not idempotent: it is applied twice when the client retries$/m);
  t.regex(story, /docs\.aws\.amazon\.com/);
  t.regex(
    story,
    /^npx ringlet try --only lost-answers --seed 7 .* --test 'each visit counts once' -- /m,
  );
  t.is(runs.find(({ fault }) => fault === 'conflicts')!.outcome, 'failed');
  t.deepEqual(
    runs.filter(({ metCount }) => metCount === 0).map(({ fault }) => fault),
    ['small-pages'],
  );
});

test('ringlet try passes the corrected example shop, even with mixed faults [slow]', async (t) => {
  const options = ['--only', 'stale-reads,lost-answers,conflicts,mixed', '--mixed', '2'];
  const { status, stdout } = await runCommand(
    [
      ...[
        'try',
        '--json',
        ...options,
        '--logs',
        openFolder(t),
        '--',
        execPath,
        '--test',
        shopTests,
      ],
    ],
    { env: { SHOP: './fixed.ts' } },
  );
  t.is(status, 0, stdout);
  const { runs } = JSON.parse(stdout) as Report;
  t.deepEqual(
    runs.map(({ fault, outcome }) => [fault, outcome]),
    [
      ['conflicts', 'passed'],
      ['lost-answers', 'passed'],
      ['stale-reads', 'passed'],
      ['mixed', 'passed'],
      ['mixed', 'passed'],
    ],
  );
  for (const { met, metCount } of runs.filter(({ fault }) => fault === 'mixed')) {
    // These faults affect every request, and no request is counted twice.
    t.is(metCount, met.killed ?? met.latencyMs ?? metCount);
    t.true(metCount > 0);
  }
});

test('the bugs in a Redis rate limiter and lock are found, and the fixed versions pass [slow]', async (t) => {
  const file = fileURLToPath(new URL('../../examples/limits/limits.test.ts', import.meta.url));
  const limits = fileURLToPath(new URL('../../examples/limits/limits.ts', import.meta.url));
  const command = ['try', '--logs', openFolder(t), '--', execPath, '--test', file];
  const { stdout } = await runCommand(command);
  for (const [text, request] of [
    ['redis.eval(script, 1, `orders', 'EVAL orders:ann'],
    ['redis.set(name, owner', 'SET report'],
  ] as const) {
    t.regex(
      stdout,
      new RegExp(`${lineOf(limits, text)}  error  .*\\n +lost-answers, ${request}, `),
    );
  }
  const fixed = await runCommand(command, { env: { LIMITS: './fixed.ts' } });
  t.is(fixed.status, 0, fixed.stdout);
});

/** Returns a program that sends one request to the server and then runs `then`. */
const asking = (then: string) =>
  `await fetch(process.env.AWS_ENDPOINT_URL_DYNAMODB, { method: 'POST', headers: { 'content-type': 'application/json', 'x-amz-target': 'DynamoDB_20120810.ListTables', 'x-amz-date': 'x', authorization: 'AWS4- Credential=x SignedHeaders=x Signature=x' }, body: '{}' }); ${then}`;

const mistakes: [name: string, options: string[], program: string, message: RegExp][] = [
  ['that sends no requests', [], '0', /The tests sent no requests to Ringlet's server/],
  [
    'that fails without faults',
    [],
    asking("throw new Error('never well')"),
    /failed before any fault was injected.*never well/,
  ],
  [
    'that fails before its first request',
    [],
    "throw new Error('refused')",
    /: Error: refused .*\. The tests sent no requests/,
  ],
  [
    'that fails silently',
    [],
    asking('process.exit(3)'),
    /before any fault was injected and printed nothing\. Make the command pass on its own first\.\n$/,
  ],
  [
    'that a signal kills',
    [],
    asking("process.kill(process.pid, 'SIGTERM'); await new Promise(() => {})"),
    /were killed by SIGTERM before any fault/,
  ],
  [
    'that never exits',
    ['--timeout', '2'],
    'setInterval(() => {}, 1000)',
    /timed out before any fault/,
  ],
  [
    'if the log directory cannot be created',
    ['--logs', '/dev/null/logs'],
    '0',
    /^ringlet: Cannot create the log directory .*\n$/,
  ],
  [
    'if no fault is selected',
    ['--only', 'mixed', '--mixed', '0'],
    '0',
    /--mixed 0 selects no runs/,
  ],
  [
    'if --only has an unknown fault',
    ['--only', 'rain'],
    '0',
    /Unknown fault "rain" in --only\. Valid faults are: .*stale-reads/,
  ],
];

for (const [name, options, program, message] of mistakes) {
  test(`ringlet try rejects a program ${name} [slow]`, async (t) => {
    const given = ['try', '--logs', openFolder(t), ...options, '--'];
    const { status, stderr } = await runCommand([
      ...[...given, execPath, '--input-type=module', '--eval', program],
    ]);
    t.is(status, 2);
    t.regex(stderr, message);
  });
}

test('ringlet try suggests --port if its port is in use', async (t) => {
  await using server = net.createServer();
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as net.AddressInfo;
  const given = ['try', '--logs', openFolder(t), '--port', String(port), '--', execPath];
  const { status, stderr } = await runCommand(given);
  t.is(status, 2);
  t.is(stderr, `ringlet: Port ${port} is in use. Choose another port with --port.\n`);
});

test('a fault that applies to no request is reported as untested [slow]', async (t) => {
  const options = ['--only', 'conflicts', '--logs', openFolder(t)];
  const program = [execPath, '--input-type=module', '--eval', asking('')];
  const { status, stdout } = await runCommand(['try', ...options, '--', ...program]);
  t.is(status, 3);
  t.regex(stdout, /^Nothing meaningful was tested/m);
  t.regex(stdout, /^Faults not tested, because they applied to no request: conflicts\.$/m);
});

test('injected faults are reported even if the test process is killed afterwards, as Vitest does [slow]', async (t) => {
  const logs = openFolder(t);
  const program = `
    import { server } from ${JSON.stringify(testing)};
    ${asking('')}
    await server.reset();
    process.kill(process.pid, 'SIGKILL');`;
  const runner = `child_process.spawnSync(${JSON.stringify(execPath)}, ['--input-type=module', '--eval', ${JSON.stringify(program)}])`;
  const { status, stdout, stderr } = await runCommand([
    ...['try', '--only', 'slow-links', '--logs', logs, '--', execPath, '--eval', runner],
  ]);
  t.is(status, 0, stderr);
  t.regex(stdout, /^Faults injected \(number of requests\): slow-links \(1\)\.$/m);
  const files = ['none.faults', 'none.log', 'slow-links.faults', 'slow-links.log'];
  const left = fs.readdirSync(logs).filter((name) => !name.startsWith('.'));
  t.deepEqual(left.toSorted(), files);
});

test('faults are injected into each test, even if the previous test sent the same requests [slow]', async (t) => {
  const file = fileURLToPath(new URL('../helpers/serve/impatient-tests.ts', import.meta.url));
  const options = ['--json', '--only', 'lost-answers', '--logs', openFolder(t)];
  const { stdout } = await runCommand([
    ...['try', ...options, '--', execPath, '--import', testing, '--test', file],
  ]);
  const { runs } = JSON.parse(stdout) as Report;
  t.like(runs, [{ fault: 'lost-answers', metCount: 2, failed: ['one', 'other'] }]);
});

test('tests that always fail or are flaky are not blamed on a fault [slow]', async (t) => {
  const file = fileURLToPath(new URL('../helpers/serve/unsteady-tests.ts', import.meta.url));
  const folder = openFolder(t);
  process.env.UNSTEADY_FOLDER = folder;
  const command = ['try', '--json', '--logs', folder, '--', execPath, '--test', file];
  const { status, stdout, stderr } = await runCommand(command);
  t.is(status, 1, stderr);
  const { failedBefore, findings, unexplained } = JSON.parse(stdout) as Report;
  t.deepEqual(failedBefore, ['fails always']);
  t.deepEqual(unexplained, ['fails in the second run']);
  t.deepEqual(
    findings.map(({ tests }) => tests),
    [['counts twice']],
  );
});

test('process.exit() in a test hides no earlier failure, and puts of new items get no injected conflicts [slow]', async (t) => {
  const file = fileURLToPath(new URL('../helpers/serve/ending-tests.ts', import.meta.url));
  const command = ['try', '--json', '--logs', openFolder(t), '--', execPath, file];
  const { status, stdout, stderr } = await runCommand(command);
  t.is(status, 1, stderr);
  const { findings, runs } = JSON.parse(stdout) as Report;
  t.deepEqual(
    findings.map(({ fault, tests }) => [fault, tests]),
    [['lost-answers', ['counts twice']]],
  );
  t.like(
    runs.find(({ fault }) => fault === 'conflicts'),
    { metCount: 1 },
  );
});

test('requests for AWS are redirected to the server, and call sites are found in older JavaScript too', async (t) => {
  const file = fileURLToPath(new URL('../helpers/serve/leading-away.ts', import.meta.url));
  const program = fileURLToPath(new URL('../helpers/serve/older-program.ts', import.meta.url));
  const options = ['--only', 'lost-answers', '--port', '0', '--logs', openFolder(t)];
  const command = ['try', '--json', ...options, '--', execPath, '--test', file];
  const { status, stdout, stderr } = await runCommand(command);
  t.is(status, 1, stderr);
  const { findings, requestCount } = JSON.parse(stdout) as Report;
  t.is(requestCount, 2);
  const lines = fs.readFileSync(program, 'utf8').split('\n');
  const line = lines.findIndex((one) => one.includes('client.send(')) + 1;
  t.deepEqual(
    findings.map(({ place }) => place),
    [`${path.relative(process.cwd(), program)}:${line}`],
  );
});

test('a server that the tests leave running is killed before the next run [slow]', async (t) => {
  await using free = net.createServer();
  await once(free.listen(0, '127.0.0.1'), 'listening');
  const { port } = free.address() as net.AddressInfo;
  process.env.LEFT_PORT = String(port);
  await new Promise((resolve) => free.close(resolve));
  const options = ['--only', 'slow-links', '--logs', openFolder(t)];
  const file = fileURLToPath(new URL('../helpers/serve/leaving-server.ts', import.meta.url));
  const command = ['try', ...options, '--', execPath, file];
  const { status, stdout, stderr } = await runCommand(command);
  t.is(status, 0, `${stdout}${stderr}`);
});

// This test runs alone, because under load even a run without faults may exceed the timeout.
test('a hang or a process exit under a fault is traced to its request [slow]', async (t) => {
  const file = fileURLToPath(new URL('../helpers/serve/fragile-program.ts', import.meta.url));
  const run = (end: string) => {
    process.env.FRAGILE_END = end;
    const options = ['--only', 'lost-answers', '--timeout', '6', '--logs', openFolder(t)];
    return runCommand(['try', ...options, '--', execPath, file]);
  };
  const [hung, ended] = [await run('hang'), await run('exit')];
  t.is(hung.status, 1, `${hung.stdout}${hung.stderr}`);
  t.regex(hung.stdout, /lost-answers, INCR visits, 1 test failed: the tests timed out/);
  t.is(ended.status, 1, `${ended.stdout}${ended.stderr}`);
  t.regex(ended.stdout, /lost-answers, INCR visits, 1 test failed: too many visits/);
});
