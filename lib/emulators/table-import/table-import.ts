/**
 * Imports the tables of a DynamoDB export into a data directory, from which `ringlet serve` can
 * serve them.
 *
 * Invariant: a new data directory is created only once the key schema of every table is known, so a
 * mistake in the options leaves nothing behind.
 */
import fs from 'node:fs';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { surveyDirectory } from '../../../workers/internal.ts';
import { untilAborted } from '../../core/base/until-aborted.ts';
import { asSentence } from '../../core/errors.ts';
import { type ApiCaller, isApiError } from '../../dynamodb/move/api-client.ts';
import { type Item, keyOf } from '../../dynamodb/move/items.ts';
import { TableAccess, type Write } from '../../dynamodb/move/table-access.ts';
import type { TableDescription } from '../../dynamodb/move/table-definition.ts';
import { findTable } from '../../dynamodb/move/table-settings.ts';
import { ExitStatus, InputError, inputErrorOf } from '../../terminal/exit.ts';
import { BadLines } from '../../terminal/input/bad-lines.ts';
import { remarkOnLostData } from '../../terminal/lost-data.ts';
import { remarkOnMigration } from '../../terminal/migration-progress.ts';
import { plural } from '../../terminal/output.ts';
import { showProgress } from '../../terminal/progress.ts';
import { clientOptionsOf, hasHostProcess, type Terminal } from '../../terminal/with-cluster.ts';
import { DynamoService } from '../dynamo/service.ts';
import { noFaults } from '../faults.ts';
import { openOwnCluster } from '../own-cluster.ts';
import type { ExportedTable } from './exported-files.ts';
import { findTables, verifyChecksums } from './exported-files.ts';
import { areIncremental, type ExportedLine, readItems } from './exported-items.ts';
import { ServiceCaller } from './service-caller.ts';

export interface TableImportOptions {
  /** The name of the target table, which overrides the name in the export. */
  readonly table?: string;
  /** The names of the partition key and the optional sort key. */
  readonly keys?: readonly string[];
  readonly skipBad?: boolean;
}

/** An exported table whose target name is known. */
interface PlannedTable extends ExportedTable {
  readonly name: string;
  /** The first item in the table's files, or `null` if there is none. */
  readonly sample: Item | null;
}

/** The maximum number of items, and of bytes, that are written in one batch. */
const CHUNK_COUNT = 400;
const CHUNK_BYTES_MAX = 8 * 1024 * 1024;

/** Imports all tables of an export, which is either one file or a directory. */
export async function importTables(
  directory: string,
  exportPath: string,
  given: TableImportOptions,
  { output, signal, memoryBudget }: Terminal,
): Promise<ExitStatus> {
  const bad = new BadLines(output, given.skipBad ?? false);
  const tables = findTables(exportPath);
  for (const table of tables) await untilAborted(verifyChecksums(table, signal), signal);
  const planned = await untilAborted(plan(tables, given, bad), signal);
  const hasCluster = fs.existsSync(directory) && surveyDirectory(directory) !== null;
  // A new data directory has no tables, so every key schema must come from the export or from the
  // user.
  const requests = new Map<PlannedTable, object>();
  const define = async (table: PlannedTable) =>
    requests.set(table, await untilAborted(creationOf(table, given.keys), signal));
  if (!hasCluster) for (const table of planned) await define(table);

  await using cluster = await openOwnCluster({
    dataDir: directory,
    seed: 1,
    memoryBytesMax: memoryBudget,
    overrides: {
      ...remarkOnMigration(output),
      ...((await hasHostProcess(directory)) && clientOptionsOf()),
    },
  });
  remarkOnLostData(cluster, output);
  const service = new DynamoService(cluster, noFaults);
  const caller = new ServiceCaller(service, signal);
  let readBytes = 0;
  const files = planned.flatMap((table) => table.files);
  const size = files.reduce((sum, file) => sum + file.size, 0);
  const results: { readonly table: string; readonly itemCount: number }[] = [];
  try {
    const found = new Map<PlannedTable, TableDescription | null>();
    for (const table of planned) {
      const present = await findTable(caller, table.name);
      if (present === null && !requests.has(table)) await define(table);
      if (present !== null) checkKeys(present, given.keys);
      found.set(table, present);
    }
    using _progress = showProgress('import', size, () => readBytes);
    for (const table of planned) {
      const { name } = table;
      const present = found.get(table) ?? (await create(caller, name, requests.get(table)!));
      const keyNames = present.KeySchema.map((element) => element.AttributeName);
      const access = new TableAccess(caller, name, keyNames);
      const itemCount = await writeFiles(access, keyNames, table, bad, (count) => {
        readBytes += count;
      });
      results.push({ table: name, itemCount });
      output.say(`Imported ${plural(itemCount, 'item')} into the table ${name}.`);
    }
  } finally {
    service.close();
  }
  if (bad.count > 0) output.say(`Skipped ${plural(bad.count, 'invalid line')}.`);
  output.result({ tables: results, badCount: bad.count });
  return bad.count === 0 ? ExitStatus.Ok : ExitStatus.Failed;
}

