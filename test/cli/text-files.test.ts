/**
 * Tests input files in common encodings and formats. Each command either reads the file, or reports the
 * problem and its location.
 */
import fs from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import test, { type ExecutionContext } from 'ava';
import { runBriefly } from '../helpers/command/command.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

const SMALL = ['--nodes', '1', '--durability', 'memory'] as const;

function save(t: ExecutionContext, name: string, content: string | Uint8Array): string {
  const file = path.join(quickFolder(t), name);
  fs.writeFileSync(file, content);
  return file;
}

const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, 'utf16le');

const workloads: [title: string, lines: string[], remark: string][] = [
  [
    'a byte order mark before the first property',
    ['\ufeffrecordcount=50', 'operationcount=60'],
    '',
  ],
  [
    'a byte order mark before a comment',
    ['\ufeff# by Notepad', 'recordcount=50', 'operationcount=60'],
    '',
  ],
  ['target=0 for an unlimited rate', ['recordcount=50', 'operationcount=60', 'target=0'], ''],
  [
    'properties for another database',
    ['recordcount=50', 'operationcount=60', 'hosts=127.0.0.1', 'mongodb.url=x', 'maxscanrate=0'],
    'ignoring properties that are not part of the YCSB core workload: hosts, mongodb.url\n',
  ],
];

for (const [title, lines, remark] of workloads) {
  test.serial(`bench: accepts a workload file with ${title}`, async (t) => {
    const file = save(t, 'own.properties', lines.join('\r\n'));
    const { status, stdout, stderr } = await runBriefly(['bench', '-P', file, ...SMALL, '--json']);
    t.is(stderr, remark === '' ? '' : `${file}: ${remark}`);
    t.is(status, 0);
    t.like(JSON.parse(stdout), { operations: 60, load: { operations: 50 } });
  });
}

const noWorkloads: [title: string, content: string | Uint8Array, message: RegExp][] = [
  [
    'an unsupported workload class',
    'workload=site.ycsb.workloads.TimeSeriesWorkload',
    /only CoreWorkload is/,
  ],
  ['a misspelled property', 'recordcuont=5', /Did you mean `recordcount`/],
  ['no properties', '# nothing', /No workload properties were found in /],
  [
    'invalid UTF-8',
    Buffer.from('a=1\ntable=é', 'latin1'),
    /Line 2 .* not valid UTF-8.* YCSB property file/,
  ],
  ['more than 1 MiB of text', 'a=1\n'.repeat(300_000), /larger than the limit of 1 MiB/],
];

for (const [title, content, message] of noWorkloads) {
  test.serial(`bench: rejects a workload file with ${title}`, async (t) => {
    const file = save(t, 'own.properties', content);
    const { status, stdout, stderr } = await runBriefly(['bench', '-P', file, ...SMALL]);
    t.regex(stderr, message);
    t.is(status, 2);
    t.is(stdout, '');
  });
}

const line = '{"bucket":"notes","key":"n","text":"milk"}\r\n';

test.serial('import: accepts plain and gzipped files', async (t) => {
  for (const file of [save(t, 'a.jsonl', line), save(t, 'a.jsonl.gz', gzipSync(line))]) {
    const folder = path.join(path.dirname(file), 'data');
    const { status, stdout, stderr } = await runBriefly(['import', folder, file, '--nodes', '1']);
    t.is(status, 0, stderr);
    t.is(stdout, '1 key written, 0 unchanged\n');
  }
});

const noLines: [title: string, content: string | Uint8Array, message: RegExp, args?: string[]][] = [
  [
    'a number that would lose precision',
    line.replace('"text":"milk"', '"json":9007199254740993'),
    /^ringlet: Line 1: .* the number 9007199254740993 would lose precision/,
  ],
  [
    'a value that is too large',
    line.replace('milk', 'x'.repeat(2 ** 23 + 1)),
    /^ringlet: Line 1: The value is 8388609 bytes/,
  ],
  ['an array', `[${line.trim()}]`, /^ringlet: Line 1: The line is a JSON array.* `jq -c /],
  ['an array on several lines', `[\n${line}]`, /^ringlet: Line 1: .* starts an array.* `jq -c /],
  [
    'Latin-1 text',
    Buffer.from(line.replace('milk', 'café'), 'latin1'),
    /^ringlet: The first line is not valid UTF-8/,
  ],
  ['UTF-16 text', utf16(line), /file to UTF-8\. Pass a JSON Lines file/],
  ['an empty file', '\n', /nothing to import/],
  [
    'a file in which --skip-bad skips every line',
    '{\n\n}\n',
    /^Line 1: .*\nLine 3: .*\nringlet: There is nothing to import, because every line is invalid\. .*\n$/,
    ['--skip-bad'],
  ],
];

for (const [title, content, message, args = []] of noLines) {
  test.serial(`import: rejects ${title} without creating the data directory`, async (t) => {
    const file = save(t, 'lines.jsonl', content);
    const folder = path.join(path.dirname(file), 'data');
    const { status, stderr } = await runBriefly(['import', folder, file, ...args]);
    t.regex(stderr, message);
    t.is(status, 2);
    t.false(fs.existsSync(folder));
  });
}

test.serial('import: line numbers in errors stay correct after skipped lines', async (t) => {
  const file = save(t, 'lines.jsonl', `{\n\n${line}}\n`);
  const folder = path.join(path.dirname(file), 'data');
  const args = ['import', folder, file, '--skip-bad', '--nodes', '1', '--json'];
  const { status, stdout, stderr } = await runBriefly(args);
  t.regex(stderr, /^Line 1: .*\nLine 4: .*\n$/);
  t.is(status, 1);
  t.deepEqual(JSON.parse(stdout), { writtenCount: 1, unchangedCount: 0, badCount: 2 });
});

test.serial('start: rejects a line with invalid UTF-8', async (t) => {
  const input = Buffer.from('put a café\nget a\n', 'latin1');
  const bad = await runBriefly(['start', ...SMALL], { input });
  t.is(bad.status, 1);
  t.regex(bad.stderr, /^Line 1 is not valid UTF-8 text\. .* file to UTF-8\.\n$/);
  t.regex(bad.stdout, /\n\(nothing\)\n$/);
});
