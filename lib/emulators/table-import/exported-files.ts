/**
 * Finds the tables and data files in a DynamoDB export, or in the output of `ringlet export
 * --dynamodb`. The input can be one file, a directory of files, or a directory tree with a manifest
 * for each export.
 *
 * Invariant: if a manifest lists a file that is missing or was modified, nothing is imported.
 */

import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { readJsonText } from '../../../workers/system/json-file.ts';
import { UNFINISHED_FILE } from '../../dynamodb/move/import-files.ts';
import { asInput, InputError } from '../../terminal/exit.ts';

/** An exported table and its data files. */
export interface ExportedTable {
  /** The name of the table, or `null` if the export does not contain it. */
  readonly name: string | null;
  /**
   * The CreateTable request of the table, or `null` if the export has none. DynamoDB's own exports
   * never have one.
   */
  readonly definition: TableCreation | null;
  /** The data files, in the order in which they must be imported. */
  readonly files: readonly ExportedFile[];
}

interface ExportedFile {
  readonly path: string;
  readonly size: number;
  /** The number of items according to the manifest, or `null` if it is not listed. */
  readonly itemCount: number | null;
  /**
   * The manifest's MD5 checksum in Base64, or `null` if there is none or the file has since been
   * decompressed.
   */
  readonly md5: string | null;
}

/** The fields of a CreateTable request that the import needs. */
interface TableCreation {
  readonly TableName: string;
  readonly KeySchema: readonly { readonly AttributeName: string }[];
}

interface Summary {
  readonly tableArn?: string;
  readonly outputFormat?: string;
  readonly itemCount?: number;
  readonly tableId?: string;
  /**
   * The time of a full export. Incremental exports have `exportFromTime` and `exportToTime`
   * instead.
   */
  readonly exportTime?: string;
  readonly exportFromTime?: string;
  readonly exportToTime?: string;
}

/** One line of `manifest-files.json`, which describes a data file. */
interface ManifestEntry {
  readonly dataFileS3Key?: string;
  readonly itemCount?: number;
  readonly md5Checksum?: string;
}

const SUMMARY = 'manifest-summary.json';
/**
 * The maximum directory depth of the search for exports. They are in `PREFIX/AWSDynamoDB/ID/`, and
 * the prefix can have several levels.
 */
const DEPTH_MAX = 6;

/**
 * Returns the exported tables in a file or directory.
 * @throws {InputError} if there is no export, or if some of its files are missing
 */
export function findTables(exportPath: string): ExportedTable[] {
  const stats = attempt(() => fs.statSync(exportPath));
  if (!stats.isDirectory()) {
    const file = describe(exportPath);
    return [{ name: null, definition: null, files: [file] }];
  }
  const exports = attempt(() => findSummaries(exportPath, DEPTH_MAX));
  if (exports.length > 0) return joinExports(exports.map(readExport));
  const data = path.join(exportPath, 'data');
  const directory = fs.existsSync(data) ? data : exportPath;
  const files = fs
    .readdirSync(directory)
    .filter((name) => /\.json(\.gz)?$/.test(name) && !name.startsWith('manifest-'))
    .sort()
    .map((name) => describe(path.join(directory, name)));
  if (files.length > 0) return [{ name: null, definition: null, files }];
  throw new InputError(
    `${exportPath} contains no ${SUMMARY} and no .json or .json.gz files. Pass the directory that contains the DynamoDB export.`,
  );
}

/** Searches recursively for the directories that contain a `manifest-summary.json`. */
function findSummaries(directory: string, depth: number): string[] {
  const entries = fs.readdirSync(directory, { withFileTypes: true });
  if (entries.some(({ name }) => name === SUMMARY)) return [directory];
  if (entries.some(({ name }) => name === UNFINISHED_FILE)) {
    throw new InputError(
      `${directory} is incomplete, because its export was killed or is still running. Export the tables again into a new directory.`,
    );
  }
  if (depth === 0) return [];
  return entries
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)
    .sort()
    .flatMap((name) => findSummaries(path.join(directory, name), depth - 1));
}

function readExport(directory: string): TimedExport {
  const summary = readJson<Summary>(path.join(directory, SUMMARY));
  const { tableArn, outputFormat, itemCount } = summary;
  if (outputFormat !== undefined && outputFormat !== 'DYNAMODB_JSON') {
    throw new InputError(
      `${directory} is a DynamoDB export in the ${outputFormat} format. Export the table again in the DYNAMODB_JSON format.`,
    );
  }
  const definitionFile = path.join(directory, 'table.json');
  const definition = fs.existsSync(definitionFile) ? readJson<TableCreation>(definitionFile) : null;
  const name = definition?.TableName ?? /:table\/([^/]+)/.exec(tableArn ?? '')?.[1] ?? null;
  const manifest = path.join(directory, 'manifest-files.json');
  const lines = attempt(() => readJsonText(manifest)).matchAll(/\S[^\n]*/g);
  const entries = Array.from(lines, ([line]) => parse<ManifestEntry>(line, manifest));
  const listedCount = entries.reduce((sum, entry) => sum + (entry.itemCount ?? 0), 0);
  if (itemCount !== undefined && itemCount !== listedCount) {
    throw new InputError(
      `${manifest} lists ${listedCount} items, but the export's summary reports ${itemCount}. Download the export again.`,
    );
  }
  const { tableId = null, exportTime, exportFromTime, exportToTime = exportTime } = summary;
  return {
    ...{ name, definition, tableId },
    fromMs: exportFromTime === undefined ? null : Date.parse(exportFromTime),
    toMs: exportToTime === undefined ? null : Date.parse(exportToTime),
    files: entries.map((entry) => findData(directory, entry)),
  };
}

