/** The check runner behind `npm test`, `.ci/run` and `.ci/release`. */
import fs from 'node:fs';
import { availableParallelism } from 'node:os';
import path from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { messageOf } from '../../lib/core/errors.ts';
import { ExitStatus, listenForInterrupts } from '../../lib/terminal/exit.ts';
import { projectFolder } from '../helpers/project/project-files.ts';
import { bundleThread } from '../together/thread-bundle.ts';
import { listChecks } from './catalog.ts';
import type { Check } from './check.ts';
import { Checkout } from './checkout.ts';
import { durations, mergeDurations, saveDurations } from './durations.ts';
import { planJobs } from './jobs.ts';
import { type Plan, type PlanOptions, planRun, type State } from './plan.ts';
import {
  printOutcome,
  printPlan,
  printReleaseRecord,
  printSummary,
  printTableHead,
} from './report.ts';
import { Results } from './results.ts';
import type { Outcome } from './run-job.ts';
import { runJobs } from './scheduler.ts';

const commands = { quick: 'npm test --', ci: '.ci/run', release: '.ci/release' };

/** `.ci/run` stops after this time, so that it can report its failures before CI cancels it. */
const CI_MINUTES_MAX = 80;

const help = `
Tiers:
  npm test      types, lint, the tests that are fast or detect many mutants, a
                test of each feature, and the test files with uncommitted changes
  .ci/run       also the other fast tests, earlier releases, short fault suites,
                the checks of what has changed, and a rotating share of the rest
  .ci/release   every check that has not yet passed with its current inputs

A job is one process, which runs a command or a batch of tests or mutants.

Examples:
  npm test -- --only threads/shared/ kills   run a directory and a fault suite
  npm test -- --only mutant:                 run all mutants
  .ci/run --list                             show what CI would run and omit
  .ci/release --failed                       repeat the failures after a fix

Exit status:
  0    all selected checks passed
  1    a check failed, or a check of a release lacked a prerequisite
  2    the run could not start
  130  the run was interrupted`;

interface Options extends PlanOptions {
  readonly jobs: number;
  readonly results?: string;
  readonly list?: true;
  readonly nextRound?: true;
  readonly saveDurations?: true;
}

const options = new Command('npm test --')
  .description('Run a tier of checks. .ci/run and .ci/release accept the same options.')
  .addOption(
    new Option('--tier <name>', 'the tier').choices(Object.keys(commands)).default('quick'),
  )
  .option(
    '--only <names...>',
    'run only these checks of any tier: names, their prefixes or test files',
  )
  .option('--failed', "repeat the checks whose job failed in the tier's earlier runs")
  .option('--no-uncommitted', 'do not add uncommitted test files to the quick tier')
  .option('--list', 'print the selected and the omitted checks, and run nothing')
  // Some jobs mostly wait, so one more job than there are cores keeps all cores busy.
  .option('--jobs <count>', 'the number of concurrent jobs', parseCount, availableParallelism() + 1)
  .option(
    '--results <directory>',
    'the location of the results and logs (default: .ci/results/TIER)',
  )
  .addOption(
    new Option(
      '--next-round',
      'make HEAD the base of .ci/run, and advance its rotation and seeds',
    ).conflicts(['only', 'failed', 'list', 'saveDurations']),
  )
  .addOption(
    new Option(
      '--save-durations',
      "update test/checks/durations.json from the tier's results",
    ).conflicts(['only', 'failed', 'list']),
  )
  .addHelpText('after', help)
  .showHelpAfterError('--help lists the options.')
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse()
  .opts<Options>();

const checkout = new Checkout(projectFolder);
const directory = path.resolve(
  options.results ?? path.join(projectFolder, '.ci/results', options.tier),
);

try {
  process.exitCode = await main();
} catch (error) {
  console.error(messageOf(error));
  process.exitCode = 2;
}

function parseCount(text: string): number {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('Expected a positive integer.');
  return Number(text);
}

