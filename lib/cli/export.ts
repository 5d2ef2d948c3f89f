/**
 * `ringlet export`: writes the contents of a data directory as JSON Lines to a file or stdout, or
 * writes its tables in DynamoDB's import format. If another process has locked the directory, or if
 * it is read-only, the command exports a temporary snapshot.
 */

import { kindOfExportedLine } from '../../workers/internal.ts';
import { shortList } from '../core/base/short-list.ts';
import { zonesOptionOf } from '../core/config/zone-options.ts';
import { adviceOf, codeOf, isRingletError, problemOf, reworded } from '../core/errors.ts';
import { writeImportFiles, writeTableExports } from '../dynamodb/move/import-files.ts';
import type { Item } from '../dynamodb/move/items.ts';
import { listTables } from '../dynamodb/move/move.ts';
import { findTable } from '../dynamodb/move/table-settings.ts';
import { DynamoService } from '../emulators/dynamo/service.ts';
import { noFaults } from '../emulators/faults.ts';
import { openOwnCluster } from '../emulators/own-cluster.ts';
import { ServiceCaller } from '../emulators/table-import/service-caller.ts';
import type { ClusterConfig, Replication } from '../index.ts';
import { surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, InputError, inputErrorOf } from '../terminal/exit.ts';
import { remarkOnLostData } from '../terminal/lost-data.ts';
import { remarkOnMigration } from '../terminal/migration-progress.ts';
import { type Output, plural, printable } from '../terminal/output.ts';
import { createOutputFile } from '../terminal/output-file.ts';
import { showProgress } from '../terminal/progress.ts';
import { waitForHints } from '../terminal/repair.ts';
import { type SourceOptions, useOrCopy } from '../terminal/use-or-copy.ts';
import {
  clientOptionsOf,
  hasHostProcess,
  type Terminal,
  withCluster,
} from '../terminal/with-cluster.ts';

/** The options of `ringlet export`, as parsed by Commander. */
export interface ExportArguments {
  readonly bucket: readonly string[];
  readonly map?: readonly string[];
  readonly full?: boolean;
  readonly replication?: Replication;
  /** The directory to which the tables of `ringlet serve` are exported. */
  readonly dynamodb?: string;
  /** The command has no `--json` option, because stdout carries the exported lines. */
  readonly allowEmpty?: boolean;
  readonly json?: never;
}

/** Writes text, and resolves when the destination can accept more (backpressure). */
type WriteText = (text: string) => Promise<void>;

interface Export {
  readonly given: ExportArguments;
  readonly terminal: Terminal;
  readonly write: WriteText;
  /** True if the lines are written to a terminal, in which case no progress bar is shown. */
  readonly isShown: boolean;
}

const EMPTY_ADVICE = 'If it may be empty, pass --allow-empty.';

/** Lines are buffered and written in chunks of about this many characters. */
const CHUNK_LENGTH = 64 * 1024;

/**
 * Runs `ringlet export`.
 * @param file The output file, or `undefined` for stdout.
 */
export async function exportDirectory(
  directory: string,
  file: string | undefined,
  given: ExportArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  // This rejects a path that is not a data directory, which opening it would turn into one.
  surveyDataDirectory(directory);
  const { dynamodb } = given;
  if (dynamodb !== undefined) {
    if (file !== undefined)
      throw new InputError(
        '--dynamodb writes to its own directory, so it cannot be used with an output file. Remove the file argument.',
      );
    await useOrCopy(directory, terminal, (source) =>
      writeTables(source, dynamodb, given, terminal),
    );
    return ExitStatus.Ok;
  }
  if (/\.gz$/i.test(file ?? '')) {
    throw new InputError(
      'An export is not compressed, so its name cannot end in .gz. To compress it, omit the file and pipe the export to gzip.',
    );
  }
  const isShown = file === undefined && process.stdout.isTTY === true;
  const run = (write: WriteText) =>
    useOrCopy(directory, terminal, (source) =>
      writeLines(source, { given, terminal, write, isShown }).catch(withEmptyAdvice),
    );
  return file === undefined ? run(toStdout) : createOutputFile(file, failToWrite, run);
}

/** Replaces the library's advice for a name with nothing to export, which names its option. */
function withEmptyAdvice(error: unknown): never {
  if (!isRingletError(error, 'RINGLET_SUSPICIOUS_CALL') || !adviceOf(error)?.includes('onWarning'))
    throw error;
  throw reworded(error, problemOf(error), { advice: EMPTY_ADVICE });
}

