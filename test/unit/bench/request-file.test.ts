/** The reader of recorded requests: it returns the same requests for every variant of a trace, or names the fault. */
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import {
  openRequestFile,
  type RecordedRequest,
  type RequestFile,
} from '../../../lib/benchmarking/plan/requests/request-file.ts';
import { InputError } from '../../../lib/terminal/exit.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { seed } from '../../helpers/runner/seed.ts';
import '../../helpers/runner/same-cases.ts';

const folder = fs.mkdtempSync(join(tmpdir(), 'ringlet-requests-'));
test.after.always(() => fs.rmSync(folder, { recursive: true }));
const { signal } = new AbortController();

let fileCount = 0;
function save(content: string | Uint8Array): string {
  const isGzip = content[0] === 0x1f;
  const file = join(folder, `${++fileCount}.csv${isGzip ? '.gz' : ''}`);
  fs.writeFileSync(file, content);
  return file;
}

const open = (content: string | Uint8Array, columns?: string) =>
  openRequestFile(save(content), columns, signal);

async function requestsOf(file: RequestFile): Promise<RecordedRequest[]> {
  return (await Array.fromAsync(file.read())).flat();
}

const HEADER = 'time,operation,key,size\n';
const ROWS = '10,get,a,0\n10,set,b,2048\n11,delete,c,\n13,get,a,7\n';
const CLEAN = HEADER + ROWS;
const REQUESTS = [
  { atMs: 0, kind: 'READ', key: 'a', size: 0 },
  { atMs: 500, kind: 'UPDATE', key: 'b', size: 2048 },
  { atMs: 1000, kind: 'DELETE', key: 'c', size: null },
  { atMs: 3000, kind: 'READ', key: 'a', size: 7 },
];

/** Returns a file with one read at each of these times. */
const timed = (times: readonly string[], header = 'time') =>
  `${header},op,key,size\n${times.map((time) => `"${time}",get,a,1\n`).join('')}`;

test('a request file is summarized, and can be read repeatedly', async (t) => {
  const file = await open(CLEAN);
  t.like(file, {
    layout: 'columns time, operation, key and size',
    requestCount: 4,
    countByKind: { READ: 2, UPDATE: 1, DELETE: 1 },
    lengthMs: 4000,
    keyCount: 3,
    largest: { size: 2048, line: 3 },
  });
  t.deepEqual(file.remarks, []);
  t.deepEqual([await requestsOf(file), await requestsOf(file)], [REQUESTS, REQUESTS]);
});

test('only the keys whose first request is a read are loaded, with their first size', async (t) => {
  const rows = [
    'get,a,0',
    'set,b,1',
    'get,b,1',
    'get,c,',
    'del,d,',
    'get,d,4',
    'get,e,5',
    'set,a,6',
    'set,a,7',
    'set,e,8',
  ];
  const { loaded } = await open(HEADER + rows.map((row) => `1,${row}\n`).join(''));
  t.deepEqual(
    [...loaded],
    [
      ['a', 6],
      ['c', null],
      ['e', 5],
    ],
  );
});

const TWITTER = '10,a,1,0,9,gets,0\n10,b,1,2048,9,cas,60\n11,c,1,,9,delete,0\n13,a,1,7,9,get,0\n';
const variants: Record<string, readonly [content: string | Uint8Array, columns?: string]> = {
  gzip: [gzipSync(CLEAN)],
  'a byte order mark, tabs and CRLF': [
    `\ufeff${CLEAN.replaceAll(',', '\t').replaceAll('\n', '\r\n')}`,
  ],
  'a sep= line and semicolons': [`sep=;\n${CLEAN.replaceAll(',', ';')}`],
  'titles and empty rows': [`Requests, March\n,,,\n\n${HEADER}\n${ROWS},,,\n`],
  'spaces and synonyms': [
    ` Time Stamp , OP , Key , Value Size\n${ROWS.replaceAll(',', ' , ').replace('set', 'PUT')}`,
  ],
  'a line break in a column name, below a title': [
    `March\n${CLEAN.replace('size', '"value\nsize"')}`,
  ],
  'an extra column and trailing separators': [CLEAN.replace(/.$/gm, '$&,x,')],
  'grouped digits': [CLEAN.replace('2048', '"2,048.0"')],
  'Unix milliseconds': [CLEAN.replace(/^\d+/gm, '17000000$&000')],
  'separate dates and times': [`date,${CLEAN.replace(/^\d+/gm, '2026-03-01,14:30:$&')}`],
  'mapped names': [
    CLEAN.replace('key', 'Block').replaceAll('get', 'R').replace('set', 'w'),
    ' KEY = block, read=x+r,write=W',
  ],
  'column numbers': [ROWS, 'time=1,operation=2,key=3,size=4'],
  'column numbers and a header': [
    `t (ms),o,k,bytes\n${ROWS.replace(/^\d+/gm, '$&000')}`,
    'time=1,operation=2,key=3',
  ],
  'ignored operations': [`${HEADER}1,ping,,\n${ROWS}`, 'ignore=ping'],
  "Twitter's layout": [TWITTER],
  "Twitter's layout below a title": [`Cluster 52\n${TWITTER}`],
};