/**
 * Determines the target name and a sample item for each table.
 * @throws {InputError} if a name or the order of the files is unknown, or if the export is
 * unexpectedly empty
 */
async function plan(
  tables: readonly ExportedTable[],
  { table: given, keys }: TableImportOptions,
  bad: BadLines,
): Promise<PlannedTable[]> {
  if (tables.length > 1 && (given !== undefined || keys !== undefined)) {
    const names = tables.map(({ name }) => name ?? 'an unnamed table').join(', ');
    throw new InputError(
      `--table and --keys apply to one table, but the export contains several (${names}). Pass the directory of one table, or remove these options.`,
    );
  }
  const planned: PlannedTable[] = [];
  for (const table of tables) {
    const name = given ?? table.name;
    if (name === null) {
      throw new InputError(
        'The export does not contain the name of its table. Pass the name with --table.',
      );
    }
    if (planned.some((other) => other.name === name)) {
      throw new InputError(
        `The directory contains several exports of the table "${name}", and their order is unknown. Import their directories one at a time, from oldest to newest.`,
      );
    }
    const sample = await firstItem(table, bad);
    const isListed = table.files.every((file) => file.itemCount !== null);
    const paths = table.files.map((file) => file.path);
    if (!isListed && paths.length > 1 && (await areIncremental(paths))) {
      throw new InputError(
        `${dirname(paths[0]!)} contains files of incremental exports, which cannot be ordered without their manifests. Pass the parent directory that also contains the manifests.`,
      );
    }
    // Only a manifest can confirm that a table was empty. Without one, an empty file indicates a
    // failed export.
    if (sample === null && !isListed) {
      throw new InputError(
        `There is nothing to import, because ${paths[0]} contains no items. Check that the export succeeded.`,
      );
    }
    planned.push({ ...table, name, sample });
  }
  return planned;
}

/**
 * Returns the first item in a table's files, or `null` if there is none.
 * @throws {InputError} if an invalid line precedes it and invalid lines are not skipped
 */
async function firstItem({ files }: ExportedTable, bad: BadLines): Promise<Item | null> {
  for (const { path } of files) {
    for await (const line of readItems(path)) {
      const { content } = line;
      if (typeof content !== 'string') {
        return itemOf(content);
      }
      // A skipped line is not counted here, because the import reads it again later.
      if (!bad.areSkipped) throw problemOfLine(line, content);
    }
  }
  return null;
}

/** Returns the item of a put request, or the key of a delete request. */
function itemOf(write: Write): Item {
  return 'PutRequest' in write ? write.PutRequest.Item : write.DeleteRequest.Key;
}

function problemOfLine({ file, number }: ExportedLine, problem: string): InputError {
  return new InputError(asSentence(`Line ${number} of ${file} ${problem}`));
}

function checkKeys({ TableName, KeySchema }: TableDescription, keys?: readonly string[]): void {
  const present = KeySchema.map((element) => element.AttributeName).join(',');
  if (keys === undefined || keys.join(',') === present) return;
  throw new InputError(
    `--keys is ${keys.join(',')}, but the table "${TableName}" already exists with the key ${present}. Remove --keys, or import into another table with --table.`,
  );
}

/**
 * Returns the CreateTable request for a table.
 * @throws {InputError} if the key attributes are unknown or invalid
 */
