/**
 * Exports a table in the file format that DynamoDB's ImportTable reads and its own export writes:
 *
 * | File in `AWSDynamoDB/TABLE/` | Content |
 * | --- | --- |
 * | `data/00000.json.gz` and so on | One line for each item: `{"Item":{"id":{"S":"a"}}}` |
 * | `manifest-files.json` | One line for each data file |
 * | `manifest-summary.json` | The item count and the path of the other manifest |
 * | `table.json` | The table definition for ImportTable, which DynamoDB's exports do not include |
 *
 * Invariant: the summary is written last, after all other files are fsynced. An export that has a
 * summary is therefore complete, even after a power loss.
 */
import { createHash } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { syncDirectory } from '../../../workers/system/sync-files.ts';
import type { Item } from './items.ts';
import { creationOf, type TableDescription } from './table-definition.ts';

/** The number of uncompressed bytes after which a new data file is started. */
const FILE_BYTES = 256 * 1024 * 1024;

/** Only the owner can read an export, like the data directory from which it was made. */
const DIRECTORY_MODE = 0o700;
const NEW_DIRECTORIES = { recursive: true, mode: DIRECTORY_MODE } as const;
const NEW_FILE = { flush: true, mode: 0o600 } as const;

/** The file in `AWSDynamoDB/` that exists until all tables are written. No table can have its name. */
export const UNFINISHED_FILE = 'export in progress';

/**
 * Calls `writeTable` for each table. A failed export removes the tables that it has written, and a
 * killed one leaves {@link UNFINISHED_FILE}, so that neither looks like an export of fewer tables.
 */
export async function writeTableExports(
  directory: string,
  names: readonly string[],
  writeTable: (name: string) => Promise<void>,
): Promise<void> {
  if (names.length === 0) return;
  const root = path.join(directory, 'AWSDynamoDB');
  await mkdir(root, NEW_DIRECTORIES);
  await writeFile(path.join(root, UNFINISHED_FILE), '', { ...NEW_FILE, flag: 'wx' });
  const written: string[] = [];
  try {
    for (const name of names) {
      await writeTable(name);
      written.push(name);
    }
  } catch (error) {
    for (const name of [...written, UNFINISHED_FILE])
      await rm(path.join(root, name), { recursive: true });
    throw error;
  }
  await rm(path.join(root, UNFINISHED_FILE));
}

/**
 * Writes the export files of a table, and returns the number of items.
 *
 * @throws {Error} The Node.js error, such as EEXIST if the directory already has an export of this
 * table.
 */
export async function writeImportFiles(
  directory: string,
  table: TableDescription,
  pages: AsyncIterable<readonly Item[]>,
): Promise<number> {
  const root = `AWSDynamoDB/${table.TableName}`;
  const absolute = (key: string) => path.join(directory, ...key.split('/'));
  await mkdir(absolute('AWSDynamoDB'), NEW_DIRECTORIES);
  await mkdir(absolute(root), DIRECTORY_MODE);
  try {
    await mkdir(absolute(`${root}/data`), DIRECTORY_MODE);
    const { lines, itemCount } = await writeData(`${root}/data`, absolute, pages);
    const writeJson = (key: string, content: object) =>
      writeFile(absolute(key), `${JSON.stringify(content, null, 2)}\n`, NEW_FILE);
    await writeJson(`${root}/table.json`, importedDefinition(table));
    await writeFile(absolute(`${root}/manifest-files.json`), lines, NEW_FILE);
    syncDirectory(absolute(`${root}/data`));
    await writeJson(`${root}/manifest-summary.json`, {
      version: '2020-06-30',
      exportTime: new Date().toISOString(),
      manifestFilesS3Key: `${root}/manifest-files.json`,
      itemCount,
      outputFormat: 'DYNAMODB_JSON',
    });
    return itemCount;
  } catch (error) {
    await rm(absolute(root), { recursive: true, force: true });
    throw error;
  }
}

/** Writes the gzipped data files, and returns the lines of their manifest and the item count. */
async function writeData(
  root: string,
  absolute: (key: string) => string,
  pages: AsyncIterable<readonly Item[]>,
): Promise<{ readonly lines: string; readonly itemCount: number }> {
  const iterator = pages[Symbol.asyncIterator]();
  let isDone = false;
  let itemCount = 0;
  let lines = '';
  for (let number = 0; !isDone; number++) {
    const countBefore = itemCount;
    const md5 = createHash('md5');
    const readLines = async function* () {
      for (let length = 0; length < FILE_BYTES; ) {
        const page = await iterator.next();
        if (page.done) {
          isDone = true;
          return;
        }
        const text = page.value.map((item) => `${JSON.stringify({ Item: item })}\n`).join('');
        itemCount += page.value.length;
        length += Buffer.byteLength(text);
        yield text;
      }
    };
    const addToHash = async function* (chunks: AsyncIterable<Buffer>) {
      for await (const chunk of chunks) {
        md5.update(chunk);
        yield chunk;
      }
    };
    const key = `${root}/${String(number).padStart(5, '0')}.json.gz`;
    const file = createWriteStream(absolute(key), NEW_FILE);
    await pipeline(readLines, createGzip(), addToHash, file);
    const digest = md5.digest();
    const entry = {
      itemCount: itemCount - countBefore,
      md5Checksum: digest.toString('base64'),
      etag: digest.toString('hex'),
      dataFileS3Key: key,
    };
    lines += `${JSON.stringify(entry)}\n`;
  }
  return { lines, itemCount };
}

/**
 * Returns the table definition for ImportTable, which does not support local indexes and rejects
 * attribute definitions that no key uses.
 */
function importedDefinition(table: TableDescription): object {
  const { LocalSecondaryIndexes: _, ...rest } = table;
  const schemas = [rest, ...(rest.GlobalSecondaryIndexes ?? [])].flatMap((one) => one.KeySchema);
  const names = new Set(schemas.map((element) => element.AttributeName));
  return creationOf({
    ...rest,
    AttributeDefinitions: rest.AttributeDefinitions.filter((one) => names.has(one.AttributeName)),
  });
}