for (const [name, [content, columns]] of Object.entries(variants)) {
  test(`a request file with ${name} has the same requests and digest`, async (t) => {
    const file = await open(content, columns);
    t.deepEqual(await requestsOf(file), REQUESTS);
    t.is(file.digest, (await open(CLEAN)).digest);
  });
}

test('the digest depends on every column', async (t) => {
  const changes = [
    ['', ''],
    ['13', '14'],
    ['set', 'get'],
    [',b', ',x'],
    ['2048', '2049'],
  ] as const;
  const files = await Promise.all(changes.map(([from, to]) => open(CLEAN.replace(from, to))));
  t.is(new Set(files.map((file) => file.digest)).size, changes.length);
});

test('the digest ignores the spelling of keys and the grouping of repeated requests', async (t) => {
  const digestOf = async (rows: string) => (await open(`time,op,key,op_count\n${rows}`)).digest;
  const digest = await digestOf('1,get,é,2\n1,get,7,1');
  t.is(await digestOf('1,get,e\u0301,1\n1,get,e\u0301,1\n1,get,7.0,1'), digest);
  t.not(await digestOf('1,get,é,1\n1,get,7,2'), digest);
});

const META = 'op_time,key,key_size,op,op_count,size,cache_hits,ttl\n';

test("the layouts of Twitter and Meta are named, and Meta's op_count repeats a row", async (t) => {
  t.is((await open(TWITTER)).layout, "Twitter's layout");
  const file = await open(`${META}5,a,9,GET_LEASE,3,0,0,0\n5,a,9,SET_LEASE,1,70,0,0\n`);
  t.like(file, { layout: "Meta's layout", requestCount: 4, countByKind: { READ: 3, UPDATE: 1 } });
  t.deepEqual(
    (await requestsOf(file)).map(({ atMs }) => atMs),
    [0, 250, 500, 750],
  );
});

const times: readonly (readonly [
  times: string[],
  offsetsMs: number[],
  header?: string,
  columns?: string,
])[] = [
  [
    ['1', '1', '2.5'],
    [0, 0, 1500],
  ],
  [
    ['1,250', '1,5'],
    [0, 250],
  ],
  [
    ['0', '5e-05', '0.30000000000000004'],
    [0, 0.05, 300],
  ],
  [
    ['5', '4', '5', '5', '6'],
    [0, 250, 500, 750, 1000],
  ],
  [
    ['1.1', '0.1', '1.2'],
    [0, 0, 100],
  ],
  [['5', '25'], [0, 20], 'time_ms'],
  [['5', '25'], [0, 0.02], 'Time (µs)'],
  [['5', '25'], [0, 20], 'elapsedMs', 'time=elapsedms'],
  [['5', '25'], [0, 20_000], 'time_ms', 'unit=s'],
  [
    ['1700000000000001', '1700000000000003'],
    [0, 0.002],
  ],
  [
    ['1700000000000000001', '1700000000000000003'],
    [0, 0.000002],
  ],
  [['45292.5', '45292.75'], [0, 250], 'time', 'unit=s'],
  [
    ['2026-03-01T23:59:59.9995Z', '2026-03-02T01:00:00,5+01:00'],
    [0, 500.5],
  ],
  [
    ['01/02/2026 11:59:59 AM', '01/02/2026 12:00:01 PM'],
    [0, 2000],
  ],
  [
    ['12.01.2026 23:59:59', '13.01.2026 00:00:01'],
    [0, 2000],
  ],
  [
    ['1/31/2026 23:59:59', '2/1/2026 0:00:01'],
    [0, 2000],
  ],
  [
    ['01/Mar/2026:14:30:59 +0100', '01/Mar/2026:14:31:01 +0100'],
    [0, 2000],
  ],
  [
    [
      'Sat, 28 Feb 2026 23:59:59 GMT',
      'March 1st, 2026 12:00:01 am',
      'Sun Mar  1 00:00:02 UTC 2026',
    ],
    [0, 2000, 3000],
  ],
  [
    ['9:59:59', '10:00:01'],
    [0, 2000],
  ],
];

