/** Tests `ringlet import` with DynamoDB exports: single files, directories with manifests, and invalid input. */
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { exportDirectory } from '../../lib/cli/export.ts';
import { type ImportArguments, importDirectory } from '../../lib/cli/import.ts';
import type { Item } from '../../lib/dynamodb/move/items.ts';
import type { TableDescription } from '../../lib/dynamodb/move/table-definition.ts';
import { DynamoService } from '../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../lib/emulators/faults.ts';
import { openOwnCluster } from '../../lib/emulators/own-cluster.ts';
import { ExitStatus } from '../../lib/terminal/exit.ts';
import { createOutput } from '../../lib/terminal/output.ts';
import { needing } from '../helpers/runner/prerequisites.ts';
import { quickFolder } from '../helpers/store/quick-folder.ts';

function createSession() {
  const lines: string[] = [];
  const say = (line = '') => void lines.push(line);
  const output = { ...createOutput(false), say, remark: say };
  return { lines, output, signal: new AbortController().signal };
}

async function importFile(folder: string, file: string, given: Partial<ImportArguments> = {}) {
  const session = createSession();
  const status = await importDirectory(folder, file, { durability: 'full', ...given }, session);
  return { status, lines: session.lines };
}

/** Returns all tables that `ringlet serve` finds in a data directory. */
async function readTables(dataDir: string) {
  await using cluster = await openOwnCluster({ dataDir, seed: 1 });
  const service = new DynamoService(cluster, noFaults);
  const { TableNames: names } = (await service.request('ListTables', {})) as {
    TableNames: string[];
  };
  const tables: Record<string, { keys: string[]; items: Item[] }> = {};
  for (const TableName of names) {
    const { Table } = (await service.request('DescribeTable', { TableName })) as {
      Table: TableDescription;
    };
    const { Items } = (await service.request('Scan', { TableName })) as { Items: Item[] };
    tables[TableName] = {
      keys: Table.KeySchema.map(({ AttributeName }) => AttributeName),
      items: Items.sort((a, b) => (JSON.stringify(a) < JSON.stringify(b) ? -1 : 1)),
    };
  }
  service.close();
  return tables;
}

const items: Item[] = [
  { id: { S: '1' }, cups: { N: '2' }, image: { B: 'AAEC' }, parts: { L: [{ NULL: true }] } },
  {
    id: { S: '2' },
    tags: { SS: ['a', 'b'] },
    sizes: { NS: ['1', '2.5'] },
    blobs: { BS: ['AQ=='] },
  },
  {
    id: { S: '3' },
    map: { M: { yes: { BOOL: true } } },
    large: { N: '12345678901234567890123456789' },
  },
];

const linesOf = (contents: readonly object[]) =>
  contents.map((content) => `${JSON.stringify(content)}\n`).join('');

/** Writes files as DynamoDB's export to S3 does. Incremental exports keep their data in a sibling directory. */
function writeExport(
  folder: string,
  files: readonly (readonly object[])[],
  { id = '01234567890123-a1b2c3d4', ...summary }: { id?: string; [member: string]: unknown } = {},
) {
  const root = path.join(folder, 'AWSDynamoDB', id);
  const isIncremental = 'exportType' in summary;
  const data = path.join(root, isIncremental ? '../data' : 'data');
  fs.mkdirSync(root, { recursive: true });
  fs.mkdirSync(data, { recursive: true });
  const manifest = files.map((lines, index) => {
    const bytes = gzipSync(linesOf(lines));
    // Names of data files say nothing about their order.
    const number = isIncremental ? fs.readdirSync(data).length : index;
    fs.writeFileSync(path.join(data, `${number}.json.gz`), bytes);
    return {
      itemCount: lines.length,
      md5Checksum: createHash('md5').update(bytes).digest('base64'),
      dataFileS3Key: `prefix/AWSDynamoDB/${isIncremental ? '' : `${id}/`}data/${number}.json.gz`,
    };
  });
  fs.writeFileSync(path.join(root, 'manifest-files.json'), linesOf(manifest));
  const content = {
    version: '2020-06-30',
    tableArn: 'arn:aws:dynamodb:us-east-1:123456789012:table/teas',
    itemCount: files.flat().length,
    outputFormat: 'DYNAMODB_JSON',
    ...summary,
  };
  fs.writeFileSync(path.join(root, 'manifest-summary.json'), JSON.stringify(content));
  return root;
}

