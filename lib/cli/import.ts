/**
 * `ringlet import`: loads the JSON Lines of `ringlet export`, or tables that were exported from
 * DynamoDB, into a data directory.
 */
import fs from 'node:fs';
import path from 'node:path';
import {
  beginsFullExport,
  completeBackups,
  isBlank,
  isContinuousTarget,
  problemOfLine,
} from '../../workers/internal.ts';
import { untilAborted } from '../core/base/until-aborted.ts';
import { type Limits, limitRanges } from '../core/config/limits.ts';
import type { RingletError } from '../core/errors.ts';
import { itemCodec } from '../emulators/dynamo/tables/item-codec.ts';
import { contentOf } from '../emulators/table-import/exported-items.ts';
import { importTables } from '../emulators/table-import/table-import.ts';
import type { Cluster } from '../index.ts';
import { indexesOf } from '../maps/api/internal.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { BadLines } from '../terminal/input/bad-lines.ts';
import {
  openText,
  type TextFormat,
  type TextInput,
  textProblemOf,
} from '../terminal/input/text-input.ts';
import { recordQuorums } from '../terminal/last-run.ts';
import { type ClusterArguments, clusterOptionsOf } from '../terminal/options.ts';
import { formatCount, plural } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import { type Terminal, withCluster } from '../terminal/with-cluster.ts';

/** The options of `ringlet import`, as parsed by Commander. */
export interface ImportArguments extends ClusterArguments {
  readonly checkEncoding?: boolean;
  readonly skipBad?: boolean;
  /** The size limit of a value in bytes. */
  readonly maxValueSize?: number;
  /** The name of the table into which a DynamoDB export is imported. */
  readonly table?: string;
  /** The names of the table's partition key and optional sort key. */
  readonly keys?: readonly string[];
}

const FORM: TextFormat = {
  what: 'the file',
  advice: 'Pass a JSON Lines file, such as the output of `ringlet export`.',
  // One line holds an exported key with all of its siblings, so this limit must allow for several
  // values of the maximum size.
  lineBytesMax: 256 * 2 ** 20,
};

/**
 * Runs `ringlet import`.
 * @param file The input file or DynamoDB export directory, or `undefined` for stdin.
 */
export async function importDirectory(
  directory: string,
  file: string | undefined,
  given: ImportArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  if (file === undefined && process.stdin.isTTY === true) {
    throw new InputError(
      'There is no input to import. Pass a file as the second argument, or pipe JSON Lines to stdin.',
    );
  }
  const { table, keys } = given;
  const stats = file === undefined ? undefined : fs.statSync(file, { throwIfNoEntry: false });
  if (stats?.isDirectory()) rejectBackup(file!);
  const toTables = (): Promise<ExitStatus> => {
    rejectClusterOptions(given);
    return importTables(directory, file!, given, terminal);
  };
  if (table !== undefined || keys !== undefined || stats?.isDirectory()) {
    if (file !== undefined) return toTables();
    throw new InputError(
      '--table and --keys import a DynamoDB export, which cannot be read from stdin. Pass its file or directory as the second argument.',
    );
  }
  const input = await untilAborted(openText(file, FORM), terminal.signal);
  try {
    const { first, all } = await untilAborted(peek(singly(input.lines)), terminal.signal);
    // The first line shows whether this is a DynamoDB export. Importing one reopens the file, which
    // is impossible for a pipe.
    if (stats?.isFile() && first !== null && typeof contentOf(first) !== 'string') {
      input.close();
      return await toTables();
    }
    const bad = new BadLines(terminal.output, given.skipBad ?? false);
    const problem = first === null || bad.areSkipped ? null : textProblemOf(first);
    if (problem !== null) throw new InputError(`The first line ${problem}. ${FORM.advice}`);
    const { maxValueSize } = given;
    const isFull = first !== null && beginsFullExport(first);
    const limits = {
      // A data directory does not store its limits, and the source has already accepted these keys.
      ...(isFull && { keyBytesMax: limitRanges.keyBytesMax![1] }),
      ...(maxValueSize !== undefined && { valueBytesMax: maxValueSize }),
    };
    // The cluster opens only after a valid line has been found, so that an input without valid
    // lines does not create a data directory.
    const lines = await untilAborted(fromFirstUsable(all, bad, limits), terminal.signal);
    const usual = clusterOptionsOf(given);
    const options = {
      ...usual,
      limits: { ...usual.limits, ...limits },
      dataDir: directory,
      shared: true,
    };
    return await withCluster(options, terminal, async (cluster) => {
      const { output, signal } = terminal;
      if (usual.replication !== undefined) recordQuorums(cluster);
      using _progress = showProgress('import', input.size, () => input.bytesRead);
      const onBadLine = (error: RingletError) => bad.add(error);
      const { checkEncoding = true } = given;
      const options = { signal, checkEncoding, ...(bad.areSkipped && { onBadLine }) };
      const result = await cluster.import(lines, options);
      const { writtenCount, unchangedCount, expiredCount } = result;
      if (isFull) await buildTableIndexes(cluster, signal);
      const left = bad.count === 0 ? '' : `, ${plural(bad.count, 'invalid line')} skipped`;
      const unchanged = `${formatCount(unchangedCount)} unchanged`;
      const expired = expiredCount === undefined ? '' : `, ${formatCount(expiredCount)} expired`;
      output.say(`${plural(writtenCount, 'key')} written, ${unchanged}${expired}${left}`);
      output.result({ ...result, badCount: bad.count });
      return bad.count === 0 ? ExitStatus.Ok : ExitStatus.Failed;
    });
  } finally {
    input.close();
  }
}