/**
 * Locates the data file of a manifest entry. Only the end of its S3 key is used, because the export
 * may have been downloaded without its parent directories.
 */
function findData(directory: string, { dataFileS3Key: key = '', ...entry }: ManifestEntry) {
  const name = path.posix.basename(key);
  const own = path.join(directory, 'data', name);
  // All incremental exports with the same S3 prefix share one `data` directory.
  const shared = path.join(directory, '..', 'data', name);
  const packed = /AWSDynamoDB\/data\/[^/]+$/.test(key) && !fs.existsSync(own) ? shared : own;
  const unpacked = packed.replace(/\.gz$/, '');
  const isUnpacked = !fs.existsSync(packed) && fs.existsSync(unpacked);
  return describe(isUnpacked ? unpacked : packed, {
    itemCount: entry.itemCount ?? null,
    md5: isUnpacked ? null : (entry.md5Checksum ?? null),
  });
}

function describe(
  file: string,
  said: Pick<ExportedFile, 'itemCount' | 'md5'> = { itemCount: null, md5: null },
): ExportedFile {
  return { path: file, size: attempt(() => fs.statSync(file)).size, ...said };
}

/**
 * Compares the data files with the MD5 checksums in their manifest.
 * @throws {InputError} if a checksum does not match
 */
export async function verifyChecksums(
  { files }: ExportedTable,
  signal: AbortSignal,
): Promise<void> {
  for (const { path: file, md5 } of files) {
    if (md5 === null) continue;
    const hash = createHash('md5');
    await pipeline(fs.createReadStream(file), hash, { signal });
    if (hash.digest('base64') === md5) continue;
    throw new InputError(
      `${file} does not match the MD5 checksum in the export's manifest. Download the file again.`,
    );
  }
}

function readJson<T>(file: string): T {
  return parse(
    attempt(() => readJsonText(file)),
    file,
  );
}

function parse<T>(text: string, file: string): T {
  return asInput(`Cannot parse ${file}`, () => JSON.parse(text) as T, 'Download the file again.');
}

function attempt<T>(read: () => T): T {
  return asInput(
    'Cannot read the export',
    read,
    'Check the path, and that all files of the export were downloaded.',
  );
}

// Ordering of exports: the latest full export of a table is imported first, followed by the later
// incremental exports in time order. Any other order could restore outdated items.

interface TimedExport extends ExportedTable {
  /**
   * The table's unique ID, which distinguishes successive tables of the same name, or `null` if the
   * export has none.
   */
  readonly tableId: string | null;
  /** The start of the period that an incremental export covers, or `null` for a full export. */
  readonly fromMs: number | null;
  /** The time up to which the export has the table's data, or `null` if it is unknown. */
  readonly toMs: number | null;
}

/**
 * Combines the exports of each table into one ordered list of files. Exports without a table ID or
 * a time stay separate.
 */
function joinExports(exports: readonly TimedExport[]): ExportedTable[] {
  const groups = new Map<string | TimedExport, TimedExport[]>();
  for (const one of exports) {
    const key = one.toMs === null ? one : (one.tableId ?? one);
    groups.set(key, [...(groups.get(key) ?? []), one]);
  }
  return [...groups.values()].map(join);
}

function join(exports: readonly TimedExport[]): ExportedTable {
  const inOrder = exports.toSorted((a, b) => a.toMs! - b.toMs!);
  const lastFull = inOrder.findLastIndex(({ fromMs }) => fromMs === null);
  const used = inOrder.slice(Math.max(lastFull, 0));
  for (const [index, { name, fromMs }] of used.slice(1).entries()) {
    const { toMs } = used[index]!;
    if (fromMs! <= toMs!) continue;
    const [from, to] = [toMs!, fromMs!].map((timeMs) => new Date(timeMs).toISOString());
    throw new InputError(
      `No export of the table "${name}" covers the changes from ${from} to ${to}. Add the missing export. To accept the loss of those changes, import the directory of each export separately, in order.`,
    );
  }
  return { ...used[0]!, files: used.flatMap(({ files }) => files) };
}