test('import creates a table from a full DynamoDB export, and then applies an incremental export', async (t) => {
  const parent = quickFolder(t);
  const tables = path.join(parent, 'tables');
  const [first, second, third] = items.map((Item) => ({ Item }));
  writeExport(path.join(parent, 'full'), [[first!, second!], [], [third!]]);
  const full = await importFile(tables, path.join(parent, 'full'), { keys: ['id'] });
  t.deepEqual(full, { status: ExitStatus.Ok, lines: ['Imported 3 items into the table teas.'] });
  t.deepEqual(await readTables(tables), { teas: { keys: ['id'], items } });

  const Metadata = { WriteTimestampMicros: { N: '1680109764000000' } };
  const Keys = { id: { S: '2' } };
  const changed = { id: { S: '1' }, cups: { N: '3' } };
  const changes = [
    { Metadata, Keys, OldImage: items[1] },
    { Metadata, Keys: { id: { S: '1' } }, NewImage: changed },
  ];
  const exportType = 'INCREMENTAL_EXPORT';
  const later = writeExport(path.join(parent, 'later'), [[], changes], { exportType });
  // The existing table supplies the key schema.
  t.is((await importFile(tables, later)).status, ExitStatus.Ok);
  t.deepEqual((await readTables(tables)).teas!.items, [changed, items[2]!]);
});

test('tables round-trip through `export --dynamodb` and `import` with their items and key schemas', async (t) => {
  const parent = quickFolder(t);
  const [from, to, out] = ['from', 'to', 'out'].map((name) => path.join(parent, name));
  const file = path.join(parent, 'items.json');
  const orders = [2, 10].map((day) => ({ Item: { who: { S: 'ann' }, day: { N: `${day}` } } }));
  fs.writeFileSync(file, linesOf(orders));
  await importFile(from!, file, { table: 'orders', keys: ['who', 'day'] });
  fs.writeFileSync(file, linesOf(items.map((Item) => ({ Item }))));
  await importFile(from!, file, { table: 'teas', keys: ['id'] });
  await exportDirectory(from!, undefined, { bucket: [], dynamodb: out! }, createSession());
  const { lines } = await importFile(to!, out!);
  t.deepEqual(lines.toSorted(), [
    'Imported 2 items into the table orders.',
    'Imported 3 items into the table teas.',
  ]);
  const found = await readTables(to!);
  t.deepEqual(found, await readTables(from!));
  t.deepEqual(found.orders!.keys, ['who', 'day']);
});

needing(
  'POSIX file modes',
  process.platform !== 'win32',
  test,
)('only the owner can read the files of `export --dynamodb`', async (t) => {
  const parent = quickFolder(t);
  const [from, file, out] = ['from', 'items.json', 'out'].map((name) => path.join(parent, name));
  fs.writeFileSync(file!, linesOf(items.map((Item) => ({ Item }))));
  await importFile(from!, file!, { table: 'teas', keys: ['id'] });
  await exportDirectory(from!, undefined, { bucket: [], dynamodb: out! }, createSession());
  for (const name of ['.', ...fs.readdirSync(out!, { recursive: true, encoding: 'utf8' })]) {
    const stats = fs.statSync(path.join(out!, name));
    t.is(stats.mode & 0o777, stats.isDirectory() ? 0o700 : 0o600, name);
  }
});

