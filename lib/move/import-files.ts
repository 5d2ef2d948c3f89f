/**
 * Writes a table as the files that DynamoDB's own ImportTable reads, which are also those of its export:
 *
 * | file in `AWSDynamoDB/TABLE/` | content |
 * | --- | --- |
 * | `data/00000.json.gz` and so on | a line for each item: `{"Item":{"id":{"S":"a"}}}` |
 * | `manifest-files.json` | a line for each file with data |
 * | `manifest-summary.json` | the number of items, and where the other manifest is |
 * | `table.json` | the table's definition as ImportTable wants it; not part of the service's exports |
 *
 * Invariant: the summary comes last, when all others are on the disk. So files with a summary are complete, also after a loss
 * of power.
 */
import { createHash } from 'node:crypto';
import { createWriteStream } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { createGzip } from 'node:zlib';
import { syncDirectory } from '../../workers/system/sync-files.ts';
import type { Item } from './items.ts';
import { creationOf, type TableDescription } from './table-definition.ts';

/** Characters of the lines in a file. */
const FILE_LENGTH = 256 * 1024 * 1024;

/** @returns the number of items @throws what `mkdir` of Node.js reports, such as EEXIST for a table that is there */
export async function writeImportFiles(
  folder: string,
  table: TableDescription,
  pages: AsyncIterable<readonly Item[]>,
): Promise<number> {
  const root = `AWSDynamoDB/${table.TableName}`;
  const absolute = (key: string) => path.join(folder, ...key.split('/'));
  await mkdir(absolute('AWSDynamoDB'), { recursive: true });
  await mkdir(absolute(root));
  try {
    await mkdir(absolute(`${root}/data`));
    const { lines, itemCount } = await writeData(`${root}/data`, absolute, pages);
    const writeJson = (key: string, content: object) =>
      writeFile(absolute(key), `${JSON.stringify(content, null, 2)}\n`, { flush: true });
    await writeJson(`${root}/table.json`, importedDefinition(table));
    await writeFile(absolute(`${root}/manifest-files.json`), lines, { flush: true });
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

/** @returns the lines of the manifest */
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
      for (let length = 0; length < FILE_LENGTH; ) {
        const page = await iterator.next();
        if (page.done) {
          isDone = true;
          return;
        }
        const text = page.value.map((item) => `${JSON.stringify({ Item: item })}\n`).join('');
        itemCount += page.value.length;
        length += text.length;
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
    const file = createWriteStream(absolute(key), { flush: true });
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

/** ImportTable creates no local indexes, and refuses definitions of attributes that no key has. */
function importedDefinition(table: TableDescription): object {
  const { LocalSecondaryIndexes: _, ...rest } = table;
  const schemas = [rest, ...(rest.GlobalSecondaryIndexes ?? [])].flatMap((one) => one.KeySchema);
  const names = new Set(schemas.map((element) => element.AttributeName));
  return creationOf({
    ...rest,
    AttributeDefinitions: rest.AttributeDefinitions.filter((one) => names.has(one.AttributeName)),
  });
}