/** Builds the global indexes of the tables of `ringlet serve`, whose codec `cluster.import` lacks. */
async function buildTableIndexes(cluster: Cluster, signal: AbortSignal): Promise<void> {
  for (const name of await cluster.maps({ signal })) {
    const map = cluster.map(name, { codec: itemCodec });
    for (const { name: index, codec } of await indexesOf(map)) {
      if (codec === itemCodec.name) await map.page({ index, limit: 1, signal });
    }
  }
}

/** @throws {InputError} if a directory holds a cluster or its backups instead of a DynamoDB export */
function rejectBackup(source: string): void {
  const isCluster = fs.existsSync(path.join(source, 'cluster.json'));
  if (!isCluster && !isContinuousTarget(source) && completeBackups(source).length === 0) return;
  throw new InputError(
    `${source} is a backup or a data directory, not an export. Restore it with \`ringlet restore\`, or convert it with \`ringlet export\`.`,
  );
}

/** @throws {InputError} if a cluster option was given, because a DynamoDB import cannot use it */
function rejectClusterOptions(given: ImportArguments): void {
  for (const name of [
    'nodes',
    'threads',
    'replication',
    'partitions',
    'zones',
    'maxValueSize',
    'seed',
  ] as const) {
    if (given[name] === undefined) continue;
    const flag = name === 'maxValueSize' ? 'max-value-size' : name;
    throw new InputError(
      `--${flag} cannot be used with a DynamoDB export, because \`ringlet serve\` has a fixed cluster configuration. Remove the option.`,
    );
  }
}

async function* singly(batches: TextInput['lines']): AsyncGenerator<Buffer> {
  for await (const lines of batches) yield* lines;
}

/**
 * Returns the first non-blank line (`null` if there is none), and an iterator over all lines
 * including that one.
 */
async function peek(
  lines: AsyncGenerator<Buffer>,
): Promise<{ readonly first: Buffer | null; readonly all: AsyncGenerator<Uint8Array> }> {
  for (let emptyCount = 0; ; emptyCount++) {
    const { value: line, done } = await lines.next();
    if (done === true) return { first: null, all: lines };
    if (!isBlank(line)) return { first: line, all: continueWith(emptyCount, line, lines) };
  }
}

/**
 * Skips the invalid lines before the first valid one. They are replaced by empty lines, so that the
 * remaining lines keep their numbers.
 * @throws {InputError} if no line is valid
 */
async function fromFirstUsable(
  lines: AsyncGenerator<Uint8Array>,
  bad: BadLines,
  limits: Partial<Limits>,
): Promise<AsyncIterable<Uint8Array>> {
  for (let number = 1; ; number++) {
    const { value: line, done } = await lines.next();
    if (done === true) {
      throw new InputError(
        bad.count === 0
          ? 'There is nothing to import, because the input is empty. Check the file, or the command that writes to the pipe.'
          : 'There is nothing to import, because every line is invalid. Check that the input is JSON Lines in the format of `ringlet export`.',
      );
    }
    if (isBlank(line)) continue;
    const problem = problemOfLine(line, number, limits);
    if (problem !== null) bad.add(problem);
    else return continueWith(number - 1, line, lines);
  }
}

async function* continueWith(
  emptyCount: number,
  line: Uint8Array,
  lines: AsyncGenerator<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  for (let count = 0; count < emptyCount; count++) yield new Uint8Array();
  yield line;
  yield* lines;
}
