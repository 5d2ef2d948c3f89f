/**
 * `ringlet move`: migrates tables between DynamoDB-compatible servers, or maps between stores, and
 * reports any remaining differences.
 */

import { realpathSync } from 'node:fs';
import { untilAborted } from '../core/base/until-aborted.ts';
import { quote } from '../core/errors.ts';
import { ApiClient, ApiError, UnreachableError } from '../dynamodb/move/api-client.ts';
import type { MoveArguments } from '../dynamodb/move/command/arguments.ts';
import { moveBetween } from '../dynamodb/move/command/maps.ts';
import { copiedMessage, problemLabels, sayOutcome } from '../dynamodb/move/command/outcome.ts';
import { isSameLocation, parseLocation } from '../dynamodb/move/command/store-location.ts';
import { environmentOptions } from '../dynamodb/move/environment.ts';
import {
  listTables,
  type MoveOptions,
  moveTables,
  type TableResult,
} from '../dynamodb/move/move.ts';
import { ProgressFile, ProgressFileError } from '../dynamodb/move/progress-file.ts';
import { MoveRejectedError, type TableMove } from '../dynamodb/move/table-move.ts';
import { openOwnCluster, serve } from '../emulators/own-cluster.ts';
import { surveyDataDirectory } from '../terminal/data-directory-survey.ts';
import { ExitStatus, InputError } from '../terminal/exit.ts';
import { remarkOnLostData } from '../terminal/lost-data.ts';
import { remarkOnMigration } from '../terminal/migration-progress.ts';
import { type Output, round } from '../terminal/output.ts';
import { showProgress } from '../terminal/progress.ts';
import type { Terminal } from '../terminal/with-cluster.ts';

export async function move(
  names: readonly string[],
  given: MoveArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  if (given.maps === true) return moveOfMaps(names, given, terminal);
  if (names.length > 0 === (given.all === true)) {
    throw new InputError(
      'Pass either table names or --all. To migrate maps instead of tables, use --maps.',
    );
  }
  const to = addressOf('--to', given.to);
  if (given.data === undefined) {
    const from = addressOf('--from', given.from);
    if (from === to)
      throw new InputError(
        '--from and --to are the same server. Pass a different target with --to.',
      );
    return untilAborted(run({ names, from, source: from, to }, given, terminal), terminal.signal);
  }
  surveyDataDirectory(given.data);
  const source = realpathSync(given.data);
  await using cluster = await openOwnCluster({
    dataDir: given.data,
    seed: 1,
    memoryBytesMax: terminal.memoryBudget,
    overrides: remarkOnMigration(terminal.output),
  });
  remarkOnLostData(cluster, terminal.output);
  await using server = await serve(cluster, { port: 0 });
  const work = run({ names, from: server.url, source, to }, given, terminal);
  // Without `await`, the server would be closed before the migration has finished.
  return await untilAborted(work, terminal.signal);
}

function moveOfMaps(
  names: readonly string[],
  given: MoveArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  if (names.length > 0 && given.all === true) {
    throw new InputError('Pass either map names or --all, not both.');
  }
  const from = parseLocation('--from', given.data ?? given.from);
  const to = parseLocation('--to', given.to);
  if (isSameLocation(from, to)) {
    const kind = to.kind === 'directory' ? 'data directory' : 'table';
    throw new InputError(
      `--from and --to are the same ${kind}. Pass a different target with --to.`,
    );
  }
  if (from.kind === 'directory') surveyDataDirectory(from.name);
  return moveBetween(names, { from, to }, given, terminal);
}

function addressOf(option: string, text: string): string {
  const url = URL.parse(text);
  const isPlain = url?.pathname === '/' && url.search === '' && url.username === '';
  if (isPlain && /^https?:$/.test(url.protocol)) return url.origin;
  throw new InputError(
    `Invalid ${option}: got ${quote(text)}, expected a server URL without a path, such as http://127.0.0.1:8000.`,
  );
}

interface Route {
  readonly names: readonly string[];
  readonly from: string;
  /** The server URL or directory path that identifies the source in the checkpoint file. */
  readonly source: string;
  readonly to: string;
}

async function run(
  { names, from, source, to }: Route,
  { quiet, replace: isReplacing = false, progress: file, data }: MoveArguments,
  { output, signal }: Terminal,
): Promise<ExitStatus> {
  const startMs = performance.now();
  // If the source is a data directory, no other process can write to it, so the migration need not
  // wait for further writes after the initial copy.
  const isDirectory = data !== undefined;
  const options = { ...environmentOptions(), signal };
  const clients = { from: new ApiClient(from, options), to: new ApiClient(to, options) };
  let bar: ReturnType<typeof showProgress> | undefined;
  const onStep: MoveOptions['onStep'] = (step, moves) => {
    bar?.stop();
    const isComparing = step === 'compare';
    const count = (move: TableMove) => (isComparing ? move.comparedCount : move.itemCount);
    bar = showProgress(step, null, () => moves.reduce((sum, move) => sum + count(move), 0));
    if (isDirectory) return;
    if (step === 'copy') remarkOnStreams(moves, output);
    if (step === 'follow') {
      output.remark(copiedMessage(quiet));
    }
  };
  try {
    const progress = ProgressFile.open(file, source, to);
    const tables = names.length > 0 ? [...new Set(names)] : await listTables(clients.from);
    const { remark } = output;
    const context = { clients, progress, isReplacing, remark };
    const results = await moveTables({
      ...context,
      tables,
      quietMs: isDirectory ? 0 : quiet * 1000,
      onStep,
    });
    bar?.stop();
    const seconds = round((performance.now() - startMs) / 1000, 1);
    const status = report(results, seconds, output);
    // The checkpoint file is removed last, so that a command that is killed before it has printed
    // its result can resume.
    if (status === ExitStatus.Ok) await progress.remove();
    return status;
  } catch (error) {
    if (error instanceof MoveRejectedError || error instanceof ProgressFileError) {
      throw new InputError(error.message);
    }
    if (!(error instanceof ApiError || error instanceof UnreachableError)) throw error;
    const advice =
      error instanceof UnreachableError
        ? 'Check the URL and that the server is running, then run'
        : 'Fix the cause, then run';
    output.remark(
      `ringlet: Migration stopped. ${error.message.replace(/\.$/, '')}. ${advice} the same command to resume.`,
    );
    return ExitStatus.Failed;
  } finally {
    bar?.stop();
  }
}

function remarkOnStreams(moves: readonly TableMove[], output: Output): void {
  const names = moves.filter(({ hasStream }) => !hasStream).map(({ name }) => name);
  if (names.length === 0) return;
  output.remark(
    `Do not write to these tables until the migration finishes, because they have no stream from which to copy changes: ${names.join(', ')}.`,
  );
}

function report(results: readonly TableResult[], seconds: number, output: Output): ExitStatus {
  for (const result of results) {
    const lines = result.differences.map(
      ({ key, problem }) => `${problemLabels[problem]}: ${JSON.stringify(key)}`,
    );
    sayOutcome(result.table, result, lines, output);
  }
  const isEqual = results.every(({ differences }) => differences.length === 0);
  output.say(
    isEqual
      ? `Done in ${seconds} s.`
      : `Source and target still differ after ${seconds} s. To overwrite the differing items in the target, run the same command with --replace.`,
  );
  output.result({ isEqual, seconds, tables: results });
  return isEqual ? ExitStatus.Ok : ExitStatus.Failed;
}
