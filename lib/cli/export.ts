/**
 * `ringlet export`: writes the contents of a data folder as lines of JSON, to a file or to stdout, or its tables as files
 * for DynamoDB. If another process has the folder open, or the folder is read-only, the command exports a copy of it.
 */
import { open, rm } from 'node:fs/promises';
import { codeOf } from '../core/errors.ts';
import type { Replication } from '../index.ts';
import { writeImportFiles } from '../move/import-files.ts';
import type { Item } from '../move/items.ts';
import { listTables } from '../move/move.ts';
import { findTable } from '../move/table-settings.ts';
import { DynamoService } from '../serve/dynamo/service.ts';
import { noFaults } from '../serve/faults.ts';
import { openOwnCluster } from '../serve/own-cluster.ts';
import { ExitStatus, InputError, inputErrorOf } from '../terminal/exit.ts';
import { remarkOnLostData } from '../terminal/lost-data.ts';
import { plural } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { useOrCopy } from '../terminal/use-or-copy.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';
import { waitForHints } from './chaos/repair.ts';
import { surveyFolder } from './folder-survey.ts';
import { ServiceCaller } from './tables/service-caller.ts';

/** The options, as commander parses them. */
export interface ExportArguments {
  readonly bucket: readonly string[];
  readonly map?: readonly string[];
  readonly replication?: Replication;
  /** A folder for the tables of `ringlet serve`. */
  readonly dynamodb?: string;
  /** There is no such option: stdout is for the lines. */
  readonly json?: never;
}

/** Writes text, and settles when there is room for more. */
type WriteText = (text: string) => Promise<void>;

interface Export {
  readonly given: ExportArguments;
  readonly terminal: Terminal;
  readonly write: WriteText;
  /** The lines go to a terminal. Then there is no progress bar. */
  readonly isShown: boolean;
}

/** Lines are written together in chunks of this many characters. */
const CHUNK_LENGTH = 64 * 1024;

/** @param file `undefined`: the lines go to stdout. */
export async function exportFolder(
  folder: string,
  file: string | undefined,
  given: ExportArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const survey = surveyFolder(folder);
  const { dynamodb } = given;
  if (dynamodb !== undefined) {
    if (file !== undefined)
      throw new InputError(
        '--dynamodb writes to its own directory, so it cannot be used with an output file. Remove the file argument.',
      );
    await useOrCopy(survey.path, terminal, (path) => writeTables(path, dynamodb, terminal));
    return ExitStatus.Ok;
  }
  const isShown = file === undefined && process.stdout.isTTY === true;
  const copyCount = survey.cluster?.replicationFactor;
  const run = (write: WriteText) =>
    useOrCopy(survey.path, terminal, (path, isCopy) => {
      // The files of the nodes were copied one after the other. A key is complete only if all its owners answer.
      const r = given.replication?.r ?? (isCopy ? copyCount : undefined);
      return writeLines(path, r, { given, terminal, write, isShown });
    });
  await (file === undefined ? run(toStdout) : withFile(file, run));
  return ExitStatus.Ok;
}

/** @param r Owners that must answer for each key. @default as many as `cluster.export` asks */
async function writeLines(
  folder: string,
  r: number | undefined,
  { given, terminal, write, isShown }: Export,
): Promise<void> {
  const { bucket, map = [], replication } = given;
  const { output, signal } = terminal;
  const own = replication !== undefined && { replication };
  const options = { dataDir: folder, shared: true, ...own };
  await withCluster(options, terminal, async (cluster) => {
    // An export that reads all replicas waits for hints itself, and fails if some remain.
    const readsAll = r === undefined || r >= cluster.config.replication.n;
    const hintCount = readsAll ? 0 : await waitForHints(cluster, signal);
    if (hintCount > 0) {
      output.remark(
        `Warning: ${plural(hintCount, 'write')} may be missing from the export, because a replica node is down or slow. Export again when all nodes are up.`,
      );
    }
    const lines = cluster.export({
      signal,
      ...(bucket.length > 0 && { buckets: bucket }),
      ...(map.length > 0 && { maps: map }),
      ...(r !== undefined && { r }),
    });
    let count = 0;
    let chunk = '';
    using _progress = isShown ? null : showProgress('export', null, () => count);
    for await (const line of lines) {
      count++;
      chunk += `${line}\n`;
      if (chunk.length < CHUNK_LENGTH) continue;
      await write(chunk);
      chunk = '';
    }
    await write(chunk);
    const named = bucket.length > 0 ? 'bucket' : 'map';
    const isDoubtful = count === 0 && bucket.length + map.length > 0;
    output.remark(
      `Exported ${plural(count, 'key')}.${isDoubtful ? ` Check the name of the ${named}.` : ''}`,
    );
  });
}

/** Writes all tables of `ringlet serve`. */
async function writeTables(
  folder: string,
  target: string,
  { output, signal }: Terminal,
): Promise<void> {
  await using cluster = await openOwnCluster({ dataDir: folder, seed: 1 });
  remarkOnLostData(cluster, output);
  const service = new DynamoService(cluster, noFaults);
  const caller = new ServiceCaller(service, signal);
  const readPages = async function* (TableName: string) {
    let after: Item | undefined;
    do {
      const page = await caller.request<{
        readonly Items: readonly Item[];
        readonly LastEvaluatedKey?: Item;
      }>('Scan', { TableName, ConsistentRead: true, ExclusiveStartKey: after });
      yield page.Items;
      after = page.LastEvaluatedKey;
    } while (after !== undefined);
  };
  for (const name of await listTables(caller)) {
    const table = (await findTable(caller, name))!;
    const count = await writeImportFiles(target, table, readPages(name)).catch(refuseFile);
    output.remark(`Exported ${plural(count, 'item')} from the table ${name}.`);
  }
  await service.close();
}

/** Explains what the system reports about a file. */
function refuseFile(error: unknown): never {
  if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
  throw inputErrorOf(
    'Cannot write the export',
    error,
    'Pass a new or empty directory that is writable to --dynamodb.',
  );
}

/** Ignores errors: if the reader is gone, the terminal's signal aborts. */
function toStdout(text: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(text, () => resolve()));
}

/** Creates a file for `work` to write. If `work` fails, the file is deleted. */
async function withFile(file: string, work: (write: WriteText) => Promise<void>): Promise<void> {
  const refuse = (error: unknown) => {
    const advice =
      codeOf(error) === 'EEXIST'
        ? 'An export never overwrites a file, so delete it or choose another name.'
        : 'Check that the directory exists, is writable and has free space.';
    throw inputErrorOf('Cannot write the export', error, advice);
  };
  const handle = await open(file, 'wx').catch(refuse);
  try {
    await work((text) => handle.appendFile(text).catch(refuse));
    await handle.sync().catch(refuse);
    await handle.close().catch(refuse);
  } catch (error) {
    // A failed cleanup must not hide the reason for which the export failed.
    await handle.close().catch(() => {});
    await rm(file, { force: true }).catch(() => {});
    throw error;
  }
}
