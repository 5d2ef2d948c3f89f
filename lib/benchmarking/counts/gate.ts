/**
 * The gate of `ringlet bench --counts`, which compares the work of a fixed sequence with a committed baseline.
 *
 * Invariant: counts are saved, or reported as a regression, only if a second run has produced them too.
 */
import { quote } from '../../core/errors.ts';
import { ExitStatus, InputError } from '../../terminal/exit.ts';
import type { Terminal } from '../../terminal/with-cluster.ts';
import type { BenchArguments } from '../options/arguments.ts';
import { differencesOf } from '../verdicts/baseline/settings.ts';
import { changesOf, instabilitiesOf, isRegression } from './changes.ts';
import type { CountedRun, CountScope, Counts } from './counts.ts';
import { readCounts, readReplacedCounts, saveCounts } from './file.ts';
import { type CountCheck, headlineOf, printCheck } from './report.ts';
import { countInNewProcess } from './second-run.ts';
import { countSequence, planSequence } from './sequence.ts';

/** @param main The path of the `ringlet` command. */
export async function runCountGate(
  main: string,
  given: BenchArguments,
  terminal: Terminal,
): Promise<ExitStatus> {
  const { output } = terminal;
  const { accept = false } = given;
  const file = given.counts!;
  const baseline = await (accept ? readReplacedCounts(file) : readCounts(file));
  const plan = await planSequence(given, terminal);
  const run = await countSequence(plan, given, accept ? 'all' : baseline!.scope, terminal);
  const differences = baseline === null ? [] : differencesOf(baseline.settings, run.settings);
  if (differences.length > 0 && !accept) {
    throw new InputError(
      `The baseline ${quote(file)} has different settings: ${differences.join('; ')}. Use the same settings, or replace the baseline with --accept.`,
    );
  }
  const repeat = (scope: CountScope): Promise<CountedRun> =>
    plan.module === null
      ? countSequence(plan, given, scope, terminal)
      : countInNewProcess(main, given, scope, terminal);
  const compared = differences.length > 0 ? null : baseline;
  let check = await checkCounts(compared, run, accept, repeat);
  // An application with timers can still get a baseline, but an existing one is never weakened.
  if (accept && check.outcome === 'not repeatable' && baseline?.scope !== 'all')
    check = await checkCounts(compared, await repeat('direct'), accept, repeat);
  const { outcome, changes, instabilities } = check;
  if (outcome === 'saved') saveCounts(file, check.run);
  const passed = outcome === 'passed' || outcome === 'saved';
  printCheck(check, file, output);
  output.result({
    ...{ outcome, passed, summary: headlineOf(check, file), changes, instabilities, ...check.run },
    operations: Object.fromEntries(check.run.operations),
  });
  return passed ? ExitStatus.Ok : ExitStatus.Failed;
}

async function checkCounts(
  baseline: Counts | null,
  run: CountedRun,
  isAccepted: boolean,
  repeat: (scope: CountScope) => Promise<CountedRun>,
): Promise<CountCheck> {
  const all = baseline === null ? [] : changesOf(baseline, run);
  const once = { run, changes: all, instabilities: [] };
  if (run.failure !== null) return { ...once, outcome: 'failed' };
  if (!isAccepted && !all.some(isRegression)) return { ...once, outcome: 'passed' };

  const second = await repeat(run.scope);
  if (second.failure !== null)
    return { ...once, run: { ...run, failure: second.failure }, outcome: 'failed' };
  const instabilities = instabilitiesOf(run, second);
  const changes = all.filter(({ operation }) =>
    instabilities.every((other) => other.operation !== operation),
  );
  const twice = { run, changes, instabilities };
  if (!isAccepted && changes.some(isRegression)) return { ...twice, outcome: 'failed' };
  return { ...twice, outcome: instabilities.length > 0 ? 'not repeatable' : 'saved' };
}
