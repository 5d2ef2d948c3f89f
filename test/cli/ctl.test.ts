/** `ringlet ctl` runs REPL commands on the cluster of an application, which is this process. */
import fs from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { JobQueue } from '../../lib/adapters/jobs.ts';
import { Cluster, string } from '../../lib/index.ts';
import { parseCommand } from '../../lib/local-cluster/repl/repl.ts';
import { openPage } from '../../lib/local-cluster/web-ui/entry.ts';
import { hostOf } from '../../workers/internal.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import { askUntil } from '../helpers/runner/ask-until.ts';
import test from '../helpers/runner/serial.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

async function start(t: ExecutionContext) {
  const dataDir = path.join(quickFolder(t), 'data');
  const cluster = await Cluster.open({
    dataDir,
    shared: true,
    nodes: 6,
    zones: 3,
    zoneLatencyMs: 1,
    partitions: 16,
    durability: 'normal',
  });
  t.teardown(() => cluster.close());
  const run = (args: readonly string[], input = '') =>
    runBriefly(['ctl', '--data', dataDir, ...args], { input });
  const ctl = async (...args: string[]): Promise<string> => {
    const { status, stdout, stderr } = await run(args);
    t.is(status, 0, `${args.join(' ')}: ${stderr}`);
    return stdout;
  };
  return { dataDir, cluster, run, ctl };
}

