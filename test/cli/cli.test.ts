/** Tests the CLI end to end, with real processes, real clusters and small workloads. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { experiments } from '../../lib/benchmarking/paper/experiments.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';

/**
 * Options for fast tests. With `normal` there is no fsync, but a killed node keeps its records. Starting a thread takes longer
 * than these tests, so there is one.
 */
const SMALL = ['--durability', 'normal', '--threads', '1'] as const;

let folder = '';

test.before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'ringlet-cli-'));
});

test.after.always(async () => {
  await rm(folder, { recursive: true, force: true });
});

const commands = [
  ...'tour start bench page serve try backup export import move inspect recover sim'.split(' '),
  ...['ctl', 'stop'],
  ...['paper', ...experiments.map(({ name }) => `paper ${name}`)],
];

for (const args of [[], ...commands.map((command) => command.split(' '))]) {
  test.serial(
    `--help prints the usage, examples and exit statuses of ${JSON.stringify(['ringlet', ...args].join(' '))}`,
    async (t) => {
      const { status, stdout, stderr } = await runBriefly([...args, '--help']);
      t.notRegex(stdout, /default: \[\]/);
      t.is(status, 0);
      t.true(stdout.startsWith(`Usage: ringlet ${args.join(' ')}`.trimEnd()));
      t.regex(stdout, /^Examples?:\n/m);
      t.regex(stdout, /^Exit status:\n {2}0 +\w/m);
      t.notRegex(stdout, /^.{81}/m);
      t.is(stderr, '');
    },
  );
}

const badInput: [args: string[], message: RegExp][] = [
  [['bnech'], /Unknown command 'bnech'.*bench/],
  [['bakcup', '--help'], /Unknown command 'bakcup'.*backup/],
  [['help', 'papper'], /Unknown command 'papper'.*Did you mean `paper`\?/],
  [['paper', 'latenyc', '--help'], /Unknown command 'latenyc'.*Did you mean `latency`\?/],
  [['migrate'], /^ringlet: Unknown command 'migrate'\. Did you mean `move`\?$/m],
  [['restore', 'a'], /The data directory is missing/],
  [['restore', 'a', 'b', '--at', '2026-03-01 14:30'], /with its UTC offset/],
  [['bench', '--seconds', '3'], /'--seconds'\. .*`--duration 30s`/],
  [['bench', '--duration', 'long'], /a duration such as 500ms, 30s or 5m/],
  [['bench', '--duration', '0'], /at least 1ms/],
  [['bench', '--api', 'map', '--versioned'], /a map has no siblings/],
  [['bench', '-p', 'operationcount=0'], /needs a time limit\. Add --duration/],
  [['bench', '-P', 'a'], /"a": it was not found\. .*: workloada, .*, workloadf\.$/m],
  [['zzz'], /Unknown command 'zzz'\. Run `ringlet --help` to list the commands\.$/m],
  [['start', '--ui'], /^ringlet: Unknown option '--ui'\. Did you mean `--page`\?$/m],
  [['start', '-page'], /Did you mean `--page`\?/],
  [['start', '--workers', '2'], /Did you mean `--threads`\?/],
  [['serve', '--reads-stale', '0.5'], /Did you mean `--stale-reads`\?/],
  [['serve', '--reads-stale=0.5'], /Did you mean `--stale-reads`\?/],
  [['move', '--to', 'x', '--zzzz'], /'--zzzz'\. Run `ringlet move --help` to list the options\.$/m],
  [['paper', 'fig8', '--ui'], /Run `ringlet paper fig8 --help`/],
  [['bench', '--clinets', '3'], /Unknown option '--clinets'.*--clients/],
  [['bench', '--clients', '0'], /an integer from 1/],
  [['bench', '--nodes', '0'], /an integer from 1/],
  [['bench', '--nodes', '2', '--threads', '3'], /threads/],
  [['bench', '--replication', '3,2'], /3,2,2/],
  [['bench', '--replication', '3,4,2'], /r=4 is greater than the replication factor n=3/],
  [['bench', '--durability', 'some'], /full, normal, memory/],
  [['bench', '-P', '/nowhere/workload'], /Cannot read the workload file/],
  [['bench', '-p', 'recordcount'], /name=value/],
  [['bench', '-p', 'recordcuont=5'], /`recordcuont`\. Did you mean `recordcount`/],
  [['bench', '-P', 'workloade', '-p', 'maxscanlength=0'], /maxscanlength: got "0"/],
  [['bench', '--no-load'], /--no-load needs --data/],
  [['bench', '--data', '/dev/null/x'], /dev\/null/],
  [['bench', '--compare', '3,4,1 3,1,1'], /R=4 > N=3/],
  [['bench', '--compare', '3,1'], /three numbers/],
  [['bench', '--compare', ''], /such as "3,1,1 3,2,2"/],
  [['bench', '--compare', '3,2,2'], /two settings/],
  [['bench', '--compare', '3,1,1', '3,1,1'], /given twice/],
  [
    ['bench', '--compare', '3,1,1 7,1,1', '--threads', '1'],
    /N=7, but the cluster has only 5 nodes/,
  ],
  [['bench', '--compare', '3,1,1 3,2,2', '--replication', '3,2,2'], /cannot be used with/],
  [['bench', '--compare', '3,1,1 3,2,2', '-p', 'operationcount=0'], /operationcount=0/],
  [['bench', '--out', '/nowhere/report.html'], /Cannot write the report/],
  [['bench', '--out', 'reports/'], /has no file name/],
  [['tour', '--seconds', 'ten'], /a duration/],
];