for (const [texts, offsetsMs, header = 'time', columns = ''] of times) {
  test(
    `the request times ${texts.join(' | ')} are read from ${header} ${columns}`.trim(),
    async (t) => {
      const file = await open(timed(texts, header), columns);
      t.deepEqual(
        (await requestsOf(file)).map(({ atMs }) => atMs),
        offsetsMs,
      );
      t.true(file.lengthMs > offsetsMs.at(-1)!);
    },
  );
}

const remarks: readonly (readonly [content: string, remark: RegExp, columns?: string])[] = [
  [`Title\n${CLEAN}`, /^1 row was skipped above the table, starting with "Title"/],
  ['time,op,key,kb\n1,get,a,2', /no size column/],
  [CLEAN, /^2 rows were ignored/, 'ignore=get'],
  [timed(['5', '4', '4']), /^2 rows were out of order/],
  [timed(['1700000000001']), /Unix times in milliseconds/],
  [timed(['2026-03-01 14:30:00', '2026-03-01 14:31:00']), /whole minutes/],
];

for (const [content, remark, columns] of remarks) {
  test(`a request file gets the remark ${remark}`, async (t) => {
    t.regex((await open(content, columns)).remarks.join('\n'), remark);
  });
}

const faults: readonly (readonly [
  content: string | Uint8Array,
  message: RegExp,
  columns?: string,
])[] = [
  ['\n', /is empty\.$/],
  [HEADER, /has no requests\.$/],
  [CLEAN, /no requests that --columns does not ignore/, 'ignore=get+set+delete'],
  [CLEAN.replaceAll(',', ' '), /separated by commas/],
  [
    'time,op,lbn\n1,28,5',
    /no key column\. Line 1 has the fields "time", "op", "lbn"\. Pass --columns read=28,key=COLUMN,/,
    'read=28,key=x',
  ],
  [CLEAN, /no size column/, 'size=9'],
  ['time,op,key,key\n', /Both column 3 and column 4 could be the key/],
  [CLEAN, /Column 1 cannot be both the time and the key/, 'key=1'],
  [
    'time,op,k\n1,28,5\n1,2a,5',
    /Line 2 .* Map "28", "2a" with --columns key=k,read=NAME,write=NAME,/,
    'key=k',
  ],
  [`9,get,z,1\n${CLEAN}`, /Line 1 .* precedes the header/],
  [`9,z,1,0,9,touch,0\n${TWITTER}`, /Line 1 .* looks like a request/],
  [`9,z,1,0,9,"get\nx",0\n${TWITTER}`, /Line 1 .*"9,z,1,0,9,.*looks like a request/],
  [`n/a,z,1,0,9,get,0\n${TWITTER}`, /Line 1 .* the time "n\/a"/],
  [CLEAN.replace('size', 'size_kb'), /"size_kb" has an unsupported unit/, 'size=4'],
  [CLEAN.replace('size', 'size_mb'), /"size_mb" has an unsupported unit/],
  [CLEAN.replace('size', 'valueSizeKiB'), /"valueSizeKiB" has an unsupported unit/],
  [timed(['1'], 'Time (min)'), /"Time \(min\)" has an unsupported unit/, 'time=1'],
  [CLEAN + CLEAN, /Line 6 .* the header is repeated/],
  [`${CLEAN}14,get,a`, /Line 6 .* 3 columns, expected 4/],
  [`${CLEAN}14,,a,1`, /Line 6 .* the operation is empty/],
  [`${CLEAN}14,get, ,1`, /Line 6 .* the key "" is empty/],
  [`${CLEAN}14,get,${'é'.repeat(513)},1`, /Line 6 .* longer than the limit of 1024 bytes/],
  [Buffer.from(`${CLEAN}14,get,é,1`, 'latin1'), /Line 6 .* not valid UTF-8/],
  [`${CLEAN}14,get,4.29E+17,1`, /the key "4.29E\+17" may have been rounded/],
  [`${CLEAN}14,get,a,-1`, /the size "-1" is negative/],
  [`${CLEAN}14,get,a,1 KB`, /the size "1 KB" is not a number/],
  [`${CLEAN}14,get,a,1.5`, /the size "1.5" is not an integer/],
  [`${META}5,a,9,GET,1000001,0,0,0`, /op_count 1000001 is not between/],
  [timed(['5', '3.9']), /Line 3 .* Sort the file by time/],
  [timed(['']), /neither a number nor a date/],
  [timed(['1,250']), /the time "1,250" is ambiguous/],
  [timed(['1.7E+09']), /the time "1.7E\+09" may have been rounded/],
  [timed(['128166372003061629']), /too large for its unit/],
  [timed(['45292.5', '45292.51']), /numbers of days/],
  [timed(['5', '2026-03-01 14:30:05']), /is not a number, unlike/],
  [timed(['2026-03-01 14:30:05', '5']), /is not a date, unlike/],
  [timed(['3/1/2026 14:30']), /"3\/1\/2026 14:30" lacks hours, minutes or seconds/],
  [timed(['2026-03-01T14:30+01:00']), /\+01:00" lacks hours, minutes or seconds/],
  [timed(['30:05.2']), /"30:05.2" lacks hours/],
  [timed(['01/02/2026 23:59:59', '02/02/2026 00:00:01']), /Line 3 .* either the day or the month/],
  [timed(['2026-02-30 10:00:00']), /is not a valid date/],
  [timed(['2026-03-01 13:00:00 PM']), /PM" is not a valid date/],
  [timed(['01-Mar-26 10:00:00']), /26 10:00:00" is not a valid date/],
  [timed(['2026-03-01 10:00:00 BST']), /is not a valid date.* with an offset/],
  [CLEAN, /"lbn" in --columns must be NAME=VALUE/, 'lbn'],
  [CLEAN, /must be s, ms, us or ns/, 'unit=h'],
  [CLEAN, /column numbers start at 1/, 'key=0'],
  [CLEAN, /sets key a second time/, 'key=a,key=b'],
  [CLEAN, /a second meaning/, 'read=x,write=x'],
];

for (const [content, message, columns] of faults) {
  test(`a request file is rejected with ${message}`, async (t) => {
    await t.throwsAsync(open(content, columns), { instanceOf: InputError, message });
  });
}

needing(
  'mkfifo',
  process.platform !== 'win32',
  test,
)('a request file cannot be a pipe', async (t) => {
  const pipe = join(folder, 'pipe');
  await promisify(execFile)('mkfifo', [pipe]);
  const rejected = t.throwsAsync(openRequestFile(pipe, undefined, signal), {
    message: /is a pipe/,
  });
  await Promise.all([rejected, fs.promises.writeFile(pipe, CLEAN)]);
});

test('a request file that has changed is rejected when it is read again', async (t) => {
  for (const content of [`${CLEAN}13,get,a,1\n`, HEADER, CLEAN.replace('13', '99')]) {
    const path = save(CLEAN);
    const file = await openRequestFile(path, undefined, signal);
    fs.writeFileSync(path, content);
    await t.throwsAsync(requestsOf(file), { instanceOf: InputError, message: /has changed/ });
  }
});

test('opening a request file can be aborted', async (t) => {
  const reason = new Error('interrupted');
  await t.throwsAsync(openRequestFile(save(CLEAN), undefined, AbortSignal.abort(reason)), {
    is: reason,
  });
});

test('seconds of any number of requests are spread evenly, in small batches', async (t) => {
  const counts = [499, 500, 501, 1, 1700];
  const file = await open(
    HEADER + counts.map((count, second) => `${second},get,a,1\n`.repeat(count)).join(''),
  );
  const batches = await Array.fromAsync(file.read());
  t.true(batches.every((batch) => batch.length > 0 && batch.length <= 1000));
  t.deepEqual(
    batches.flat().map(({ atMs }) => atMs),
    counts.flatMap((count, second) =>
      Array.from({ length: count }, (_, index) => 1000 * second + 1000 * (index / count)),
    ),
  );
});

test('a request file with a crowded second and long lines is read in a small heap [slow]', async (t) => {
  const long = Array.from(
    { length: 1000 },
    (_, index) =>
      `${index + 1},get,a-rather-long-key-${index},${'x'.repeat(60_000)}\n${`${index + 1},get,a,\n`.repeat(9)}`,
  );
  const path = save(gzipSync(`time,op,key,note\n${'0,get,a,\n'.repeat(600_000)}${long.join('')}`));
  const source = new URL(
    '../../../lib/benchmarking/plan/requests/request-file.ts',
    import.meta.url,
  );
  const script = `
    const { openRequestFile } = await import(${JSON.stringify(source)});
    const file = await openRequestFile(process.argv[1], undefined, new AbortController().signal);
    let count = 0;
    for await (const batch of file.read()) count += batch.length;
    console.log(count, file.loaded.size);`;
  const args = ['--max-old-space-size=40', '--input-type=module', '-e', script, path];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    env: { ...process.env, FORCE_COLOR: '0' },
  });
  t.is(stdout.trim(), '610000 1001');
});

test('a damaged request file is either read consistently or rejected [slow]', async (t) => {
  t.log(`RINGLET_SEED=${seed}`);
  const samples = [
    CLEAN,
    TWITTER,
    `${META}5,a,9,GET,3,0,0,0\n`,
    ...times.map(([texts]) => timed(texts)),
  ];
  const pieces = fc.constantFrom(
    '',
    ...',;"\n\r\0.:/-+ 09eZé',
    'E+99',
    'get',
    'key',
    '99999999999',
  );
  const edits = fc.array(fc.tuple(fc.nat(150), fc.nat(2), pieces), { minLength: 1, maxLength: 3 });
  const options = fc.constantFrom(
    '',
    '',
    'time=1,operation=2,key=3',
    'unit=ns',
    'ignore=set,size=4',
  );
  const property = fc.asyncProperty(
    fc.constantFrom(...samples),
    edits,
    options,
    async (sample, changes, columns) => {
      let text = sample;
      for (const [fromEnd, length, piece] of changes) {
        const start = text.length - (fromEnd % (text.length + 1));
        text = text.slice(0, start) + piece + text.slice(start + length);
      }
      const file = await open(text, columns).catch((error) => {
        if (!(error instanceof InputError)) throw error;
      });
      if (file === undefined) return true;
      const offsets = (await requestsOf(file)).map(({ atMs }) => atMs);
      const isOrdered = offsets.every(
        (atMs, index) => atMs >= (offsets[index - 1] ?? 0) && atMs < file.lengthMs,
      );
      return isOrdered && offsets.length === file.requestCount;
    },
  );
  await t.notThrowsAsync(fc.assert(property, { seed, numRuns: 1000 }));
});

const trace = join(process.env.RINGLET_DATA ?? '', 'cloudphysics-20000.csv.gz');

needing(
  'RINGLET_DATA',
  fs.existsSync(trace),
  test,
)('the CloudPhysics trace is read as requests', async (t) => {
  const file = await openRequestFile(trace, 'key=lbn,read=28,write=2a', signal);
  t.like(file, {
    name: 'cloudphysics-20000.csv.gz',
    layout: 'columns time, op, lbn and size',
    countByKind: { READ: 4153, UPDATE: 15_847, DELETE: 0 },
    keyCount: 13_778,
    lengthMs: 1_800_000,
  });
  t.is((await requestsOf(file)).length, 20_000);
});
