/** `ringlet inspect` as a user sees it: what it prints, and its exit status. */
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import test from 'ava';
import { formatSize } from '../../lib/cli/inspect.ts';
import { Cluster } from '../../lib/index.ts';
import { runBriefly, runCommand } from '../helpers/command/command.ts';
import {
  fillFolder,
  fillMap,
  holdFolder,
  secretOf,
  snapshotOf,
} from '../helpers/store/data-folder.ts';
import { flipByte } from '../helpers/store/store-fixture.ts';

let folder = '';
let clean = '';

test.before(async () => {
  folder = fs.mkdtempSync(path.join(os.tmpdir(), 'ringlet-cli-'));
  clean = path.join(folder, 'clean');
  await fillFolder(clean);
});

test.after.always(() => {
  fs.rmSync(folder, { recursive: true, force: true });
});

function copyOfClean(name: string): string {
  const copy = path.join(folder, name);
  fs.cpSync(clean, copy, { recursive: true });
  return copy;
}

/** The cells of the table rows that begin with `start`. */
function wordsOf(stdout: string, start: string): string[][] {
  const lines = stdout.split('\n').filter((line) => line.startsWith(start));
  return lines.map((line) => line.split(/ {2,}/));
}

test.serial(
  'inspect --help describes the exit statuses and the need for temporary disk space',
  async (t) => {
    const { status, stdout, stderr } = await runBriefly(['inspect', '--help']);
    t.is(status, 0);
    t.true(stdout.startsWith('Usage: ringlet inspect [options] <dir>'));
    t.regex(stdout, /temporary\sdirectory\sneeds\sspace/);
    t.regex(stdout, /Exit status:\n +0 .*intact\n +1 .*corrupt or missing\n +2 /);
    t.is(stderr, '');
  },
);

