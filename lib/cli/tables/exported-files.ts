/**
 * Finds the tables in what DynamoDB's export has written, or `ringlet export --dynamodb`: one file, a folder of files, or a
 * folder with the manifest of each export.
 *
 * Invariant: if a manifest names a file that is not there or not as it was exported, nothing is imported.
 */

import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { pipeline } from 'node:stream/promises';
import { asInput, InputError } from '../../terminal/exit.ts';

/** A table that was exported, and its files. */
export interface ExportedTable {
  /** The name of the table; `null` if the files do not say it. */
  readonly name: string | null;
  /** The request that creates it, if it is there. The service's own exports have none. */
  readonly definition: TableCreation | null;
  /** In the order in which they are imported. */
  readonly files: readonly ExportedFile[];
  /** Said before the import, such as which changes no export has. */
  readonly remarks: readonly string[];
}

interface ExportedFile {
  readonly path: string;
  readonly size: number;
  /** As the manifest says it. */
  readonly itemCount: number | null;
  /** The manifest's MD5 sum in Base64. `null`: there is none, or the file was unpacked since. */
  readonly md5: string | null;
}

/** The members of a CreateTable request that matter here. */
interface TableCreation {
  readonly TableName: string;
  readonly KeySchema: readonly { readonly AttributeName: string }[];
}

interface Summary {
  readonly tableArn?: string;
  readonly outputFormat?: string;
  readonly itemCount?: number;
  readonly tableId?: string;
  /** Only full exports have this time, and only incremental ones the next two. */
  readonly exportTime?: string;
  readonly exportFromTime?: string;
  readonly exportToTime?: string;
}

/** A line of `manifest-files.json`. */
interface ManifestEntry {
  readonly dataFileS3Key?: string;
  readonly itemCount?: number;
  readonly md5Checksum?: string;
}

const SUMMARY = 'manifest-summary.json';
/** Exports are in `PREFIX/AWSDynamoDB/ID/`, and a prefix may be a path. */
const DEPTH_MAX = 6;

/** @throws {InputError} if there are no such files, or not all of them */
export function findTables(place: string): ExportedTable[] {
  const stats = attempt(() => fs.statSync(place));
  if (!stats.isDirectory()) {
    const file = describe(place);
    return [{ name: null, definition: null, files: [file], remarks: [] }];
  }
  const exports = attempt(() => findSummaries(place, DEPTH_MAX));
  if (exports.length > 0) return joinExports(exports.map(readExport));
  const data = path.join(place, 'data');
  const folder = fs.existsSync(data) ? data : place;
  const files = fs
    .readdirSync(folder)
    .filter((name) => /\.json(\.gz)?$/.test(name) && !name.startsWith('manifest-'))
    .sort()
    .map((name) => describe(path.join(folder, name)));
  if (files.length > 0) return [{ name: null, definition: null, files, remarks: [] }];
  throw new InputError(
    `${place} contains no ${SUMMARY} and no .json or .json.gz files. Pass the directory that contains the DynamoDB export.`,
  );
}

/** Returns the folders that have a summary. */
function findSummaries(folder: string, depth: number): string[] {
  const entries = fs.readdirSync(folder, { withFileTypes: true });
  if (entries.some(({ name }) => name === SUMMARY)) return [folder];
  if (depth === 0) return [];
  return entries
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name)
    .sort()
    .flatMap((name) => findSummaries(path.join(folder, name), depth - 1));
}

function readExport(folder: string): TimedExport {
  const summary = readJson<Summary>(path.join(folder, SUMMARY));
  const { tableArn, outputFormat, itemCount } = summary;
  if (outputFormat !== undefined && outputFormat !== 'DYNAMODB_JSON') {
    throw new InputError(
      `${folder} is a DynamoDB export in the ${outputFormat} format. Export the table again in the DYNAMODB_JSON format.`,
    );
  }
  const definitionFile = path.join(folder, 'table.json');
  const definition = fs.existsSync(definitionFile) ? readJson<TableCreation>(definitionFile) : null;
  const name = definition?.TableName ?? /:table\/([^/]+)/.exec(tableArn ?? '')?.[1] ?? null;
  const manifest = path.join(folder, 'manifest-files.json');
  const entries = attempt(() => fs.readFileSync(manifest, 'utf8'))
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => parse<ManifestEntry>(line, manifest));
  const listedCount = entries.reduce((sum, entry) => sum + (entry.itemCount ?? 0), 0);
  if (itemCount !== undefined && itemCount !== listedCount) {
    throw new InputError(
      `${manifest} lists ${listedCount} items, but the export's summary reports ${itemCount}. Download the export again.`,
    );
  }
  const { tableId = null, exportTime, exportFromTime, exportToTime = exportTime } = summary;
  return {
    ...{ name, definition, remarks: [], tableId },
    fromMs: exportFromTime === undefined ? null : Date.parse(exportFromTime),
    toMs: exportToTime === undefined ? null : Date.parse(exportToTime),
    files: entries.map((entry) => findData(folder, entry)),
  };
}

/** Folders may have been copied without what is above them, so only the end of a key is looked at. */
function findData(folder: string, { dataFileS3Key: key = '', ...entry }: ManifestEntry) {
  const name = path.posix.basename(key);
  const own = path.join(folder, 'data', name);
  // All incremental exports of a prefix have their files in one folder.
  const shared = path.join(folder, '..', 'data', name);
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

/** @throws {InputError} if a file is not as it was exported */
export async function checkSums({ files }: ExportedTable, signal: AbortSignal): Promise<void> {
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
    attempt(() => fs.readFileSync(file, 'utf8')),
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

// Puts the exports of a table in the order of their times: the last full one, then the changes since. One in the wrong
// order would bring old items back.

interface TimedExport extends ExportedTable {
  /** Tables of the same name that followed each other have different ones. `null`: the export does not say it. */
  readonly tableId: string | null;
  /** When the changes of an incremental export begin. `null`: it is a full one. */
  readonly fromMs: number | null;
  /** `null`: the export does not say it. */
  readonly toMs: number | null;
}

/** Exports that do not say their table or time stay as they are. */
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
  const gaps = used.slice(1).flatMap(({ name, fromMs }, index) => {
    const { toMs } = used[index]!;
    const [from, to] = [toMs!, fromMs!].map((timeMs) => new Date(timeMs).toISOString());
    return fromMs! > toMs!
      ? [`Warning: no export of the table "${name}" covers the changes from ${from} to ${to}.`]
      : [];
  });
  return { ...used[0]!, files: used.flatMap(({ files }) => files), remarks: gaps };
}
