/** Tests the parsing of YCSB property files, and the resulting workload settings. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { parseOverride, parseProperties } from '../../../lib/benchmarking/plan/ycsb/properties.ts';
import {
  remarksOf,
  resolveWorkload,
  separateForeign,
} from '../../../lib/benchmarking/plan/ycsb/settings.ts';
import { standardWorkloads } from '../../../lib/benchmarking/plan/ycsb/standard-workloads.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const texts: [title: string, text: string, expected: [string, string][]][] = [
  ['an empty file has no properties', '', []],
  ['blank lines and comments are ignored', '\n  \t\n# a=1\n  ! b=2\n', []],
  [
    '"=", ":" and whitespace all separate a name from its value',
    'a=1\nb:2\nc 3',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  [
    'whitespace around a separator is ignored',
    '  a = 1\nb :2\nc \t 3',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  ['a second separator is part of the value', 'a = = b', [['a', '= b']]],
  [
    'a name without a value gets an empty string',
    'a\nb=',
    [
      ['a', ''],
      ['b', ''],
    ],
  ],
  [
    'CRLF, CR and LF all end a line',
    'a=1\r\nb=2\rc=3\n',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  [
    'a trailing backslash continues a line',
    'a=1,\\\n    2,\\\n    3\nb=4',
    [
      ['a', '1,2,3'],
      ['b', '4'],
    ],
  ],
  [
    'an escaped backslash does not continue a line',
    'a=1\\\\\nb=2',
    [
      ['a', '1\\'],
      ['b', '2'],
    ],
  ],
  ['a backslash does not continue a comment', '# x\\\na=1', [['a', '1']]],
  ['a backslash at the end of the file is ignored', 'a=1\\', [['a', '1']]],
  ['an escaped separator belongs to the name', 'a\\=b\\:c\\ d=1', [['a=b:c d', '1']]],
  ['escape sequences are decoded', 'a=\\t\\u0041\\n\\q', [['a', '\tA\nq']]],
  ['a # inside a value does not start a comment', 'a=1 # 2', [['a', '1 # 2']]],
  ['the last definition of a name wins', 'a=1\na=2', [['a', '2']]],
];

for (const [title, text, expected] of texts) {
  test(`property file: ${title}`, (t) => {
    t.deepEqual([...parseProperties(text, 'w')], expected);
  });
}

test('property file: an error reports the file and line', (t) => {
  t.throws(() => parseProperties('a=1\n\n=2', 'w.txt'), { message: /^w\.txt:3: / });
  t.throws(() => parseProperties('a=1\\\n2\nb=\\u12', 'w.txt'), { message: /^w\.txt:3: / });
});

test('property file: a value that continues over 200,000 lines is parsed [slow]', (t) => {
  const parts = Array.from({ length: 200_000 }, () => 'x'.repeat(4));
  const [[, value] = []] = parseProperties(`a=${parts.join('\\\n  ')}`, 'w');
  t.is(value, parts.join(''));
  const slashes = '\\'.repeat(400_000);
  t.is(parseProperties(`a=${slashes}x`, 'w').get('a')!.length, 200_001);
});

test('a property override is split at its first "="', (t) => {
  t.deepEqual(parseOverride('a=b=c'), ['a', 'b=c']);
  t.deepEqual(parseOverride(' a = '), ['a', '']);
  for (const text of ['', 'a', '=b'])
    t.throws(() => parseOverride(text), { code: 'RINGLET_OPTION_INVALID' });
});

function settingsOf(text: string) {
  return resolveWorkload(parseProperties(text, 'w'));
}

test('YCSB settings: the defaults match those of CoreWorkload', (t) => {
  const settings = settingsOf('');
  t.is(settings.table, 'usertable');
  t.is(settings.fieldCount, 10);
  t.is(settings.fieldLengthMax, 100);
  t.is(settings.requestDistribution, 'uniform');
  t.true(settings.isKeyHashed);
  t.is(settings.proportions.READ, 0.95);
  t.is(settings.targetPerSecond, null);
});

test('YCSB settings: operation proportions are normalized to a sum of 1', (t) => {
  const { proportions } = settingsOf('readproportion=0.2\nupdateproportion=0.2');
  t.is(proportions.READ, 0.5);
  t.is(proportions.UPDATE, 0.5);
  t.is(proportions.INSERT, 0);
});

test('YCSB settings: a target or maxexecutiontime of 0 means no limit', (t) => {
  t.like(settingsOf('target=0\nmaxexecutiontime=0'), { targetPerSecond: null, secondsMax: null });
});

test('YCSB settings: properties of other databases are filtered out, but misspelled names are not', (t) => {
  const names = ['recordcount', 'hosts', 'redis.host', 'warmupoperationcount', 'recordcuont', 'db'];
  const { own, foreign } = separateForeign(new Map(names.map((name) => [name, '1'])));
  t.deepEqual(foreign, ['hosts', 'redis.host', 'warmupoperationcount']);
  t.deepEqual([...own.keys()], ['recordcount', 'recordcuont', 'db']);
});

test('YCSB settings: weights, booleans and the class name of go-ycsb are accepted', (t) => {
  const text = 'workload=core\nreadproportion=3\nupdateproportion=1\ndotransactions=False';
  t.like(settingsOf(text), { isLoadOnly: true, proportions: { READ: 0.75, UPDATE: 0.25 } });
});

test('YCSB settings: an ignored property causes a notice unless it has its default value', (t) => {
  const remarks = (text: string) => remarksOf(parseProperties(text, 'w'));
  t.deepEqual(
    remarks('readallfields=True\nmeasurementtype=histogram\nmaxscanrate=0\ntarget=5'),
    [],
  );
  for (const text of [
    'readallfields=false',
    'batch.size=9',
    'exportfile=a',
    'target=5\ndotransactions=false',
  ]) {
    t.true(remarks(text)[0]!.includes(`${text.split('=')[0]} has no effect`));
  }
  t.deepEqual(separateForeign(new Map([['batchsize', '9']])).foreign, ['batchsize']);
});

const refusals: [text: string, code: string, message: RegExp][] = [
  ['recordcuont=5', 'RINGLET_OPTION_UNKNOWN', /`recordcuont`\. Did you mean `recordcount`\?/],
  [
    'completely.different=5',
    'RINGLET_OPTION_UNKNOWN',
    /`completely\.different`\. Use only properties/,
  ],
  ['updateproportions=1', 'RINGLET_OPTION_UNKNOWN', /Did you mean `updateproportion`/],
  ['workload=site.ycsb.RestWorkload', 'RINGLET_OPTION_INVALID', /only CoreWorkload is supported/],
  ['recordcount=0x10', 'RINGLET_OPTION_INVALID', /recordcount: got "0x10"/],
  ['readproportion=0,5', 'RINGLET_OPTION_INVALID', /readproportion: got "0,5"/],
  ['operationcount=9007199254740993', 'RINGLET_OPTION_INVALID', /operationcount/],
  ['recordcount=0', 'RINGLET_OPTION_INVALID', /recordcount: got "0"/],
  ['recordcount=1e3x', 'RINGLET_OPTION_INVALID', /recordcount/],
  ['recordcount=', 'RINGLET_OPTION_INVALID', /recordcount/],
  ['operationcount=2.5', 'RINGLET_OPTION_INVALID', /operationcount/],
  ['readproportion=-1', 'RINGLET_OPTION_INVALID', /readproportion/],
  ['hotspotopnfraction=1.5', 'RINGLET_OPTION_INVALID', /from 0 to 1/],
  ['writeallfields=yes', 'RINGLET_OPTION_INVALID', /writeallfields.*true or false/],
  ['fieldlength=8388609', 'RINGLET_OPTION_INVALID', /fieldlength.* to 8,?388,?608/],
  ['fieldcount=10000\nfieldlength=1000000', 'RINGLET_OPTION_INVALID', /exceed 1 GiB/],
  [
    'readproportion=0\nupdateproportion=0',
    'RINGLET_OPTION_INVALID',
    /proportions of all operations are 0/,
  ],
  ['minscanlength=9\nmaxscanlength=8', 'RINGLET_OPTION_INVALID', /minscanlength: .*from 1 to 8/],
  ['scanlengthdistribution=latest', 'RINGLET_OPTION_INVALID', /one of uniform, zipfian/],
  ['requestdistribution=zipf', 'RINGLET_OPTION_INVALID', /one of uniform, zipfian, latest/],
  ['fieldlengthdistribution=histogram', 'RINGLET_OPTION_INVALID', /fieldlengthdistribution/],
  ['insertstart=900\ninsertcount=200', 'RINGLET_OPTION_INVALID', /insertstart \+ insertcount/],
  ['dataintegrity=true', 'RINGLET_OPTION_INVALID', /dataintegrity/],
];

for (const [text, code, message] of refusals) {
  test(`YCSB settings: ${JSON.stringify(text)} is rejected`, (t) => {
    t.throws(() => settingsOf(text), { code, message });
  });
}

for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) {
  test(`YCSB settings: the built-in workload ${name} resolves to its standard parameters`, (t) => {
    const settings = resolveWorkload(standardWorkloads.get(`workload${name}`)!);
    t.is(settings.recordCount, 1000);
    t.is(settings.requestDistribution, name === 'd' ? 'latest' : 'zipfian');
    t.is(settings.proportions['READ-MODIFY-WRITE'], name === 'f' ? 0.5 : 0);
    t.is(settings.proportions.SCAN, name === 'e' ? 0.95 : 0);
    t.is(settings.scanLengthMax, name === 'e' ? 100 : 1000);
  });
}

const ycsbFolder = join(process.env.RINGLET_DATA ?? '', 'ycsb');
const hasFiles = process.env.RINGLET_DATA !== undefined && existsSync(ycsbFolder);

test('the six YCSB core workloads A to F are built in', (t) => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `workload${name}`);
  t.deepEqual([...standardWorkloads.keys()], names);
});

/** These tests are skipped unless RINGLET_DATA is a directory that contains `ycsb/`. */
const testWithFiles = needing('RINGLET_DATA', hasFiles, test);

for (const [name, properties] of standardWorkloads) {
  testWithFiles(`the built-in ${name} matches the original YCSB file`, async (t) => {
    const text = await readFile(join(ycsbFolder, name), 'utf8');
    t.deepEqual(Object.fromEntries(properties), Object.fromEntries(parseProperties(text, name)));
  });
}