/** Opens the data directory and writes its keys as JSON Lines. */
async function writeLines(
  source: SourceOptions,
  { given, terminal, write, isShown }: Export,
): Promise<ExitStatus> {
  const { bucket, map = [], replication } = given;
  const r = replication?.r;
  const { output, signal } = terminal;
  const own = replication !== undefined && { replication, allowReplicationChange: true };
  const options = { ...source, shared: true, ...own };
  return withCluster(options, terminal, async (cluster) => {
    // An export that reads all replicas waits for hinted handoff itself, and fails if hints remain.
    // The command therefore waits for hinted handoff only if the read quorum is smaller.
    const readsAll = r === undefined || r >= cluster.config.replication.n;
    const hintCount = readsAll ? 0 : await waitForHints(cluster, signal);
    if (hintCount > 0) {
      output.remark(
        `Warning: ${plural(hintCount, 'write')} may be missing from the export, because a replica node is down or slow. Export again when all nodes are up.`,
      );
    }
    const lines = cluster.export({
      signal,
      full: given.full,
      ...(given.allowEmpty === true && {
        onWarning: (message: string) => output.remark(`Warning: ${message}`),
      }),
      ...(bucket.length > 0 && { buckets: bucket }),
      ...(map.length > 0 && { maps: map }),
      ...(r !== undefined && { r }),
    });
    let count = 0;
    let chunk = '';
    let endLine = '';
    using _progress = isShown ? null : showProgress('export', null, () => count);
    for await (const line of lines) {
      const kind = kindOfExportedLine(line);
      if (kind === 'key') count++;
      if (kind === 'end') endLine = `${line}\n`;
      else chunk += `${isShown ? printable(line) : line}\n`;
      if (chunk.length < CHUNK_LENGTH) continue;
      await write(chunk);
      chunk = '';
    }
    await write(chunk);
    output.remark(`Exported ${plural(count, 'key')}.`);
    if (given.full === true) remarkOnPlacement(cluster.config, output);
    // A bucket with a lower replication factor than the cluster's may have keys only on these nodes.
    const hasBuckets = bucket.length > 0 || map.length === 0;
    const down = hasBuckets ? cluster.nodeIds.filter((id) => !cluster.node(id).isUp) : [];
    if (down.length > 0) {
      output.remark(
        `Warning: Keys of buckets may be missing from the export, because these nodes are down: ${shortList(down)}. Export again when all nodes are up.`,
      );
    }
    // An export that may be incomplete has no last line, so that its import fails too.
    if (hintCount > 0 || down.length > 0) return ExitStatus.Failed;
    if (endLine !== '') await write(endLine);
    return ExitStatus.Ok;
  });
}

/** Says how to give a copy the zones, racks, disks and weights of this cluster. */
function remarkOnPlacement({ nodes }: ClusterConfig, output: Output): void {
  const zones = zonesOptionOf(nodes);
  const hasOwnPlacement = nodes.some(
    ({ rack, weight }) => weight !== 1 || (zones === 0 && rack !== null),
  );
  if (hasOwnPlacement) {
    output.remark(
      'An export does not include the racks, disks and weights of the nodes. To keep them in a copy, create its data directory with `Cluster.open` before you import.',
    );
  } else if (zones !== 0) {
    output.remark(
      `An export does not include the zones of the nodes. To keep them in a copy, pass --zones ${zones} to the import that creates it.`,
    );
  }
}

/** Exports all tables of `ringlet serve` to `target`, in DynamoDB's import format. */
async function writeTables(
  source: SourceOptions,
  target: string,
  { allowEmpty = false }: ExportArguments,
  { output, signal, memoryBudget }: Terminal,
): Promise<void> {
  await using cluster = await openOwnCluster({
    ...source,
    seed: 1,
    memoryBytesMax: memoryBudget,
    overrides: {
      ...remarkOnMigration(output),
      ...((await hasHostProcess(source.dataDir)) && clientOptionsOf()),
    },
  });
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
  const names = await listTables(caller);
  if (names.length === 0 && !allowEmpty) {
    await service.close();
    throw new InputError(
      `The data directory has no tables. To export its maps and buckets, omit --dynamodb. ${EMPTY_ADVICE}`,
    );
  }
  await writeTableExports(target, names, async (name) => {
    const count = await writeImportFiles(target, (await findTable(caller, name))!, readPages(name));
    output.remark(`Exported ${plural(count, 'item')} from the table ${name}.`);
  }).catch(rethrowFileError);
  await service.close();
}

/** Rethrows a file system error as an input error with advice, and any other error unchanged. */
function rethrowFileError(error: unknown): never {
  if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
  throw inputErrorOf(
    'Cannot write the export',
    error,
    'Pass a new or empty directory that is writable to --dynamodb.',
  );
}

/**
 * Writes to stdout. Errors are ignored here, because a closed stdout aborts the command's signal.
 */
function toStdout(text: string): Promise<void> {
  return new Promise((resolve) => process.stdout.write(text, () => resolve()));
}

function failToWrite(error: unknown): never {
  const advice =
    codeOf(error) === 'EEXIST'
      ? 'An export never overwrites a file, so delete it or choose another name.'
      : 'Check that the directory exists, is writable and has free space.';
  throw inputErrorOf('Cannot write the export', error, advice);
}