/** Each step is one session. A step with several lines is passed on stdin. */
const STEPS: readonly (readonly [commands: string, output: RegExp])[] = [
  ['set tea green', /stored/],
  ['put tea black', /siblings/],
  ['assert siblings tea 2', /ok/],
  ['get tea\nput tea white', /stored\n$/],
  ['assert value tea white', /ok/],
  ['force set tea black', /stored/],
  ['set tea white', /stored/],
  ['page', /^http:\/\/127\.0\.0\.1:\d+\/[\da-f]{32}\/$/m],
  ['keys', /^tea$/m],
  ['replicas tea', /white/],
  ['explain tea', /has not recorded any requests/],
  ['trace get tea', /get entries.tea.* read /s],
  ['use map users\nfind-values city Ulm', /ann.*Ulm/],
  ['use map users\ncount\ncount-index city Ulm\ncount-group none', /^1\b.*^1\b.*^0\b/ms],
  ['use map users\nfind city Ulm\ntrace delete ann', /^ann$.* put .*ann/ms],
  ['use map users\ntrace set bob 1', /^(?!.*scan).*\nclient[^\n]* put map users.bob/s],
  ['delete tea', /deleted/],
  ['assert missing tea', /ok/],
  ['buckets', /carts/],
  ['maps', /mails/],
  ['use map old\nset a 1\ndrop old', /dropped map old \(items: 1,/],
  ['location zone-2\nquorum r=1 w=1\nset milk fresh', /stored/],
  ['jobs', /mails/],
  ['job mails one', /waiting/],
  ['job-cancel mails one', /1|one/],
  ['job-retry mails one', /1|one/],
  ['job-pause mails', /paused/i],
  ['job-resume mails', /resumed/i],
  ['job-remove mails one', /1|one/],
  ['corrupt b\nevents', /was corrupted.*salvaged/s],
  ['kill b', /killed/],
  ['assert down b', /ok/],
  ['assert fails freeze b', /ok/],
  ['wipe b', /wiped/],
  ['restart b', /restarted/],
  ['skew a -2s\nskew a 0', /2000 ms behind/],
  ['slow-disk a 7ms', /7 ms/],
  ['link a b latencyMs=9', /latencyMs=9/],
  ['partition zone-1|zone-2,zone-3', /partitioned/],
  ['status', /^(?=.*zone-3)(?=.*\b1 ms)(?=.*7 ms)(?=.*partition)/is],
  ['isolate a', /isolated/],
  ['block b c\nunblock b c', /are blocked.*are removed/s],
  ['heal\nslow-disk a 0', /healed/],
  ['chaos slow-disk for 0.3s\nsleep 0.5s', /slow-disk/],
  ['converge', /converged/i],
  ['repair', /isComplete/],
  ['verify', /divergedCount +0/],
  ['assert converged', /ok/],
  ['stats', /recordCount/],
  ['freeze f', /frozen/],
  ['thaw f', /thawed/],
  // The node that is down keeps the join in progress.
  ['kill f', /killed/],
  ['join x', /Ring change started/],
  ['pause', /paused/],
  ['transfers', /paused until/],
  ['ring', /pending: join x/],
  ['resume', /resumed/],
  ['cancel', /canceled/],
  ['restart f', /restarted/],
  ['wait', /./],
  ['assert up a,b,f', /ok/],
  ['plan\nleave a\npreview\ndiscard', /1 change planned/],
  ['kill c\nplan\nremove c\nreplace d g\nweight a 2\nrack b zone-3\ncommit', /started/],
  ['wait', /./],
  ['sleep 1ms\nhelp\nquit', /Fault injection/],
];

test('every REPL command works from another process', async (t) => {
  const { dataDir, cluster, run, ctl } = await start(t);
  await using _page = await openPage(cluster);
  await cluster.map('users', { indexes: { city: ['city'] } }).set('ann', { city: 'Ulm' });
  await cluster.bucket('carts', { codec: string }).put('ann', 'tea');
  await new JobQueue(cluster, 'mails').add('hello', { id: 'one' });
  const bucket = ['--bucket', 'entries'];
  for (const [commands, output] of STEPS) {
    const result = await (commands.includes('\n')
      ? run(bucket, commands)
      : run([...bucket, ...commands.split(' ')]));
    t.like(result, { status: 0, stderr: '' }, commands);
    t.regex(result.stdout, output, commands);
  }
  t.deepEqual(cluster.nodeIds, [...'abefg']);
  await ctl('backup', `${dataDir} backup`);
  t.true(fs.existsSync(path.join(`${dataDir} backup`, 'cluster.json')));
  t.regex((await run(['--map', 'users', 'watch'])).stderr, /needs an interactive terminal/);

  const lines = STEPS.flatMap(([commands]) => commands.split('\n'));
  const tested = ['backup', 'watch', ...lines.map((line) => parseCommand(line).name)];
  const table: { usage: string }[] = JSON.parse(await ctl('--json', 'help')).commands[0].result;
  t.deepEqual(
    table.filter(({ usage }) => !tested.some((name) => `${usage} `.startsWith(`${name} `))),
    [],
  );
});

test('a REPL script in a client process stays alive until its membership change has finished', async (t) => {
  const { dataDir, cluster } = await start(t);
  t.is((await runCommand(['start', '--data', dataDir], { input: 'join g\nwait\n' })).status, 0);
  t.like(cluster.ring().members.at(-1), { id: 'g', rack: 'zone-1' });
});

test('`ctl wait` returns only after rebalancing has removed the old replicas', async (t) => {
  const { cluster, ctl } = await start(t);
  await cluster
    .map('items')
    .setMany(Array.from({ length: 500 }, (_, index) => [`${index}`, index]));
  await ctl('join', 'g');
  await askUntil(() => cluster.ring().pending.length === 0);
  await ctl('wait');
  t.true(hostOf(cluster).isRingAtRest);
  t.is((await cluster.verify()).strayCount, 0);
});

test('`ctl set` stores keys and values with spaces and quotes exactly as they were passed', async (t) => {
  const { cluster, ctl, run } = await start(t);
  const bucket = cluster.bucket('entries', { codec: string });
  const inBucket = (...args: string[]) => ctl('--bucket', 'entries', ...args);
  for (const text of [
    'a  b',
    ' padded ',
    `it's "quoted"`,
    '"a b"',
    'two\nlines',
    '# \\n',
    '--json',
  ]) {
    await inBucket('--', 'set', text, text);
    t.deepEqual((await bucket.get(text)).siblings, [text]);
    await inBucket('--', 'assert', 'value', text, text);
  }
  await inBucket('trace', 'set', 'green tea', '');
  t.deepEqual((await bucket.get('green tea')).siblings, ['']);
  await inBucket('set "one argument" is a line');
  t.deepEqual(JSON.parse(await inBucket('get', 'one argument', '--json')), {
    commands: [{ command: 'get "one argument"', result: ['is a line'] }],
  });
  await ctl('--map', 'users', 'set', 'ann lee', '{"city": "New York"}');
  t.deepEqual(await cluster.map('users').get('ann lee'), { city: 'New York' });
  await new JobQueue(cluster, 'my mails').add('hello', { id: 'first job' });
  t.regex(await ctl('job', 'my mails', 'first job'), /hello/);
  t.regex(
    (await run(['--bucket', 'entries', 'assert', 'fails', 'get', 'a  b'])).stderr,
    /^assert fails get "a {2}b": .*`get "a {2}b"`/,
  );
});

test('the exit status distinguishes failed commands from invalid ones', async (t) => {
  const { run } = await start(t);
  const cases = [
    [['assert', 'down', 'a'], 1, /Assertion failed/],
    [['statuss'], 2, /Did you mean `status`/],
    [['set', 'tea'], 2, /Usage: set KEY VALUE/],
    [['set tea', 'green', 'leaves'], 2, /Usage: set KEY VALUE/],
    [['plan'], 2, /lasts only for one call/],
    [['--location', 'zone-9', 'status'], 2, /zone-1.*zone-2.*zone-3/],
    [['use', 'users'], 2, /does not affect later calls/],
  ] as const;
  for (const [args, status, message] of cases) {
    const result = await run(args);
    t.is(result.status, status, args.join(' '));
    t.regex(result.stderr, message);
  }
});

test('each command on the default map fails if it probably means the bucket of that name', async (t) => {
  const { dataDir, cluster, run } = await start(t);
  const bucket = cluster.bucket('entries', { codec: string });
  await cluster.map('entries').set('tea', 'green');
  await bucket.set('tea', '1');
  await bucket.set('gone', '1');
  await bucket.delete('gone');
  await cluster.repair();
  const errorCountOf = ({ stderr }: { stderr: string }) =>
    stderr.match(/--bucket entries.*--map entries/g)?.length;
  const suspicious = [
    'delete tea',
    'trace delete tea',
    'assert missing tea',
    'assert siblings tea 0',
    'get tea',
    'keys t',
    'set tea 2',
    'put tea 3',
    'set new 1',
    'assert value tea 3',
  ];
  const input = [...suspicious, 'get gone', 'keys x', 'use map entries', 'get tea'].join('\n');
  t.is(errorCountOf(await run([], input)), suspicious.length);
  t.is(errorCountOf(await runCommand(['start', '--data', dataDir], { input })), suspicious.length);
  t.regex((await run(['assert', 'fails', 'delete', 'tea'])).stderr, /could not be run/);
  t.is(await cluster.map('entries').get('tea'), 'green');
  t.like(await run(['--map', 'entries', '--strict-mode'], input), { status: 0, stderr: '' });
  t.is(errorCountOf(await run([], 'kill zone-1\nfreeze zone-2\nreplicas tea\nthaw zone-2')), 1);
});

test('suspicious edits, queries and deletes fail, and `put` keeps an expiry', async (t) => {
  const { cluster, run } = await start(t);
  const map = cluster.map('tasks', { indexes: { due: 'due' } });
  await map.set('k', { due: new Date(5) }, { ttlMs: 1e9 });
  const { expiresMs } = await map.entry('k');
  const lines = [
    'delete k',
    'use map tasks',
    'find due 5',
    'get k',
    ...['"soon"', '"2026/01/31"', '17'].map((due) => `put k {"due":${due}}`),
    'put k {"due":"2026-01-31"}',
  ];
  const { stderr } = await run(['--bucket', 'tasks'], lines.join('\n'));
  t.regex(stderr, /^.*only the map.*\n.*as JSON.*\n(.*replaces a Date.*\n){3}$/);
  t.like(await map.entry('k'), { value: { due: new Date('2026-01-31') }, expiresMs });
  t.like(await run(['--map', 'tasks', 'force', 'set', 'k', '{"due": 17}']), { status: 0 });
  t.like(await map.entry('k'), { value: { due: 17 }, expiresMs: null });
});

test('a script stops after a failure that would leave later commands with the wrong target', async (t) => {
  const { cluster, run } = await start(t);
  const users = cluster.map('users');
  await users.set('ann', 1);
  const runAfter = (lines: string) => run(['--map', 'users'], `${lines}\ndelete ann\n`);
  for (const lines of ['use mpa sessions', 'location nowhere', 'plan\nleave nobody']) {
    const { status, stderr } = await runAfter(lines);
    t.is(status, 1);
    t.regex(stderr, /The script has stopped/);
  }
  t.true(await users.has('ann'));
  t.is((await runAfter('kill nobody')).status, 1);
  t.false(await users.has('ann'));
});

test('a bucket with fewer replicas is read after `quorum n=`, which its error suggests', async (t) => {
  const { cluster, run } = await start(t);
  const cache = cluster.bucket('cache', { codec: string, replication: { n: 1, r: 1, w: 1 } });
  for (const key of 'abcdefghijklmnop') await cache.set(key, 'v');
  // A read notices the other N only if its quorum includes the key's one replica.
  const gets = [...'abcdefghijklmnop'].map((key) => `get ${key}\n`).join('');
  const { stdout, stderr } = await run(['--bucket', 'cache'], `${gets}quorum n=1\n${gets}`);
  t.regex(stderr, /Run `quorum n=1` first/);
  t.regex(stdout, /n=1 r=1 w=1\n(?:v\n){16}$/);
});