async function main(): Promise<number> {
  if (options.nextRound) {
    const { number, base } = checkout.advanceRound();
    console.log(`Round ${number} starts at ${base}. Commit .ci/round.json with your work.`);
    return ExitStatus.Ok;
  }
  const checks = await listChecks(checkout.round.number);
  const state = {
    checks,
    checkout,
    results: new Results(directory),
    fingerprints: fingerprintsOf(checks),
  };
  if (options.saveDurations) return updateDurations(state);
  const plan = planRun(options, state);
  printPlan(plan, options.list === true);
  if (options.list) return ExitStatus.Ok;

  const interrupt = listenForInterrupts();
  const hasLimit = options.tier === 'ci' && options.only === undefined;
  const signal = hasLimit
    ? AbortSignal.any([interrupt, AbortSignal.timeout(CI_MINUTES_MAX * 60_000)])
    : interrupt;
  const outcomes = await run(plan, state, signal);
  if (signal.aborted) {
    const reason = interrupt.aborted ? 'was interrupted' : `exceeded ${CI_MINUTES_MAX} minutes`;
    const resume = options.tier === 'release' ? '' : ' --failed';
    console.log(`The run ${reason}. To continue it, run: ${commands[options.tier]}${resume}`);
    return interrupt.aborted ? ExitStatus.Interrupted : ExitStatus.Failed;
  }
  return isSuccess(outcomes, state) ? ExitStatus.Ok : ExitStatus.Failed;
}

/** Only a release reuses results, so the other tiers do not hash the checkout. */
function fingerprintsOf(checks: readonly Check[]): Map<string, string> {
  const tree = options.tier === 'release' ? checkout.treeHash() : null;
  if (tree === null) return new Map();
  const fingerprints = checkout.fingerprintsOf(tree);
  return new Map(checks.map((check) => [check.name, fingerprints.of(check)]));
}

async function run(
  plan: Plan,
  { checks, results, fingerprints }: State,
  signal: AbortSignal,
): Promise<Outcome[]> {
  const included = new Set(Object.values(plan.included).flat());
  const jobs = planJobs(checks.filter((check) => included.has(check)));
  if (jobs.length === 0) {
    console.log(
      options.failed ? 'No failure is on record, so nothing was run.' : 'There is nothing to run.',
    );
    return [];
  }
  fs.mkdirSync(directory, { recursive: true });
  bundleThread();
  if (options.tier !== 'release') {
    results.add(
      [...included].map(({ name }) => ({
        name,
        status: 'unfinished',
        fingerprint: null,
        cpuSeconds: 0,
      })),
    );
  }
  printTableHead(directory);
  const outcomes: Outcome[] = [];
  await runJobs(jobs, { concurrency: options.jobs, directory, signal }, (outcome) => {
    const { job, status, cpuSecondsByCheck } = outcome;
    const current = fingerprintsOf(checks.filter(({ name }) => job.checks.includes(name)));
    const isUnchanged = (name: string) => current.get(name) === fingerprints.get(name);
    if (!job.checks.every(isUnchanged))
      console.log(`The inputs of ${job.name} changed during the run, so it must run again.`);
    results.add(
      job.checks.map((name) => ({
        name,
        status,
        fingerprint: isUnchanged(name) ? (current.get(name) ?? null) : null,
        cpuSeconds: cpuSecondsByCheck.get(name) ?? 0,
      })),
    );
    printOutcome(outcome, `${outcomes.push(outcome)}/${jobs.length}`);
  });
  printSummary(outcomes, plan, commands[options.tier]);
  return outcomes;
}

function isSuccess(outcomes: readonly Outcome[], state: State): boolean {
  if (options.tier !== 'release') return outcomes.every(({ status }) => status !== 'failed');
  const isComplete = printReleaseRecord(
    { ...state, fingerprints: fingerprintsOf(state.checks) },
    checkout.treeHash(),
  );
  const isPartial = options.only !== undefined || options.failed === true;
  return isPartial ? outcomes.every(({ status }) => status === 'passed') : isComplete;
}

function updateDurations({ checks, results }: State): number {
  const passed = [...results.latest.values()].filter(({ status }) => status === 'passed');
  const measured = Object.fromEntries(passed.map(({ name, cpuSeconds }) => [name, cpuSeconds]));
  saveDurations(
    mergeDurations(
      checks.map(({ name }) => name),
      durations,
      measured,
    ),
  );
  console.log(`Saved the durations of ${passed.length} checks.`);
  return ExitStatus.Ok;
}