const badInput: [args: () => string[], message: RegExp][] = [
  [() => [], /Missing required argument 'dir'/],
  [() => [clean, clean], /Too many arguments/],
  [() => [clean, '--jsno'], /Unknown option '--jsno'/],
  [() => [''], /"": the path is empty/],
  [() => [path.join(folder, 'nowhere')], /nowhere.*no such file/],
  [() => [path.join(clean, 'a.db')], /a\.db": the path is not a directory/],
  [
    () => [path.join(clean, 'marks')],
    /marks" is not a Ringlet data directory\. Pass the directory .* `dataDir`/,
  ],
];

for (const [index, [args, message]] of badInput.entries()) {
  test.serial(
    `inspect rejects invalid arguments with a one-line error (case ${index}: ${message.source})`,
    async (t) => {
      for (const json of [[], ['--json']]) {
        const { status, stdout, stderr } = await runBriefly(['inspect', ...args(), ...json]);
        t.is(status, 2);
        t.regex(stderr, message);
        t.regex(stderr, /^ringlet: [^\n]+\n$/, 'the error message is a single line');
        t.is(stdout, '');
      }
    },
  );
}

test.serial('inspect reports an intact data directory without modifying it [slow]', async (t) => {
  const before = snapshotOf(clean);
  const { status, stdout, stderr } = await runCommand(['inspect', clean]);
  t.is(status, 0);
  t.is(stderr, '');
  t.true(stdout.startsWith(`path     ${JSON.stringify(fs.realpathSync(clean))}\n`));
  t.regex(stdout, /^cluster {2}[0-9a-f]{32}, format 8$/m);
  t.regex(stdout, /^ring {5}64 partitions, N=3, seed 42$/m);
  t.regex(stdout, /^in use {3}no$/m);
  const [file, content] = wordsOf(stdout, 'a ');
  t.like(file!.slice(0, 1).concat(file!.slice(3, 7)), ['a', '-', 'closed', 'no', 'full']);
  t.deepEqual(file!.slice(8), ['15', '15']);
  t.deepEqual(content, ['a', '12', '1', '1', '386 B', '4', '1', '0', '2', '0', '0']);
  t.true(
    stdout.endsWith(
      '\n\nbucket   "carts", about 11 keys (33 replicas)\n\nThe data directory is intact.\n',
    ),
    stdout,
  );
  t.deepEqual(snapshotOf(clean), before);
});

test.serial('inspect counts only replicas if the replication factor is unknown', async (t) => {
  const copy = copyOfClean('unknown-factor');
  fs.rmSync(path.join(copy, 'cluster.json'));
  t.regex((await runBriefly(['inspect', copy])).stdout, /^bucket +"carts", 33 replicas$/m);
});

test.serial(
  'inspect reports the item count of a map and the commits that may not be applied',
  async (t) => {
    const copy = copyOfClean('map');
    await fillMap(copy);
    const { status, stdout } = await runBriefly(['inspect', copy]);
    t.is(status, 0);
    const names = [
      'bucket   "carts", about 11 keys (33 replicas)',
      'map      "orders", 2 items (6 replicas)',
      'recent commits that these counts may omit: about 1',
    ];
    t.true(stdout.endsWith(`\n\n${names.join('\n')}\n\nThe data directory is intact.\n`), stdout);
  },
);

test.serial('inspect reports corrupt records and missing files, and exits with 1', async (t) => {
  const copy = copyOfClean('damaged');
  const bytes = fs.readFileSync(`${copy}/b.db`);
  for (let at = bytes.indexOf(secretOf(3)); at >= 0; at = bytes.indexOf(secretOf(3), at + 1)) {
    flipByte(`${copy}/b.db`, at);
  }
  fs.rmSync(`${copy}/c.db`);
  const { status, stdout, stderr } = await runBriefly(['inspect', copy]);
  t.is(status, 1);
  t.is(stderr, '');
  t.true(
    stdout.endsWith(
      '\n\nb: corrupt records: 1 (carts/cart%3A3 in partition 3)\nc: the file is missing\nThe data directory has corrupt or missing data. See node_modules/ringlet/docs/troubleshooting.md.\n',
    ),
    stdout,
  );
  t.deepEqual(wordsOf(stdout, 'c ')[1], ['c', ...Array.from({ length: 10 }, () => '-')]);
  t.false(stdout.includes('secret'));
});

test.serial('inspect describes a missing high-water mark in the terms of the manual', async (t) => {
  const copy = copyOfClean('words');
  fs.rmSync(`${copy}/marks/a.mark`);
  const { stdout } = await runBriefly(['inspect', copy]);
  t.notRegex(stdout, /\b(?:folder|copies|identity|damaged)\b/);
  t.true(
    stdout.endsWith(
      '\na: the high-water mark file, which records the last commit, is missing\nThe data directory has corrupt or missing data. See node_modules/ringlet/docs/troubleshooting.md.\n',
    ),
    stdout,
  );
});

test.serial('inspect --json prints one object with the verdict and the problems', async (t) => {
  const copy = copyOfClean('json');
  fs.rmSync(`${copy}/marks/a.mark`);
  const { status, stdout, stderr } = await runBriefly(['inspect', copy, '--json']);
  t.is(status, 1);
  t.is(stderr, '');
  const report = JSON.parse(stdout);
  t.like(report, { verdict: 'damaged', ownerPid: null, cluster: { seed: 42 } });
  t.deepEqual(report.problems, [
    'a: the high-water mark file, which records the last commit, is missing',
  ]);
  t.is(report.nodes.length, 3);
  t.is(report.nodes[0].opening.status, 'rolled-back');
});

test.serial(
  'inspect reports a directory as in use, and as not closed after its process is killed [slow]',
  async (t) => {
    const copy = path.join(folder, 'in-use');
    const owner = await holdFolder(copy);
    const { status, stdout } = await runBriefly(['inspect', copy]);
    t.is(status, 0);
    t.true(
      stdout.includes(
        `in use   by process ${owner.pid}, so the numbers may be slightly out of date\n`,
      ),
    );
    t.is(wordsOf(stdout, 'a ')[0]![4], 'in use');
    await owner.kill();
    const killed = await runBriefly(['inspect', copy]);
    t.is(killed.status, 0);
    t.is(wordsOf(killed.stdout, 'a ')[0]![4], 'not closed');
  },
);

test.serial(
  'inspect counts the replicas in a data directory that `ringlet bench` has loaded',
  async (t) => {
    const data = path.join(folder, 'cluster');
    const load = ['-p', 'recordcount=200', '--load-only', '--data', data, '--threads', '2'];
    const loaded = await runBriefly(['bench', ...load]);
    t.is(loaded.status, 0, loaded.stderr);
    const { status, stdout } = await runBriefly(['inspect', data, '--json']);
    t.is(status, 0, stdout);
    const { nodes } = JSON.parse(stdout) as {
      nodes: { content: { spaces: { records: { count: number } } } }[];
    };
    const counts = nodes.map(({ content }) => content.spaces.records.count);
    t.is(counts.length, 5);
    const copyCount = counts.reduce((sum, count) => sum + count, 0);
    t.true(
      copyCount >= 400 && copyCount <= 600,
      `found ${copyCount} replicas; each write needs two of three`,
    );
  },
);

test('formatSize() formats byte counts in binary units', (t) => {
  const sizes: [number | null, string][] = [
    [null, '-'],
    [0, '0 B'],
    [1023, '1023 B'],
    [1024, '1.0 KiB'],
    [1536 * 1024, '1.5 MiB'],
    [5000 * 1024 ** 4, '5000.0 TiB'],
  ];
  for (const [bytes, text] of sizes) t.is(formatSize(bytes), text);
});

test.serial(
  'inspect shortens the tables of a large cluster, and keeps the nodes with problems [slow]',
  async (t) => {
    const dataDir = path.join(folder, 'large');
    await (await Cluster.open({ dataDir, nodes: 22, threads: 0 })).close();
    fs.rmSync(`${dataDir}/v.db`);
    const { status, stdout } = await runBriefly(['inspect', dataDir]);
    t.is(status, 1);
    t.is(stdout.match(/^[a-v](?= {2})/gm)?.join(''), 'vabcdefghijklmnopqrs'.repeat(2));
    t.regex(stdout, /show 20 of 22 nodes/);
    t.is(JSON.parse((await runBriefly(['inspect', dataDir, '--json'])).stdout).nodes.length, 22);
  },
);

test.serial('inspect reports no reboot for a backup or a restored directory [slow]', async (t) => {
  const dataDir = path.join(folder, 'original');
  await (await Cluster.open({ dataDir, nodes: 1, threads: 0 })).close();
  const [backup, restored] = [path.join(folder, 'saved'), path.join(folder, 'restored')];
  for (const [source, target] of [
    [dataDir, backup],
    [backup, restored],
  ] as const) {
    t.is((await runCommand(['backup', source, target])).status, 0);
    const [row] = wordsOf((await runCommand(['inspect', target])).stdout, 'a ');
    t.deepEqual(row!.slice(4, 7), ['closed', '-', 'full']);
  }
});