test('several exports of a table are imported in chronological order, with a warning about gaps', async (t) => {
  const parent = quickFolder(t);
  const Keys = { id: { S: '1' } };
  const Metadata = { WriteTimestampMicros: { N: '1680109764000000' } };
  const cups = (count: number) => ({ ...Keys, cups: { N: `${count}` } });
  const tableId = 'cf263806-6bf1-4e51-a242-7067dcdecc72';
  const full = (hour: string, count: number) =>
    writeExport(parent, [[{ Item: cups(count) }]], {
      ...{ id: `full-${hour}`, tableId },
      exportTime: `2026-01-14T${hour}:00:00Z`,
    });
  const incremental = (from: string, to: string, count: number) =>
    writeExport(parent, [[{ Metadata, Keys, NewImage: cups(count) }]], {
      ...{ id: `changes-${to}`, tableId, exportType: 'INCREMENTAL_EXPORT' },
      exportFromTime: `2026-01-14T${from}:00:00.000Z`,
      exportToTime: `2026-01-14T${to}:00:00.000Z`,
    });
  incremental('13', '14', 6);
  incremental('11', '12', 5);
  incremental('09', '10', 3);
  full('08', 2);
  full('11', 4);
  const tables = path.join(parent, 'tables');
  await t.throwsAsync(importFile(tables, parent, { keys: ['id'] }), {
    message: /"teas" covers the changes from 2026-01-14T12:00:00.000Z to 2026-01-14T13:00:00.000Z/,
  });
  t.false(fs.existsSync(tables));
  incremental('12', '13', 7);
  t.deepEqual((await importFile(tables, parent, { keys: ['id'] })).lines, [
    'Imported 4 items into the table teas.',
  ]);
  t.deepEqual((await readTables(tables)).teas!.items, [cups(6)]);
  const data = path.join(parent, 'AWSDynamoDB', 'data');
  await t.throwsAsync(importFile(tables, data, { table: 'teas' }), {
    message:
      /data contains files of incremental exports, which cannot be ordered without their manifests/,
  });
});

