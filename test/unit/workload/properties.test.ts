/** Property files and the settings made of them. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import { parseOverride, parseProperties } from '../../../lib/bench/workload/properties.ts';
import {
  remarksOf,
  resolveWorkload,
  separateForeign,
} from '../../../lib/bench/workload/settings.ts';
import { standardWorkloads } from '../../../lib/bench/workload/standard-workloads.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const texts: [title: string, text: string, expected: [string, string][]][] = [
  ['nothing', '', []],
  ['blank lines and comments', '\n  \t\n# a=1\n  ! b=2\n', []],
  [
    'the three separators',
    'a=1\nb:2\nc 3',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  [
    'space around separators',
    '  a = 1\nb :2\nc \t 3',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  ['only one separator is eaten', 'a = = b', [['a', '= b']]],
  [
    'a name alone',
    'a\nb=',
    [
      ['a', ''],
      ['b', ''],
    ],
  ],
  [
    'all line ends',
    'a=1\r\nb=2\rc=3\n',
    [
      ['a', '1'],
      ['b', '2'],
      ['c', '3'],
    ],
  ],
  [
    'a continued line',
    'a=1,\\\n    2,\\\n    3\nb=4',
    [
      ['a', '1,2,3'],
      ['b', '4'],
    ],
  ],
  [
    'a backslash that does not continue',
    'a=1\\\\\nb=2',
    [
      ['a', '1\\'],
      ['b', '2'],
    ],
  ],
  ['a comment is not continued', '# x\\\na=1', [['a', '1']]],
  ['a continued line at the end of the file', 'a=1\\', [['a', '1']]],
  ['an escaped separator belongs to the name', 'a\\=b\\:c\\ d=1', [['a=b:c d', '1']]],
  ['escapes', 'a=\\t\\u0041\\n\\q', [['a', '\tA\nq']]],
  ['a # in a value', 'a=1 # 2', [['a', '1 # 2']]],
  ['a later line wins', 'a=1\na=2', [['a', '2']]],
];

for (const [title, text, expected] of texts) {
  test(`property file: ${title}`, (t) => {
    t.deepEqual([...parseProperties(text, 'w')], expected);
  });
}

test('property file: what is wrong is named with file and line', (t) => {
  t.throws(() => parseProperties('a=1\n\n=2', 'w.txt'), { message: /^w\.txt:3: / });
  t.throws(() => parseProperties('a=1\\\n2\nb=\\u12', 'w.txt'), { message: /^w\.txt:3: / });
});

test('property file: what is no text may stand in remarks alone', (t) => {
  t.deepEqual([...parseProperties('# \ufffd\na=1', 'w')], [['a', '1']]);
  t.throws(() => parseProperties('a=1\nb=\ufffd', 'w.txt'), {
    message: /^w\.txt:2: the line is not valid UTF-8/,
  });
});

test('property file: a value over many lines takes no longer than its length [slow]', (t) => {
  const parts = Array.from({ length: 200_000 }, () => 'x'.repeat(4));
  const [[, value] = []] = parseProperties(`a=${parts.join('\\\n  ')}`, 'w');
  t.is(value, parts.join(''));
  const slashes = '\\'.repeat(400_000);
  t.is(parseProperties(`a=${slashes}x`, 'w').get('a')!.length, 200_001);
});

test('override: the first = separates', (t) => {
  t.deepEqual(parseOverride('a=b=c'), ['a', 'b=c']);
  t.deepEqual(parseOverride(' a = '), ['a', '']);
  for (const text of ['', 'a', '=b'])
    t.throws(() => parseOverride(text), { code: 'RINGLET_OPTION_INVALID' });
});

function settingsOf(text: string) {
  return resolveWorkload(parseProperties(text, 'w'));
}

test('settings: the defaults are those of the core workload', (t) => {
  const settings = settingsOf('');
  t.is(settings.table, 'usertable');
  t.is(settings.fieldCount, 10);
  t.is(settings.fieldLengthMax, 100);
  t.is(settings.requestDistribution, 'uniform');
  t.true(settings.isKeyHashed);
  t.is(settings.proportions.READ, 0.95);
  t.is(settings.targetPerSecond, null);
});

test('settings: proportions are shares of their sum', (t) => {
  const { proportions } = settingsOf('readproportion=0.2\nupdateproportion=0.2');
  t.is(proportions.READ, 0.5);
  t.is(proportions.UPDATE, 0.5);
  t.is(proportions.INSERT, 0);
});

test('settings: for YCSB 0 is no limit', (t) => {
  t.like(settingsOf('target=0\nmaxexecutiontime=0'), { targetPerSecond: null, secondsMax: null });
});

test('settings: what a file says to a database is set apart, misspelt names are not', (t) => {
  const names = ['recordcount', 'hosts', 'redis.host', 'warmupoperationcount', 'recordcuont', 'db'];
  const { own, foreign } = separateForeign(new Map(names.map((name) => [name, '1'])));
  t.deepEqual(foreign, ['hosts', 'redis.host', 'warmupoperationcount']);
  t.deepEqual([...own.keys()], ['recordcount', 'recordcuont', 'db']);
});

test('settings: weights, booleans and the class name of go-ycsb are accepted', (t) => {
  const text = 'workload=core\nreadproportion=3\nupdateproportion=1\ndotransactions=False';
  t.like(settingsOf(text), { isLoadOnly: true, proportions: { READ: 0.75, UPDATE: 0.25 } });
});

test('settings: an ignored property gets a remark unless it has its default value', (t) => {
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
  ['deleteproportion=1', 'RINGLET_OPTION_UNKNOWN', /Did you mean `updateproportion`/],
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
  test(`settings: ${JSON.stringify(text)} is refused`, (t) => {
    t.throws(() => settingsOf(text), { code, message });
  });
}

for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) {
  test(`settings: core workload ${name} is taken as it is`, (t) => {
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

test('core workloads: there are six', (t) => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => `workload${name}`);
  t.deepEqual([...standardWorkloads.keys()], names);
});

/** These tests are skipped unless RINGLET_DATA names a folder with `ycsb/` in it. */
const testWithFiles = needing('RINGLET_DATA', hasFiles, test);

for (const [name, properties] of standardWorkloads) {
  testWithFiles(`core workloads: ${name} says what its file says`, async (t) => {
    const text = await readFile(join(ycsbFolder, name), 'utf8');
    t.deepEqual(Object.fromEntries(properties), Object.fromEntries(parseProperties(text, name)));
  });
}