for (const [args, message] of badInput) {
  test.serial(
    `invalid arguments exit with 2 and a one-line error: ${args.join(' ')}`,
    async (t) => {
      const { status, stdout, stderr } = await runBriefly(args);
      t.is(status, 2);
      t.regex(stderr, message);
      t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
      t.is(stdout, '');
    },
  );
}

test.serial('the CLI exits with a one-line error on an unsupported Node.js version', async (t) => {
  const old = "Object.defineProperty(process.versions, 'node', { value: '20.11.0' })";
  const { status, stdout, stderr } = await runCommand(['bench'], {
    nodeOptions: ['--import', `data:text/javascript,${encodeURIComponent(old)}`],
  });
  t.is(status, 2);
  t.regex(stderr, /^Ringlet needs Node\.js [^\n]+ this is Node\.js 20\.11\.0[^\n]+\n$/);
  t.is(stdout, '');
});

test.serial(
  'bench: YCSB workloads are built in, and a local file of the same name takes precedence [slow]',
  async (t) => {
    const workingFolder = process.cwd();
    t.teardown(() => process.chdir(workingFolder));
    process.chdir(await mkdtemp(join(folder, 'empty-')));
    const args = ['-P', 'workloada', '-p', 'operationcount=1000', '--clients', '8', ...SMALL];
    const builtIn = await runBriefly(['bench', ...args, '-p', 'recordcount=200']);
    t.is(builtIn.status, 0, builtIn.stderr);
    const [head] = builtIn.stdout.split('\n');
    t.is(head, 'workload  workloada (built-in): READ 50%, UPDATE 50%, zipfian key distribution');
    t.regex(builtIn.stdout, /^load +200 /m);
    t.regex(builtIn.stdout, /^run total +1,000 /m);

    const own = [
      '# half reads',
      'recordcount=300',
      'operationcount=9999',
      'readproportion=0.4',
      'scanproportion=0.1',
      'maxscanlength=50',
      'updateproportion=0.2',
      'insertproportion=0.1',
      'readmodifywriteproportion=0.2',
      'requestdistribution=zipfian',
    ];
    await writeFile('workloada', own.join('\n'));
    const { status, stdout } = await runCommand(['bench', ...args, '--seed', '5', '--json']);
    t.is(status, 0);
    const result = JSON.parse(stdout);
    t.like(result, { operations: 1000, errors: 0, notFound: 0, workload: 'workloada' });
    t.true(result.opsPerSecond > 0 && result.seconds > 0);
    t.true(0 < result.p50 && result.p50 <= result.p99 && result.p99 <= result.p999);
    t.is(result.load.operations, 300);
    t.deepEqual(Object.keys(result.byOperation).sort(), [
      'INSERT',
      'READ',
      'READ-MODIFY-WRITE',
      'SCAN',
      'UPDATE',
    ]);
    t.like(result.settings, { nodes: 5, threads: 1, clients: 8, seed: 5, recordcount: 300 });
    t.like(result.settings, { workload: 'workloada', source: join(process.cwd(), 'workloada') });
  },
);

test.serial(
  'bench: a data directory is reusable after Ctrl-C, and --target limits the request rate [slow]',
  async (t) => {
    const data = ['-p', 'recordcount=100', '--data', join(folder, 'bench-data'), '--threads', '1'];
    const loaded = await runBriefly(['bench', '--load-only', ...data, '--json']);
    t.is(loaded.status, 0, loaded.stderr);
    t.is(JSON.parse(loaded.stdout).load.operations, 100);

    const endless = ['-p', 'operationcount=1000000000', '--no-load', '--disposable', ...data];
    const interrupted = await runCommand(['bench', ...endless], {
      signalAfter: { text: 'clients', signal: 'SIGINT' },
    });
    t.is(interrupted.status, 130);
    t.is(interrupted.stderr, 'ringlet: interrupted\n');

    const run = ['-p', 'operationcount=200', '--target', '400', '--no-load', ...data, '--json'];
    const { status, stdout, stderr } = await runBriefly(['bench', ...run]);
    t.is(status, 0, stderr);
    const result = JSON.parse(stdout);
    t.like(result, { operations: 200, notFound: 0, load: null });
    // 200 operations at 400 ops/s take 0.5 s to start, regardless of their latency.
    t.true(result.seconds >= 0.49, `${result.seconds}`);
  },
);

const script = [
  '# a script',
  'put k one',
  'get k',
  'partition a,b|c,d,e',
  'heal',
  'kill a',
  'get k',
  'restart a',
  'maps',
  'delete k',
  'get k',
  'quit',
  'get never',
];

