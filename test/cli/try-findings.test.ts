/** The findings that `ringlet try` makes from the requests alone, and its options for CI. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import test from '../helpers/runner/serial.ts';

const store = 'test/helpers/serve/careless-store.ts';
const similar = 'test/helpers/serve/severity-store.ts';

function openFolder(t: ExecutionContext): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-try-test-'));
  t.teardown(() => fs.rmSync(folder, { recursive: true, force: true }));
  return folder;
}

async function tryStore(folder: string, ...options: string[]) {
  const given = ['try', '--json', '--port', '0', '--logs', folder, ...options];
  const tests = [process.execPath, '--test', 'test/helpers/serve/careless-tests.ts'];
  const result = await runCommand([...given, '--test-code', `!${store}`, '--', ...tests]);
  const report = JSON.parse(result.stdout || '{}') as {
    findings: Record<string, string>[];
    requestCount: number;
    outdatedBaseline: object[];
  };
  return { ...result, ...report };
}

test('ringlet try finds bugs that no test detects in two runs, and reports each once [slow]', async (t) => {
  const folder = openFolder(t);
  const sarif = path.join(folder, 'new', 'findings.sarif');
  const { status, stderr, findings } = await tryStore(folder, '--sarif', sarif, '--annotations');
  t.is(status, 1, stderr);
  t.deepEqual(
    findings.map((one) => [one.severity, one.rule, one.function]),
    [
      ['error', 'ignored-page', 'firstPage'],
      ['error', 'repeated-page', 'endlessLoop'],
      ['error', 'dropped-unprocessed', 'getMany'],
      ['error', 'lost-update', 'join'],
      ['warning', 'invalid-table', ''],
    ],
  );
  t.is(stderr.match(/^Run \d/gm)!.length, 2);
  const story = fs.readFileSync(findings[3]!.story!, 'utf8');
  t.regex(story, /^> +\d+ \| +await db\.put\(/m);
  t.regex(story, /^2\. Another client changes the item \(`players: \["ann"\] → /m);
  t.true(story.includes('```` joins ``` <b>100%</b> [x](y) ::error:: ````'), story);
  t.is(stderr.match(/^::(?:error|warning) file=test\/helpers\/serve\/careless-/gm)!.length, 5);
  t.regex(stderr, /<b>100%25<\/b>/);
  const [{ results }] = JSON.parse(fs.readFileSync(sarif, 'utf8')).runs;
  t.is(results[3].locations[0].physicalLocation.artifactLocation.uri, store);
  t.true(results[3].message.text.includes('\\[x\\](y)'));
});

test('a baseline accepts findings by their function, and keeps the entries that were not tested [slow]', async (t) => {
  const folder = openFolder(t);
  const file = path.join(folder, 'baseline.json');
  const entry = { fault: 'lost-updates', operation: 'PutItem', file: store, function: 'join' };
  const [accepted, fixed, untested] = [
    { ...entry, code: 'an earlier version', reason: 'One writer.' },
    { ...entry, function: 'leave' },
    { ...entry, fault: 'conflicts' },
  ];
  const text = JSON.stringify({ version: 1, accepted: [accepted, fixed, untested] });
  fs.writeFileSync(file, `\ufeff${text}\r\n`);
  const options = ['--only', 'lost-updates', '--baseline', file];
  t.like(await tryStore(folder, ...options), { status: 0, outdatedBaseline: [fixed] });
  t.like(await tryStore(folder, ...options, '--update-baseline'), { status: 0 });
  const updated = JSON.parse(fs.readFileSync(file, 'utf8')).accepted;
  t.is(updated.length, 2);
  t.like(updated, [untested, { ...entry, reason: 'One writer.' }]);
});

async function trySeverities(t: ExecutionContext, options: string[]) {
  const given = ['try', '--port', '0', '--logs', openFolder(t), '--test-code', `!${similar}`];
  const tests = [process.execPath, '--test', 'test/helpers/serve/severity-tests.ts'];
  return runCommand([...given, ...options, '--', ...tests]);
}

function summarize(stdout: string): string[] {
  const { findings } = JSON.parse(stdout) as { findings: Record<string, string>[] };
  return findings.map((one) => `${one.severity} ${one.rule} ${one.function}`.trim());
}

test('a failed test makes a finding an error, and correct code gets a note at most [slow]', async (t) => {
  const only = 'small-pages,partial-batches,table-definitions';
  const { status, stdout, stderr } = await trySeverities(t, ['--json', '--only', only]);
  t.is(status, 1, stderr);
  t.deepEqual(summarize(stdout), [
    'error ignored-page brokenLoop',
    'error unretried-batch brokenRetry',
    'warning ignored-page firstPage',
    'warning invalid-table',
    'note returned-page wholePage',
    'note unretried-batch wholeBatch',
  ]);
});

test('an injected stale read does not mask a pagination bug in the same request [slow]', async (t) => {
  const options = ['--json', '--only', 'small-pages,stale-reads', '--test', 'firstPage'];
  const { stdout } = await trySeverities(t, options);
  t.deepEqual(summarize(stdout), ['warning ignored-page firstPage']);
});

test('each unconditional read-modify-write is reported as one lost update, which a baseline can accept by its caller [slow]', async (t) => {
  const file = path.join(openFolder(t), 'baseline.json');
  const entry = { fault: 'lost-updates', operation: 'UpdateItem', file: similar };
  const accepted = ['ship', 'cancel'].map((name) => ({ ...entry, function: name }));
  fs.writeFileSync(file, JSON.stringify({ version: 1, accepted }));
  const options = ['--json', '--only', 'lost-updates', '--baseline', file];
  const { stdout } = await trySeverities(t, options);
  t.deepEqual(summarize(stdout), [
    'error lost-update buy',
    'error lost-update addFirstTag',
    'error lost-update countFirstView',
    'warning lost-update buyAfterOrder',
    'warning lost-update evict',
    'warning lost-update mark',
    'warning lost-update claim',
    'warning lost-update replace',
  ]);
  t.true(JSON.parse(stdout).findings[5].isAccepted);
});

test('ringlet try exits with 3 if most tests fail without faults [slow]', async (t) => {
  process.env.BREAKS_TESTS = 'yes';
  t.teardown(() => {
    delete process.env.BREAKS_TESTS;
  });
  const { status, stdout } = await trySeverities(t, ['--only', 'lost-updates']);
  t.is(status, 3);
  t.regex(stdout, /The first error was: Error: no fixture/);
  t.regex(stdout, /Too few tests/);
});

test('--test runs only the named test [slow]', async (t) => {
  const result = await tryStore(openFolder(t), '--only', 'small-pages', '--test', 'users');
  // The setup sends six requests.
  t.like(result, { status: 1, requestCount: 7, findings: [{ request: 'Scan users' }] });
  t.is(result.findings.length, 1);
});

test('tests that fail whenever AWS_REGION is set are run without it [slow]', async (t) => {
  const { env } = process;
  process.env = { ...env, REJECTS_REGION: 'yes', AWS_REGION: '' };
  t.teardown(() => {
    process.env = env;
  });
  const { status, stderr, findings } = await tryStore(openFolder(t), '--only', 'lost-updates');
  t.is(status, 1, stderr);
  t.like(findings, [{ function: 'join' }]);
});

test('ringlet try exits with 3 if --budget expires during the first run [slow]', async (t) => {
  const given = ['try', '--port', '0', '--logs', openFolder(t), '--budget', '1s', '--'];
  const result = await runCommand([...given, process.execPath, '-e', 'setInterval(() => {}, 1e3)']);
  t.is(result.status, 3, result.stderr);
  t.regex(result.stdout, /The time budget .* was reached/);
});

test('a corrupt baseline is rejected before the tests run, and is not overwritten', async (t) => {
  const file = path.join(openFolder(t), 'baseline.json');
  for (const [text, message] of [
    ['{"version":1,"accepted":[', /is not valid JSON/],
    ['null', /must be an object/],
    ['{"version":2}', /has version 2.*Upgrade/],
    ['{"version":1,"accepted":[{"fault":"x"}]}', /has no "operation" string in entry 1/],
    ['{\n<<<<<<< HEAD\n', /merge conflict/],
  ] as const) {
    fs.writeFileSync(file, text);
    const given = ['try', '--baseline', file, '--update-baseline', '--', 'false'];
    const { status, stderr } = await runBriefly(given);
    t.is(status, 2);
    t.regex(stderr, message);
    t.is(fs.readFileSync(file, 'utf8'), text);
  }
});