test('import accepts lines with bare items, without the Item wrapper', async (t) => {
  const parent = quickFolder(t);
  const file = path.join(parent, 'items.json.gz');
  // An attribute may be named like a type. The `Item` wrapper makes that unambiguous.
  const odd = { id: { S: '4' }, L: { S: 'a' } };
  fs.writeFileSync(file, gzipSync(linesOf([...items, { Item: odd }])));
  const tables = path.join(parent, 'tables');
  const given = { table: 'teas', keys: ['id'] };
  t.deepEqual((await importFile(tables, file, given)).lines, [
    'Imported 4 items into the table teas.',
  ]);
  t.deepEqual((await readTables(tables)).teas!.items, [...items, odd]);
  fs.writeFileSync(file, gzipSync(JSON.stringify({ Items: items }, null, 2)));
  await t.throwsAsync(importFile(tables, file, given), { message: /^Line 1 of .*jq -c '\.Items/ });
});

test('import accepts an export whose data files have been decompressed', async (t) => {
  const parent = quickFolder(t);
  const root = writeExport(parent, [items.map((Item) => ({ Item }))]);
  fs.rmSync(path.join(root, 'data', '0.json.gz'));
  fs.writeFileSync(path.join(root, 'data', '0.json'), linesOf(items.map((Item) => ({ Item }))));
  const { lines } = await importFile(path.join(parent, 'tables'), parent, { keys: ['id'] });
  t.deepEqual(lines, ['Imported 3 items into the table teas.']);
});

test('an invalid line is reported by number, and stops the import unless --skip-bad is set [slow]', async (t) => {
  const parent = quickFolder(t);
  const file = path.join(parent, 'items.json');
  const tables = path.join(parent, 'tables');
  const bad = [
    '{"Item":{"id":{"S":"4"},"cups":{"N":2}}}',
    '{"Item":{"cups":{"N":"2"}}}',
    '{"id":{"S":"5"},"cups":2}',
    '{"Item":{"id":{"S":"6"}',
    '{"Item":{"id":{"N":"7"}}}',
    '{"Item":{"id":{"S":"8"},"set":{"SS":["a","a"]}}}',
    '{"Item":{"id":{"S":"8"},"cups":{"N":"2","S":"two"}}}',
    '{"Item":{"id":{"S":"8"},"list":{"L":[{"M":{"cups":{"n":"2"}}}]}}}',
    '{"Item":{"id":{"S":"8"},"id":{"S":"9"}}}',
    '{"Item":{"id":{"S":"8"}},"Items":[]}',
  ];
  const good = linesOf(items.map((Item) => ({ Item })));
  fs.writeFileSync(file, `\ufeff${good}\r\n${bad.join('\r\n')}\n{"Item":{"id":{"S":"9"}}}`);
  const options = { table: 'teas', keys: ['id'] };
  await t.throwsAsync(importFile(tables, file, options), {
    message: /^Line \d+ of .*items\.json /,
  });
  const { status, lines } = await importFile(tables, file, { ...options, skipBad: true });
  t.is(status, ExitStatus.Failed);
  t.deepEqual(lines.slice(-2), [
    'Imported 4 items into the table teas.',
    'Skipped 10 invalid lines.',
  ]);
  const named = lines.map((line) =>
    /^Line (\d+) of .*?items\.json (\w+ \w+)/.exec(line)?.slice(1).join(' '),
  );
  t.deepEqual(named.slice(0, -2).sort(), [
    '10 was rejected',
    '11 cannot be',
    '12 cannot be',
    '13 cannot be',
    '14 cannot be',
    '5 was rejected',
    '6 is missing',
    '7 is not',
    '8 is not',
    '9 was rejected',
  ]);
  t.is((await readTables(tables)).teas!.items.length, 4);
});

test('import rejects missing options and corrupt exports before it creates the data directory', async (t) => {
  const parent = quickFolder(t);
  const tables = path.join(parent, 'tables');
  const file = path.join(parent, 'items.json.gz');
  fs.writeFileSync(file, gzipSync(linesOf(items.map((Item) => ({ Item })))));
  const lines = items.map((Item) => ({ Item }));
  const ion = writeExport(path.join(parent, 'ion'), [lines], { outputFormat: 'ION' });
  const torn = writeExport(path.join(parent, 'torn'), [lines, lines]);
  fs.rmSync(path.join(torn, 'data', '1.json.gz'));
  const changed = writeExport(path.join(parent, 'changed'), [lines]);
  fs.writeFileSync(path.join(changed, 'data', '0.json.gz'), gzipSync(linesOf(lines.slice(1))));
  const cut = writeExport(path.join(parent, 'cut'), [lines], { itemCount: 5 });
  const exportType = 'INCREMENTAL_EXPORT';
  const alone = writeExport(path.join(parent, 'alone'), [lines], { exportType });
  fs.rmSync(path.join(alone, '../data'), { recursive: true });
  const binaryIon = path.join(parent, 'data.ion');
  fs.writeFileSync(binaryIon, Buffer.of(0xe0, 1, 0, 0xea, 0x21, 1));
  const nothing = path.join(parent, 'nothing.json');
  fs.writeFileSync(nothing, '\n');
  const empty = path.join(parent, 'empty');
  fs.mkdirSync(empty);
  const cases: [file: string, given: Partial<ImportArguments>, message: RegExp][] = [
    [file, {}, /does not contain the name of its table\. Pass the name with --table/],
    [
      file,
      { table: 'teas' },
      /key schema of the table "teas"\. .*--keys.*first item: id, cups, image\.$/,
    ],
    [
      file,
      { table: 'teas', keys: ['name'] },
      /^The attribute "name" cannot be a key attribute .* the first item does not have it/,
    ],
    [
      file,
      { table: 'teas', keys: ['parts'] },
      /^The attribute "parts" cannot be a key attribute .* its type is L/,
    ],
    [
      file,
      { table: 'teas', keys: ['id'], nodes: 5 },
      /--nodes cannot be used with a DynamoDB export/,
    ],
    [ion, {}, /in the ION format\. Export the table again in the DYNAMODB_JSON format/],
    [torn, { keys: ['id'] }, /Cannot read the export: .*1\.json\.gz/],
    [changed, { keys: ['id'] }, /0\.json\.gz does not match the MD5 checksum/],
    [
      cut,
      { keys: ['id'] },
      /manifest-files\.json lists 3 items, but the export's summary reports 5/,
    ],
    [alone, { keys: ['id'] }, /Cannot read the export: .*AWSDynamoDB\/data\/0\.json\.gz/],
    [binaryIon, { table: 'teas' }, /not valid UTF-8.* in the DYNAMODB_JSON format\.$/],
    [
      nothing,
      { table: 'teas', keys: ['id'] },
      /There is nothing to import, because .*nothing\.json contains/,
    ],
    [empty, {}, /no manifest-summary.json and no \.json or/],
  ];
  for (const [place, given, message] of cases) {
    await t.throwsAsync(importFile(tables, place, given), { name: 'InputError', message });
  }
  t.false(fs.existsSync(tables));
});