async function creationOf(table: PlannedTable, given?: readonly string[]): Promise<object> {
  const { name, definition, sample } = table;
  if (definition !== null && given === undefined) return { ...definition, TableName: name };
  const names = given ?? (await askForKeys(table));
  const attributes = names.map((AttributeName) => {
    const type = Object.keys(sample?.[AttributeName] ?? {})[0] ?? (sample === null ? 'S' : '');
    if (['S', 'N', 'B'].includes(type)) return { AttributeName, AttributeType: type };
    throw new InputError(
      `The attribute "${AttributeName}" cannot be a key attribute of the table "${name}", because ${type === '' ? 'the first item does not have it' : `its type is ${type}`}. For --keys, choose attributes of type S, N or B that every item has.`,
    );
  });
  return {
    TableName: name,
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: attributes,
    KeySchema: names.map((AttributeName, index) => ({
      AttributeName,
      KeyType: index === 0 ? 'HASH' : 'RANGE',
    })),
  };
}

/**
 * Asks the user for the key attributes, because DynamoDB's exports do not include the key schema.
 */
async function askForKeys({ name, sample }: PlannedTable): Promise<readonly string[]> {
  const candidates = Object.entries(sample ?? {})
    .filter(([, value]) => Object.keys(value).some((type) => ['S', 'N', 'B'].includes(type)))
    .map(([attribute]) => attribute);
  if (process.stdin.isTTY !== true) {
    throw new InputError(
      `The export does not contain the key schema of the table "${name}". Pass the partition key and optional sort key, as in --keys id or --keys customer,day. Candidates in the first item: ${candidates.join(', ')}.`,
    );
  }
  const questions = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const text = await questions.question(
      `The export does not contain the key schema of the table "${name}".\nCandidates in the first item: ${candidates.join(', ')}.\nEnter the partition key and optional sort key, such as id or customer,day: `,
    );
    return text.split(',').map((word) => word.trim());
  } finally {
    questions.close();
  }
}

async function create(caller: ApiCaller, name: string, request: object): Promise<TableDescription> {
  try {
    await caller.request('CreateTable', request);
  } catch (error) {
    if (isApiError(error, 'ValidationException')) {
      throw inputErrorOf(`Cannot create the table "${name}"`, error, 'Check --table and --keys.');
    }
    throw error;
  }
  return (await findTable(caller, name))!;
}

/** Writes the items of a table's files in batches, and returns the number of items written. */
async function writeFiles(
  access: TableAccess,
  keyNames: readonly string[],
  { files }: PlannedTable,
  bad: BadLines,
  onRead: (byteCount: number) => void,
): Promise<number> {
  const keyText = (item: Item) => JSON.stringify(keyOf(item, keyNames));
  let itemCount = 0;
  let bytes = 0;
  let chunk = new Map<string, { readonly write: Write; readonly line: ExportedLine }>();
  const flush = async () => {
    const written = chunk;
    const writes = [...written.values()].map(({ write }) => write);
    [chunk, bytes] = [new Map(), 0];
    itemCount += writes.length;
    await access.write(writes, (write, { message }) => {
      itemCount--;
      const { line } = written.get(keyText(itemOf(write)))!;
      bad.add(problemOfLine(line, `was rejected: ${message.replace(/^\w+: /, '')}`));
    });
  };
  for (const { path, itemCount: expected } of files) {
    let lineCount = 0;
    for await (const line of readItems(path, onRead)) {
      const { content: write } = line;
      lineCount++;
      if (typeof write === 'string') {
        bad.add(problemOfLine(line, write));
        continue;
      }
      const item = itemOf(write);
      const missing = keyNames.find((name) => !Object.hasOwn(item, name));
      if (missing !== undefined) {
        bad.add(problemOfLine(line, `is missing the key attribute "${missing}"`));
        continue;
      }
      const key = keyText(item);
      // The writes of a batch are unordered. A repeated key therefore starts a new batch, so that
      // the later line wins.
      if (chunk.has(key)) await flush();
      chunk.set(key, { write, line });
      bytes += Buffer.byteLength(JSON.stringify(item));
      if (chunk.size === CHUNK_COUNT || bytes > CHUNK_BYTES_MAX) await flush();
    }
    if (expected !== null && expected !== lineCount) {
      throw new InputError(
        `${path} contains ${plural(lineCount, 'item')}, but the export's manifest lists ${expected}. Download the file again.`,
      );
    }
  }
  await flush();
  return itemCount;
}