test.serial('start: the REPL runs a script from stdin until `quit`', async (t) => {
  const { status, stdout, stderr } = await runBriefly(['start', ...SMALL], {
    input: script.join('\n'),
  });
  t.is(status, 0, stderr);
  t.is(stderr, '');
  const [head, ...answers] = stdout.trimEnd().split('\n');
  t.regex(head!, /; temporary data directory /);
  t.deepEqual(answers, [
    'stored',
    'one',
    'network partitioned',
    'network healed',
    'a killed',
    'one',
    'a restarted',
    'entries',
    'deleted',
    '(nothing)',
  ]);
});

test.serial(
  'start: --json reports the result of each command, and a failed command sets exit status 1 [slow]',
  async (t) => {
    const input = 'put k one\nget k\nkill z\nfly\n';
    const { status, stdout, stderr } = await runCommand(['start', ...SMALL, '--json'], { input });
    t.is(status, 1);
    const { commands } = JSON.parse(stdout);
    t.deepEqual(commands[1], { command: 'get k', result: ['one'] });
    t.regex(commands[2].error, /no node "z"/);
    t.regex(commands[3].error, /Unknown command `fly`/);
    t.is(stderr.trimEnd().split('\n').length, 2);
  },
);

test.serial(
  'start: with --map, the REPL reads and writes map items, including grouped keys [slow]',
  async (t) => {
    const lines: [command: string, answer: string][] = [
      ['put tea 4 minutes', 'stored'],
      ['get tea', '4 minutes'],
      ['set ["ann","1"] milk', 'stored'],
      ['get ["ann","1"]', 'milk'],
      ['put ["ann","1"] oat milk', 'stored'],
      ['set "[draft\\u00201]" text', 'stored'],
      ['get "[draft\\u00201]"', 'text'],
      ['keys a', '["ann","1"]'],
      ['delete tea', 'deleted'],
      ['get tea', '(nothing)'],
      ['put tea again', 'stored'],
      ['maps', 'notes'],
      ['buckets', '(none)'],
    ];
    const args = ['start', ...SMALL, '--map', 'notes'];
    const input = [...lines.map(([command]) => command), 'keys'].join('\n');
    const { status, stdout, stderr } = await runBriefly(args, { input });
    t.is(status, 0, stderr);
    const [head, ...answers] = stdout.trimEnd().split('\n');
    t.notRegex(head!, /bucket/);
    t.deepEqual(
      answers.slice(0, lines.length),
      lines.map(([, answer]) => answer),
    );
    t.deepEqual(answers.slice(lines.length).sort(), ['"[draft\\u00201]"', '["ann","1"]', 'tea']);
    const both = await runBriefly([...args, '--bucket', 'carts']);
    t.is(both.status, 2);
    t.regex(both.stderr, /'--map <name>' cannot be used with option '--bucket <name>'/);
  },
);

test.serial('tour: no acknowledged write is lost, and siblings are resolved', async (t) => {
  // A short tour on a busy machine may end before any client reads a cart with siblings.
  let siblingsResolved = 0;
  for (let seconds = 1; siblingsResolved === 0 && seconds <= 16; seconds *= 4) {
    const args = ['--seconds', String(seconds), ...SMALL, '--json'];
    const { status, stdout, stderr } = await runBriefly(['tour', ...args]);
    t.is(status, 0, stderr);
    const result = JSON.parse(stdout);
    t.is(result.lost, 0);
    t.true(result.acknowledged > 0);
    t.deepEqual(Object.keys(result.phases), [
      'all is well',
      'links cut',
      'healed',
      'a node down',
      'restarted',
    ]);
    const counts = Object.values(result.errorsByCode as Record<string, number>);
    t.is(
      counts.reduce((sum, count) => sum + count, 0),
      result.errors,
    );
    siblingsResolved = result.siblingsResolved;
  }
  t.true(siblingsResolved > 0);
});

test.serial(
  'start: an existing data directory keeps its node count instead of using the default [slow]',
  async (t) => {
    const data = ['--data', join(folder, 'three')];
    const first = [...data, '--nodes', '3', ...SMALL];
    t.is((await runBriefly(['start', ...first], { input: 'put k v\n' })).status, 0);
    const elsewhere = ['start', ...data, ...SMALL, '--bucket', 'carts'];
    t.regex((await runBriefly(elsewhere, { input: 'get k' })).stdout, /\n\(nothing\)\n$/);
    const input = 'get k\nring\nkill c\njoin d\n';
    const again = await runBriefly(['start', ...data, ...SMALL], { input });
    t.is(again.status, 0, again.stderr);
    t.regex(
      again.stdout,
      /^3 nodes on .*; data directory .*\nv\nring epoch 1, .*\na +member .*\nb +member .*\nc +member /,
    );
    t.regex((await runBriefly(['inspect', data[1]!])).stdout, /^pending +join d$/m);
    const other = await runBriefly(['start', ...data, '--nodes', '5']);
    t.is(other.status, 2);
    t.regex(other.stderr, /nodes/);
  },
);
