/**
 * Implements `ringlet move --maps`, which migrates maps between data directories and DynamoDB
 * tables and tells the user when the application can cut over.
 */
import { formatItemKey } from '../../../core/base/json-form.ts';
import { untilAborted } from '../../../core/base/until-aborted.ts';
import { ExitStatus, InputError } from '../../../terminal/exit.ts';
import { type Output, round } from '../../../terminal/output.ts';
import { showProgress } from '../../../terminal/progress.ts';
import type { Terminal } from '../../../terminal/with-cluster.ts';
import type { Sides } from '../comparison.ts';
import { mapsToCopy } from '../copy-indexes.ts';
import type { MapDifference, MapResult } from '../map-move.ts';
import { type MapsMoveOptions, moveMaps } from '../move-maps.ts';
import { ProgressFile, ProgressFileError } from '../progress-file.ts';
import { MoveRejectedError } from '../table-move.ts';
import { WrittenItems } from '../written-items.ts';
import type { MoveArguments } from './arguments.ts';
import { copiedMessage, problemLabels, sayOutcome } from './outcome.ts';
import { type OpenedStore, openLocation, type StoreLocation } from './store-location.ts';

/**
 * Runs the migration and returns the command's exit status.
 *
 * @param names The maps to migrate. An empty array means all maps.
 */
export async function moveBetween(
  names: readonly string[],
  locations: Sides<StoreLocation>,
  given: MoveArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  try {
    return await run(names, locations, given, terminal);
  } catch (error) {
    const isRejected = error instanceof MoveRejectedError || error instanceof ProgressFileError;
    throw isRejected ? new InputError(error.message) : error;
  }
}

async function run(
  names: readonly string[],
  locations: Sides<StoreLocation>,
  { quiet, replace: isReplacing = false, progress: file }: MoveArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output, signal } = terminal;
  const startMs = performance.now();
  const quietMs = quiet * 1000;
  const progress = ProgressFile.open(file, locations.from.name, locations.to.name);
  using writtenItems = new WrittenItems(`${file}.items`, progress.isResumed);
  const opening = { ...terminal, restartWaitMs: quietMs };
  await using from = await openLocation(locations.from, { ...opening, isTarget: false });
  await checkNames(names, from);
  await using to = await openLocation(locations.to, { ...opening, isTarget: true });
  using display = createDisplay(quiet, output);
  const work = moveMaps({
    ...display,
    names: names.length > 0 ? names : null,
    stores: () => ({ from: from.store, to: to.store }),
    prepare: () => from.prepare().then(() => to.prepare()),
    begin: () => progress.save(),
    remark: output.remark,
    writtenItems,
    isReplacing,
    quietMs,
    signal,
  });
  const results = await untilAborted(work, signal);
  display[Symbol.dispose]();
  const seconds = round((performance.now() - startMs) / 1000, 1);
  const status = report({ results, seconds, leftovers: await from.leftovers() }, to, output);
  if (status !== ExitStatus.Ok) return status;
  if (await from.isInUse()) {
    // The progress files are kept, so that a later run can copy what the application writes from
    // now on.
    await progress.finish();
    return status;
  }
  await progress.remove();
  writtenItems.remove();
  return status;
}

/**
 * Checks that the source has maps, including all named ones. With `--replace`, a wrong source or
 * name would empty the target.
 *
 * @throws {InputError}
 */
async function checkNames(names: readonly string[], { store }: OpenedStore): Promise<void> {
  const present = await mapsToCopy(store);
  if (present.length === 0)
    throw new InputError('The source has no maps to migrate. Check the value of --from.');
  const unknown = names.find((name) => !present.includes(name));
  if (unknown !== undefined)
    throw new InputError(
      `The source has no map named "${unknown}". Check the name, or omit the names to migrate all maps.`,
    );
}

/** Creates the progress display, which also tells the user when to stop writing to the source. */
function createDisplay(
  quietSeconds: number,
  output: Output,
): Pick<MapsMoveOptions, 'onStep' | 'onUnwatched'> & Disposable {
  let bar: ReturnType<typeof showProgress> | undefined;
  let isWatched = true;
  return {
    onStep(step, count) {
      bar?.stop();
      bar = showProgress(step, null, count);
      if (step !== 'follow' || !isWatched) return;
      output.remark(copiedMessage(quietSeconds));
    },
    onUnwatched(reason) {
      if (isWatched)
        output.remark(
          `Do not write to the source until the migration finishes, because its changes cannot be watched: ${reason}`,
        );
      isWatched = false;
    },
    [Symbol.dispose]: () => bar?.stop(),
  };
}

interface Ending {
  readonly results: readonly MapResult[];
  readonly seconds: number;
  readonly leftovers: readonly string[];
}

function report(
  { results, seconds, leftovers }: Ending,
  { code }: OpenedStore,
  output: Output,
): ExitStatus {
  for (const result of results) {
    sayOutcome(result.map, result, result.differences.map(lineOf), output);
  }
  for (const line of leftovers) output.say(line);
  const differences = results.flatMap((result) => result.differences);
  const isEqual =
    differences.length === 0 && results.every((result) => result.missingConstraints.length === 0);
  if (isEqual) {
    output.say(
      `Done in ${seconds} s. To use the migrated maps, open the store in your application like this:`,
    );
    for (const line of code) output.say(`  ${line}`);
  } else {
    output.say(
      `Source and target still differ after ${seconds} s, so do not switch the application to the target yet. ${adviceFor(differences)}`,
    );
  }
  const maps = results.map((result) => ({
    ...result,
    // Keys are reported in the same JSON form that `ringlet export` uses.
    differences: result.differences.map((one) => ({
      ...one,
      key: JSON.parse(formatItemKey(one.key)) as unknown,
    })),
  }));
  output.result({ isEqual, seconds, maps, leftovers, code: isEqual ? code : null });
  return isEqual ? ExitStatus.Ok : ExitStatus.Failed;
}

function adviceFor(differences: readonly MapDifference[]): string {
  if (differences.length === 0)
    return 'The target does not enforce the unique indexes listed above. Create them there or remove them from the source, then run the same command again.';
  return differences.some(({ refusal }) => refusal !== null)
    ? 'In the source, change or delete the items that the target rejected, then run the same command again.'
    : 'To overwrite the differing items in the target, run the same command with --replace.';
}

function lineOf({ key, problem, refusal }: MapDifference): string {
  return `${problemLabels[problem]}: ${formatItemKey(key)}${refusal === null ? '' : ` (${refusal})`}`;
}
